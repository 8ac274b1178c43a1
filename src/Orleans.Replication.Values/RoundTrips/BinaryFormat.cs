using System.Reflection;
using Orleans.Replication.Serialization.Binary;
using Orleans.Replication.Serialization.Classes;
using Orleans.Serialization.Serializers;

namespace Orleans.Replication.Serialization.RoundTrips;

/// <summary>Orleans' binary serializer. It writes each member with an id, and a reader overwrites each of them.</summary>
internal sealed class BinaryFormat(ICodecProvider codecs) : StoredFormat(new BinaryModels(codecs))
{
    public override bool KeepsComparers => true;

    public override ProvenMember[]? ProveClass(Type type)
    {
        if (Of(type) is not { Mode: ComparisonMode.Parts, HasItems: false, HasCode: false, Unstored: [] } compared
            || BinaryModels.ClassOf(type) is not { } model)
            return null;

        // A class of Orleans has no level of the application. Its values are compared.
        var levels = type.OwnLevels.ToList();
        var isGenerated = levels is [.., var root] && levels.TrueForAll(StoresEachId) && (type.IsValueType || root.BaseType == typeof(object));
        var members = Array.ConvertAll(model.Members, one => one.Declared!);
        var isPlain = members.All(member => member.IsAutomatic) && !compared.Members.Except(members).Any();
        return isGenerated && isPlain ? [.. members.Select(member => new ProvenMember(member))] : null;
    }

    public override bool ProveBuiltIn(Type type) => !IsConverted(type);

    /// <summary>An enum may be stored as its number.</summary>
    public override bool KeepsType(Type declared, Type actual) => !actual.IsEnum && !IsConverted(declared);

    public override string RemedyFor(MemberInfo member, object? value) => member.IsDefined(typeof(IdAttribute))
        ? "If its class has [OmitDefaultMemberValues], remove that attribute or the initial value. No setter or callback may reset it."
        : $"Give it an [Id] (namespace Orleans). {HowToExempt(member, "field: System.NonSerialized")}";

    public override string RemedyForUnion(Type union) => "Give each enum among its cases a [GenerateSerializer] (namespace Orleans).";

    /// <summary>A surrogate is a converter of the application. Any other foreign codec is a serializer whose rules are unknown.</summary>
    protected override TypeModel ModelOf(Type type) =>
        base.ModelOf(type) is OpaqueModel && type.IsOfApplication && BinaryModels.SurrogateOf(type, codecs) is null
            ? UnknownModels.Instance.Of(type)
            : base.ModelOf(type);

    /// <summary>A public member that holds a value looks stored. Other fields without an id may be caches.</summary>
    protected override bool LooksStored(MemberInfo member) => member.DeclaringType!.Has<GenerateSerializerAttribute>()
        && member is FieldInfo { IsPublic: true, IsInitOnly: false } or PropertyInfo { GetMethod.IsPublic: true } && member.OwnField is not null;

    private static bool StoresEachId(Type level) =>
        level.Has<GenerateSerializerAttribute>() && !level.IsDefined(typeof(OmitDefaultMemberValuesAttribute));
}
