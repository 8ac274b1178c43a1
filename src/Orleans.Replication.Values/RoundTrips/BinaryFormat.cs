using System.Reflection;
using Orleans.Replication.Serialization.Classes;
using Orleans.Serialization.Serializers;

namespace Orleans.Replication.Serialization.RoundTrips;

/// <summary>Orleans' binary serializer. It writes each member with an id, and a reader overwrites each of them.</summary>
internal sealed class BinaryFormat(ICodecProvider codecs) : StoredFormat
{
    private const string GeneratedNamespace = "OrleansCodeGen";

    public override bool ReservesKeys => false;

    public override ProvenMember[]? ProveClass(Type type)
    {
        if (ShapeOf(type) is not { Likeness: Likeness.Parts, HasItems: false } shape || StoredMembers.Of(type) is not { } stored)
            return null;
        var levels = LevelsOf(type).ToList();
        var isGenerated = levels.TrueForAll(StoresEachId) && (type.IsValueType || levels[^1].BaseType == typeof(object));
        var members = stored.All.ConvertAll(one => one.Member);
        var isPlain = members.TrueForAll(IsAutomatic) && !shape.Members.Except(members).Any();
        return isGenerated && isPlain ? [.. members.Select(member => new ProvenMember(member))] : null;
    }

    public override bool ProveBuiltIn(Type type) => !IsConverted(type);

    /// <summary>An enum may be stored as its number.</summary>
    public override bool KeepsType(Type declared, Type actual) => !actual.IsEnum && !IsConverted(declared);

    public override bool KeepsNull(Type declared) => !IsConverted(declared);

    public override string RemedyFor(MemberInfo member) => member.IsDefined(typeof(IdAttribute))
        ? "If its class has [OmitDefaultMemberValues], remove that attribute or the initial value."
        : "Give it an [Id]. If it need not be stored, mark it [NonSerialized], or a property [field: NonSerialized].";

    /// <summary>True for a type with a codec that the application or a library has written.</summary>
    protected override bool IsConverted(Type type) => codecs.TryGetCodec(type)?.GetType() is { } codec
        && !IsGenerated(codec) && StoredMembers.IsOfApplication(codec);

    protected override MemberInfo[]? FindMembers(Type type)
    {
        if (StoredMembers.Of(type) is not { } stored || !IsGenerated(codecs.TryGetCodec(type)?.GetType()))
            return null;
        var members = stored.All.ConvertAll(one => one.Member);
        if (members.Exists(HasSetterWithCode) || LevelsOf(type).Any(level => level.IsDefined(typeof(SerializationCallbacksAttribute))))
            return null;
        return [.. members.Union(DeclaredIn(type).Where(IsPublicValue)).Where(member => !IsTransient(member))];
    }

    private static bool IsGenerated(Type? codec) => codec?.Namespace?.Split('.')[0] == GeneratedNamespace;

    private static bool StoresEachId(Type level) =>
        level.IsDefined(typeof(GenerateSerializerAttribute), inherit: false) && !level.IsDefined(typeof(OmitDefaultMemberValuesAttribute));

    /// <summary>True for a public member that holds a value, so that it looks stored. Other fields without an id may be caches.</summary>
    private static bool IsPublicValue(MemberInfo member) =>
        member is FieldInfo { IsPublic: true, IsInitOnly: false } or PropertyInfo { GetMethod.IsPublic: true } && FieldOf(member) is not null;
}
