using System.Buffers.Binary;
using System.Reflection;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;

namespace Orleans.Replication.Raft.Consensus;

/// <summary>A part of a value that JSON may not read back.</summary>
/// <param name="Text">Names the part and its cure.</param>
/// <param name="IsCertain">True if a difference is a loss. Otherwise the part may be a cache, or be computed.</param>
/// <param name="Get">Returns the part of an object.</param>
internal sealed record UnreadMember(string Text, bool IsCertain, Func<object, object?> Get);

/// <summary>Finds the members of an application's class that the default JSON does not set. It sees no values.</summary>
internal static class UnreadMembers
{
    private const BindingFlags Public = BindingFlags.Instance | BindingFlags.Public;
    private const BindingFlags All = Public | BindingFlags.NonPublic;

    /// <summary>The properties that are written, but have no usable setter and no parameter.</summary>
    public static IEnumerable<UnreadMember> Written(JsonTypeInfo type)
    {
        var hasParameters = type.Properties.Any(property => property.AssociatedParameter is not null);
        foreach (var property in type.Properties.Where(property => !IsRead(property)))
        {
            if (property is not { Get: { } get, AttributeProvider: MemberInfo member } || IsIgnored(member))
                continue;

            // A constructor may derive a read-only field. After "with", the original is then stale, and the copy right.
            var field = FieldOf(member);
            var isData = field is not null && !(field.IsInitOnly && hasParameters);
            yield return Describe(type, member, isData, get);
        }
    }

    /// <summary>The fields and the internal properties, which are not even written.</summary>
    public static IEnumerable<UnreadMember> Unwritten(JsonTypeInfo type)
    {
        // Beside stored properties, a field may be a cache.
        var storesNothing = !type.Properties.Any(IsRead);
        foreach (var field in type.Type.GetFields(storesNothing ? All : Public).Where(IsLeftOut))
        {
            var isData = storesNothing && (field.IsPublic || type.Type.IsValueType);
            yield return Describe(type, field, isData, field.GetValue);
        }

        foreach (var property in type.Type.GetProperties(All).Where(IsLeftOut))
        {
            if (property.GetMethod is { IsAssembly: true } && FieldOf(property) is not null)
                yield return Describe(type, property, isData: false, property.GetValue);
        }
    }

    public static bool IsRead(JsonPropertyInfo property) =>
        property.Set is not null || property.AssociatedParameter is not null;

    /// <summary>True if a getter does more than to return a field, and nothing sets it.</summary>
    public static bool IsComputed(JsonPropertyInfo property) =>
        !IsRead(property) && FieldOf(property.AttributeProvider as MemberInfo) is null;

    public static bool IsStack(Type? type) => type is not null && (IsStack(type.BaseType) || IsStackOfFramework(type));

    /// <summary>True if a subclass adds public data, or overrides a method, as every record does.</summary>
    public static bool Extends(Type actual, Type declared)
    {
        return actual.GetMembers(Public).Any(member => IsAdded(member) && FieldOf(member) is not null && !IsIgnored(member))
            || actual.GetMethods(All).Any(method => IsAdded(method) && !IsAdded(method.GetBaseDefinition()));

        bool IsAdded(MemberInfo member) => member.DeclaringType!.IsSubclassOf(declared);
    }

    private static bool IsStackOfFramework(Type type) =>
        type.Name is "Stack" or "Stack`1" or "ConcurrentStack`1" or "ImmutableStack`1" or "IImmutableStack`1"
        && type.Namespace?.StartsWith("System.Collections", StringComparison.Ordinal) == true;

    private static UnreadMember Describe(JsonTypeInfo type, MemberInfo member, bool isData, Func<object, object?> get)
    {
        var cure = type.Type.Namespace?.Split('.')[0] == "System"
            ? "Use a record of your own, or a [JsonConverter]."
            : "Make it a public property with a public set or init. If it is not part of the value, add [JsonIgnore].";

        // A callback may compute any member.
        var isCertain = isData && type.OnDeserialized is null;
        return new($"{type.Type.Name.Split('`')[0]}.{member.Name} is not read back. {cure}", isCertain, get);
    }

    /// <summary>Returns the field itself, or the field that a getter only returns.</summary>
    private static FieldInfo? FieldOf(MemberInfo? member)
    {
        if (member is not PropertyInfo property)
            return member as FieldInfo;

        // The code is "ldarg.0, ldfld, ret". In a debug build, a getter with a block passes the value through a local.
        var code = property.GetMethod?.GetMethodBody()?.GetILAsByteArray();
        var token = code switch
        {
            [0x02, 0x7B, _, _, _, _, 0x2A] => BinaryPrimitives.ReadInt32LittleEndian(code.AsSpan(2)),
            [0, 0x02, 0x7B, _, _, _, _, 0x0A, 0x2B, 0, 0x06, 0x2A] => BinaryPrimitives.ReadInt32LittleEndian(code.AsSpan(3)),
            _ => 0,
        };
        return token == 0 ? null : property.Module.ResolveField(token, property.DeclaringType!.GenericTypeArguments, null);
    }

    private static bool IsLeftOut(MemberInfo member) =>
        member.Name[0] != '<' && !member.IsDefined(typeof(JsonIncludeAttribute)) && !IsIgnored(member);

    private static bool IsIgnored(MemberInfo member) =>
        member.IsDefined(typeof(NonSerializedAttribute))
        || member.GetCustomAttribute<JsonIgnoreAttribute>()?.Condition
            is JsonIgnoreCondition.Always or JsonIgnoreCondition.WhenReading or JsonIgnoreCondition.WhenWriting;
}
