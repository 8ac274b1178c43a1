using System.Text.Json.Serialization;

namespace Orleans.Replication.Testing.Tests.Contracts;

// The edits of unions, of closed classes, and of the attributes of System.Text.Json. A sample value has the first case of its union.
internal static partial class Edits
{
    internal static class InsertedValueInCase
    {
        internal enum BeforeKind { Common, Epic }

        [GenerateSerializer]
        internal sealed record BeforeGem(BeforeKind Kind);

        [GenerateSerializer]
        internal sealed record BeforeCoins(int Gold);

        [GenerateSerializer(GenerateFieldIds = GenerateFieldIds.PublicProperties)]
        [JsonUnion(TypeClassifier = typeof(JsonUnionTypeStructuralClassifier))]
        internal union BeforePrize(BeforeGem, BeforeCoins);

        [GenerateSerializer]
        internal sealed record Before(BeforePrize Prize);

        internal enum AfterKind { Common, Rare, Epic }

        [GenerateSerializer]
        internal sealed record AfterGem(AfterKind Kind);

        [GenerateSerializer]
        internal sealed record AfterCoins(int Gold);

        [GenerateSerializer(GenerateFieldIds = GenerateFieldIds.PublicProperties)]
        [JsonUnion(TypeClassifier = typeof(JsonUnionTypeStructuralClassifier))]
        internal union AfterPrize(AfterGem, AfterCoins);

        [GenerateSerializer]
        internal sealed record After(AfterPrize Prize);
    }

    internal static class InsertedValueAsCase
    {
        [GenerateSerializer]
        internal enum BeforeKind { Common, Epic }

        [GenerateSerializer]
        internal sealed record BeforeCoins(int Gold);

        [GenerateSerializer(GenerateFieldIds = GenerateFieldIds.PublicProperties)]
        internal union BeforePrize(BeforeKind, BeforeCoins);

        [GenerateSerializer]
        internal sealed record Before(BeforePrize Prize);

        [GenerateSerializer]
        internal enum AfterKind { Common, Rare, Epic }

        [GenerateSerializer]
        internal sealed record AfterCoins(int Gold);

        [GenerateSerializer(GenerateFieldIds = GenerateFieldIds.PublicProperties)]
        internal union AfterPrize(AfterKind, AfterCoins);

        [GenerateSerializer]
        internal sealed record After(AfterPrize Prize);
    }

    internal static class RemovedCase
    {
        [GenerateSerializer]
        internal sealed record BeforeGem(int Carats);

        [GenerateSerializer]
        internal sealed record BeforeCoins(int Gold);

        [GenerateSerializer(GenerateFieldIds = GenerateFieldIds.PublicProperties)]
        [JsonUnion(TypeClassifier = typeof(JsonUnionTypeStructuralClassifier))]
        internal union BeforePrize(BeforeGem, BeforeCoins);

        [GenerateSerializer]
        internal sealed record Before(BeforePrize Prize);

        [GenerateSerializer]
        internal sealed record AfterCoins(int Gold);

        [GenerateSerializer(GenerateFieldIds = GenerateFieldIds.PublicProperties)]
        [JsonUnion(TypeClassifier = typeof(JsonUnionTypeStructuralClassifier))]
        internal union AfterPrize(AfterCoins);

        [GenerateSerializer]
        internal sealed record After(AfterPrize Prize);
    }

    internal static class RemovedNumberCase
    {
        [GenerateSerializer]
        internal sealed record BeforeCoins(int Gold);

        [GenerateSerializer(GenerateFieldIds = GenerateFieldIds.PublicProperties)]
        internal union BeforePrize(int, BeforeCoins);

        [GenerateSerializer]
        internal sealed record Before(BeforePrize Prize);

        [GenerateSerializer]
        internal sealed record AfterCoins(int Gold);

        [GenerateSerializer(GenerateFieldIds = GenerateFieldIds.PublicProperties)]
        internal union AfterPrize(AfterCoins);

        [GenerateSerializer]
        internal sealed record After(AfterPrize Prize);
    }

    internal static class AddedCase
    {
        [GenerateSerializer]
        internal sealed record BeforeCoins(int Gold);

        [GenerateSerializer(GenerateFieldIds = GenerateFieldIds.PublicProperties)]
        [JsonUnion(TypeClassifier = typeof(JsonUnionTypeStructuralClassifier))]
        internal union BeforePrize(BeforeCoins, string);

        [GenerateSerializer]
        internal sealed record Before(BeforePrize Prize);

