using System.Buffers.Binary;
using System.Collections;
using System.Reflection;
using System.Reflection.Emit;
using Orleans.Replication.Serialization.Classes;

namespace Orleans.Replication.Serialization.RoundTrips;

/// <summary>Finds the ways in which an application can look at an object, without a method call.</summary>
internal static class PublicGetters
{
    private static readonly PublicGetter Items = new(
        typeof(IEnumerable).GetMethods()[0], owner => ((IEnumerable)owner).Cast<object?>().Take(WorkLimit.MaxItems).ToList());

    /// <summary>Returns the public getters that the application has declared for a class. An enumeration counts as one.</summary>
    public static PublicGetter[] Of(Type type, MemberInfo[] except)
    {
        var getters = type.OwnLevels.SelectMany(level => level.OwnMembers).Where(IsPublicGetter)
            .Where(member => !Array.Exists(except, one => one.Name == member.Name))
            .Select(member => new PublicGetter(member, member.Getter));
        return type.IsAssignableTo(typeof(IEnumerable)) && !type.HasItems ? [.. getters, Items] : [.. getters];
    }

    /// <summary>A capacity is no content, and neither is the origin of an exception.</summary>
    public static PublicGetter[] OfLibrary(Type type) =>
    [
        .. from member in type.GetMembers(BindingFlags.Instance | BindingFlags.Public)
           where IsPublicGetter(member) && member.Name != nameof(List<>.Capacity)
           where !type.IsAssignableTo(typeof(Exception)) || member.Name == nameof(Exception.Message)
           select new PublicGetter(member, member.Getter),
    ];

    /// <summary>Returns the public or stored properties of a class whose getters load a field. A public field is its own reader.</summary>
    public static MemberInfo[] ReadersOf(FieldInfo field, Type type, List<MemberInfo> stored) => field.IsPublic ? [field] :
    [
        .. from property in type.OwnLevels.SelectMany(level => level.OwnMembers).OfType<PropertyInfo>()
           where property.GetMethod is { } getter && (getter.IsPublic || stored.Contains(property)) && Loads(getter, field)
           select property,
    ];

    public static bool IsPublicGetter(MemberInfo member) =>
        (member is FieldInfo { IsPublic: true } || (member is PropertyInfo { GetMethod.IsPublic: true } one && one.GetIndexParameters() is []))
        && member.ValueType is { IsByRefLike: false, IsPointer: false };

    private static bool Loads(MethodInfo getter, FieldInfo field) => Instruction.Read(getter).Any(instruction =>
        (instruction.Code == OpCodes.Ldfld || instruction.Code == OpCodes.Ldflda)
        && getter.Module.ResolveField(
            BinaryPrimitives.ReadInt32LittleEndian(instruction.Operand.Span), getter.DeclaringType!.GenericTypeArguments, null) is { } loaded
        && loaded.HasSameMetadataDefinitionAs(field));
}
