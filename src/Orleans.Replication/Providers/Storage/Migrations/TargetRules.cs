using System.Collections;
using System.Reflection;
using System.Runtime.CompilerServices;
using Newtonsoft.Json.Serialization;
using Orleans.Replication.Serialization.Classes;
using Orleans.Replication.Serialization.Json;
using Orleans.Replication.Serialization.RoundTrips;

namespace Orleans.Replication.Providers.Storage.Migrations;

/// <summary>The rules of a provider's comparison, with the remedies for the reader of the target of a migration out.</summary>
/// <param name="isStock">True for the <see cref="StockContracts"/>. False if the target has another serializer.</param>
/// <param name="isStrict">True if setters and callbacks excuse no difference. Both sides were read, so both have run that code.</param>
internal sealed class TargetRules(ComparisonRules own, bool isStock, bool isStrict) : ComparisonRules
{
    private const string SameSerializer = "Give the target the serializer of this provider.";

    private const string Include =
        "[Newtonsoft.Json.JsonProperty(DefaultValueHandling = DefaultValueHandling.Include, NullValueHandling = NullValueHandling.Include)]";

    public override bool KeepsKinds => own.KeepsKinds;

    public override string RemedyFor(MemberInfo member, object? value)
    {
        if (!isStock)
            return SameSerializer;
        var isDefault = value is null || (value is ValueType && value.Equals(RuntimeHelpers.GetUninitializedObject(value.GetType())));
        var isFilled = member.ValueType != typeof(string) && member.ValueType.IsAssignableTo(typeof(IEnumerable));
        var attribute = isFilled && value is not null ? StockContracts.Replace : isDefault ? Include : "[Newtonsoft.Json.JsonProperty]";

        // Records have such a field under the name of its getter. An attribute on the field would change that name, and lose the value.
        var stored = (JsonProbe.Plain.ResolveContract(member.DeclaringType!) is JsonObjectContract owner ? JsonMember.Of(owner) : [])
            .FirstOrDefault(one => Getters.FindField(one)?.HasSameMetadataDefinitionAs(member) == true)?.Declared ?? member;
        var setter = stored is PropertyInfo { SetMethod: null } ? "a private setter and " : "";
        return $"Give {(stored == member ? "it" : stored.Name)} {setter}{attribute}.";
    }

    public override string RemedyForType(Type original, Type read) => isStock ? $"Give it {StockContracts.Replace}." : SameSerializer;

    public override string RemedyForUnion(Type union) =>
        isStock ? $"Give {union.Name} a [Newtonsoft.Json.JsonConverter] that reads the stored member Value." : SameSerializer;

    protected override ComparedType Describe(Type type) => isStrict ? own.Of(type) with { HasCode = false } : own.Of(type);
}