        [GenerateSerializer]
        internal sealed record AfterGem(int Carats);

        [GenerateSerializer]
        internal sealed record AfterCoins(int Gold);

        [GenerateSerializer(GenerateFieldIds = GenerateFieldIds.PublicProperties)]
        [JsonUnion(TypeClassifier = typeof(JsonUnionTypeStructuralClassifier))]
        internal union AfterPrize(AfterGem, AfterCoins, string);

        [GenerateSerializer]
        internal sealed record After(AfterPrize Prize);
    }

    internal static class AddedCaseWithoutClassifier
    {
        [GenerateSerializer]
        internal sealed record BeforeCoins(int Gold);

        [GenerateSerializer(GenerateFieldIds = GenerateFieldIds.PublicProperties)]
        internal union BeforePrize(BeforeCoins);

        [GenerateSerializer]
        internal sealed record Before(BeforePrize Prize);

        [GenerateSerializer]
        internal sealed record AfterCoins(int Gold);

        [GenerateSerializer]
        internal sealed record AfterGem(int Carats);

        [GenerateSerializer(GenerateFieldIds = GenerateFieldIds.PublicProperties)]
        internal union AfterPrize(AfterCoins, AfterGem);

        [GenerateSerializer]
        internal sealed record After(AfterPrize Prize);
    }

    internal static class AddedCaseWithSameNames
    {
        [GenerateSerializer]
        internal sealed record BeforeCoins(int Gold);

        [GenerateSerializer]
        internal sealed record BeforeGem(int Carats);

        [GenerateSerializer(GenerateFieldIds = GenerateFieldIds.PublicProperties)]
        [JsonUnion(TypeClassifier = typeof(JsonUnionTypeStructuralClassifier))]
        internal union BeforePrize(BeforeCoins, BeforeGem);

        [GenerateSerializer]
        internal sealed record Before(BeforePrize Prize);

        [GenerateSerializer]
        internal sealed record AfterCoins(int Gold);

        [GenerateSerializer]
        internal sealed record AfterGem(int Carats);

        [GenerateSerializer]
        internal sealed record AfterDebt(int Gold);

        [GenerateSerializer(GenerateFieldIds = GenerateFieldIds.PublicProperties)]
        [JsonUnion(TypeClassifier = typeof(JsonUnionTypeStructuralClassifier))]
        internal union AfterPrize(AfterCoins, AfterGem, AfterDebt);

        [GenerateSerializer]
        internal sealed record After(AfterPrize Prize);
    }

    internal static class AddedCaseWithSharedName
    {
        [GenerateSerializer]
        internal sealed record BeforeCoins(int Gold, int Level);

        [GenerateSerializer]
        internal sealed record BeforeGem(int Carats);

        [GenerateSerializer(GenerateFieldIds = GenerateFieldIds.PublicProperties)]
        [JsonUnion(TypeClassifier = typeof(JsonUnionTypeStructuralClassifier))]
        internal union BeforePrize(BeforeCoins, BeforeGem);

        [GenerateSerializer]
        internal sealed record Before(BeforePrize Prize);

        [GenerateSerializer]
        internal sealed record AfterCoins(int Gold, int Level);

        [GenerateSerializer]
        internal sealed record AfterGem(int Carats);

        [GenerateSerializer]
        internal sealed record AfterDebt(int Gold, int Days);

        [GenerateSerializer(GenerateFieldIds = GenerateFieldIds.PublicProperties)]
        [JsonUnion(TypeClassifier = typeof(JsonUnionTypeStructuralClassifier))]
        internal union AfterPrize(AfterCoins, AfterGem, AfterDebt);

        [GenerateSerializer]
        internal sealed record After(AfterPrize Prize);
    }

    internal static class AddedMemberInCase
    {
        [GenerateSerializer]
        internal sealed record BeforeCoins(int Gold);

        [GenerateSerializer]
        internal sealed record BeforeGem(int Carats);

        [GenerateSerializer(GenerateFieldIds = GenerateFieldIds.PublicProperties)]
        [JsonUnion(TypeClassifier = typeof(JsonUnionTypeStructuralClassifier))]
        internal union BeforePrize(BeforeCoins, BeforeGem);

        [GenerateSerializer]
        internal sealed record Before(BeforePrize Prize);

        [GenerateSerializer]
        internal sealed record AfterCoins(int Gold, int Level);

        [GenerateSerializer]
        internal sealed record AfterGem(int Carats);

        [GenerateSerializer(GenerateFieldIds = GenerateFieldIds.PublicProperties)]
        [JsonUnion(TypeClassifier = typeof(JsonUnionTypeStructuralClassifier))]
        internal union AfterPrize(AfterCoins, AfterGem);

        [GenerateSerializer]
        internal sealed record After(AfterPrize Prize);
    }

    internal static class AddedNamesakeInCase
    {
        [GenerateSerializer]
        internal sealed record BeforeCoins(int Gold);

        [GenerateSerializer]
        internal sealed record BeforeGem(int Carats);

        [GenerateSerializer(GenerateFieldIds = GenerateFieldIds.PublicProperties)]
        [JsonUnion(TypeClassifier = typeof(JsonUnionTypeStructuralClassifier))]
        internal union BeforePrize(BeforeCoins, BeforeGem);

        [GenerateSerializer]
        internal sealed record Before(BeforePrize Prize);

        [GenerateSerializer]
        internal sealed record AfterCoins(int Gold, int Level);

        [GenerateSerializer]
        internal sealed record AfterGem(int Carats, int Gold);

        [GenerateSerializer(GenerateFieldIds = GenerateFieldIds.PublicProperties)]
        [JsonUnion(TypeClassifier = typeof(JsonUnionTypeStructuralClassifier))]
        internal union AfterPrize(AfterCoins, AfterGem);

        [GenerateSerializer]
        internal sealed record After(AfterPrize Prize);
    }

    internal static class RemovedNamesakeInCase
    {
        [GenerateSerializer]
        internal sealed record BeforeCoins(int Gold, int Level);

        [GenerateSerializer]
        internal sealed record BeforeGem(int Carats, int Level);

        [GenerateSerializer(GenerateFieldIds = GenerateFieldIds.PublicProperties)]
        [JsonUnion(TypeClassifier = typeof(JsonUnionTypeStructuralClassifier))]
        internal union BeforePrize(BeforeCoins, BeforeGem);

        [GenerateSerializer]
        internal sealed record Before(BeforePrize Prize);

        [GenerateSerializer]
        internal sealed record AfterCoins(int Gold);

        [GenerateSerializer]
        internal sealed record AfterGem(int Carats, int Level);

        [GenerateSerializer(GenerateFieldIds = GenerateFieldIds.PublicProperties)]
        [JsonUnion(TypeClassifier = typeof(JsonUnionTypeStructuralClassifier))]
        internal union AfterPrize(AfterCoins, AfterGem);

        [GenerateSerializer]
        internal sealed record After(AfterPrize Prize);
    }

    internal static class ClassToUnion
    {
        [GenerateSerializer]
        internal sealed record BeforeCoins(int Gold);

        [GenerateSerializer]
        internal sealed record Before(BeforeCoins Prize);

        [GenerateSerializer]
        internal sealed record AfterCoins(int Gold);

        [GenerateSerializer]
        internal sealed record AfterGem(int Carats);

        [GenerateSerializer(GenerateFieldIds = GenerateFieldIds.PublicProperties)]
        [JsonUnion(TypeClassifier = typeof(JsonUnionTypeStructuralClassifier))]
        internal union AfterPrize(AfterCoins, AfterGem);

        [GenerateSerializer]
        internal sealed record After(AfterPrize Prize);
    }

    internal static class RemovedClosedSubclass
    {
        [GenerateSerializer]
        [JsonPolymorphic(InferClosedTypePolymorphism = true)]
        internal closed record BeforeItem;

        [GenerateSerializer]
        internal sealed record BeforeAxe(int Gold) : BeforeItem;

        [GenerateSerializer]
        internal sealed record BeforeSword(int Level) : BeforeItem;

        [GenerateSerializer]
        internal sealed record Before(BeforeItem Item);

        [GenerateSerializer]
        [JsonPolymorphic(InferClosedTypePolymorphism = true)]
        internal closed record AfterItem;

        [GenerateSerializer]
        internal sealed record AfterSword(int Level) : AfterItem;

        [GenerateSerializer]
        internal sealed record After(AfterItem Item);
    }

    internal static class AddedMemberInSubclass
    {
        [GenerateSerializer]
        [JsonPolymorphic(InferClosedTypePolymorphism = true)]
        internal closed record BeforeItem;

        [GenerateSerializer]
        internal sealed record BeforeAxe(int Gold) : BeforeItem;

        [GenerateSerializer]
        internal sealed record Before(BeforeItem Item);

        [GenerateSerializer]
        [JsonPolymorphic(InferClosedTypePolymorphism = true)]
        internal closed record AfterItem;

        [GenerateSerializer]
        internal sealed record AfterAxe(int Gold, int Level) : AfterItem;

        [GenerateSerializer]
        internal sealed record After(AfterItem Item);
    }

    internal static class OtherDiscriminator
    {
        [GenerateSerializer]
        [JsonDerivedType(typeof(BeforeAxe), "axe")]
        internal abstract record BeforeItem;

        [GenerateSerializer]
        internal sealed record BeforeAxe(int Gold) : BeforeItem;

        [GenerateSerializer]
        internal sealed record Before(BeforeItem Item);

        [GenerateSerializer]
        [JsonDerivedType(typeof(AfterAxe), "hatchet")]
        internal abstract record AfterItem;

        [GenerateSerializer]
        internal sealed record AfterAxe(int Gold) : AfterItem;

        [GenerateSerializer]
        internal sealed record After(AfterItem Item);
    }

    internal static class OtherDiscriminatorName
    {
        [GenerateSerializer]
        [JsonDerivedType(typeof(BeforeAxe), "axe")]
        internal abstract record BeforeItem;

        [GenerateSerializer]
        internal sealed record BeforeAxe(int Gold) : BeforeItem;

        [GenerateSerializer]
        internal sealed record Before(BeforeItem Item);

        [GenerateSerializer]
        [JsonPolymorphic(TypeDiscriminatorPropertyName = "kind")]
        [JsonDerivedType(typeof(AfterAxe), "axe")]
        internal abstract record AfterItem;

        [GenerateSerializer]
        internal sealed record AfterAxe(int Gold) : AfterItem;

        [GenerateSerializer]
        internal sealed record After(AfterItem Item);
    }

    internal static class SwappedDiscriminators
    {
        [GenerateSerializer]
        [JsonDerivedType(typeof(BeforeAxe), "a"), JsonDerivedType(typeof(BeforeSword), "b")]
        internal abstract record BeforeItem;

        [GenerateSerializer]
        internal sealed record BeforeAxe(int Gold) : BeforeItem;

        [GenerateSerializer]
        internal sealed record BeforeSword(int Gold) : BeforeItem;

        [GenerateSerializer]
        internal sealed record Before(BeforeItem Item);

        [GenerateSerializer]
        [JsonDerivedType(typeof(AfterAxe), "b"), JsonDerivedType(typeof(AfterSword), "a")]
        internal abstract record AfterItem;

        [GenerateSerializer]
        internal sealed record AfterAxe(int Gold) : AfterItem;

        [GenerateSerializer]
        internal sealed record AfterSword(int Gold) : AfterItem;

        [GenerateSerializer]
        internal sealed record After(AfterItem Item);
    }

    internal static class AbstractToObject
    {
        [GenerateSerializer]
        [JsonDerivedType(typeof(BeforeAxe), "axe")]
        internal abstract record BeforeItem;

        [GenerateSerializer]
        internal sealed record BeforeAxe(int Gold) : BeforeItem;

        [GenerateSerializer]
        internal sealed record Before(BeforeItem Item);

        [GenerateSerializer]
        internal abstract record AfterItem;

        [GenerateSerializer]
        internal sealed record AfterAxe(int Gold) : AfterItem;

        [GenerateSerializer]
        internal sealed record After(object Item);
    }

    internal static class OtherCaseOfName
    {
        [GenerateSerializer]
        internal sealed record Before(int Gold);

        [GenerateSerializer]
        internal sealed record After([property: JsonPropertyName("gold")] int Gold);
    }

    internal static class NamesToNumbers
    {
        [JsonConverter(typeof(JsonStringEnumConverter))]
        internal enum BeforeKind { New, Active }

        [GenerateSerializer]
        internal sealed record Before(BeforeKind Kind);

        internal enum AfterKind { New, Active }

        [GenerateSerializer]
        internal sealed record After(AfterKind Kind);
    }

    internal static class RenamedWithEnumName
    {
        [JsonConverter(typeof(JsonStringEnumConverter))]
        internal enum BeforeKind { New, Active }

        [GenerateSerializer]
        internal sealed record Before(BeforeKind Kind);

        [JsonConverter(typeof(JsonStringEnumConverter))]
        internal enum AfterKind { New, [JsonStringEnumMemberName("Active")] Enabled }

        [GenerateSerializer]
        internal sealed record After(AfterKind Kind);
    }
}
