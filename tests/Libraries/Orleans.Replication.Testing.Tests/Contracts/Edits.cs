using System.Collections.Immutable;
using Newtonsoft.Json;
using Newtonsoft.Json.Converters;
using Text = System.Text.Json.Serialization;

namespace Orleans.Replication.Testing.Tests.Contracts;

/// <summary>Each nested class is one edit, with the class of a state in two or three <see cref="Builds"/>.</summary>
internal static partial class Edits
{
    internal static class AddedMember
    {
        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public int Gold { get; set; }
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0)] public int Gold { get; set; }
            [Id(1)] public int Level { get; set; }
        }
    }

    internal static class DoubleToDecimal
    {
        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public double Price { get; set; }
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0)] public decimal Price { get; set; }
        }
    }

    internal static class RemovedMember
    {
        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public int Gold { get; set; }
            [Id(1)] public int Level { get; set; }
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(1)] public int Level { get; set; }
        }
    }

    internal static class RenamedMember
    {
        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public int Gold { get; set; }
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0)] public int Coins { get; set; }
        }
    }

    internal static class RenamedWithStoredName
    {
        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public int Gold { get; set; }
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0), JsonProperty("Gold"), Text.JsonPropertyName("Gold")] public int Coins { get; set; }
        }
    }

    internal static class RenamedWithSetter
    {
        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public int Gold { get; set; }
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0)] public int Coins { get; set; }
            public int Gold { set => Coins = value; }
        }
    }

    internal static class SwappedIds
    {
        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public int Gold { get; set; }
            [Id(1)] public int Level { get; set; }
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(1)] public int Gold { get; set; }
            [Id(0)] public int Level { get; set; }
        }
    }

    internal static class OtherId
    {
        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public int Gold { get; set; }
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(5)] public int Gold { get; set; }
        }
    }

    internal static class FilledFromOldMember
    {
        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public int Gold { get; set; }
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0), JsonProperty(nameof(Before.Gold)), Text.JsonPropertyName(nameof(Before.Gold))] public int OldGold { get; set; }
            [Id(1), JsonProperty("Gold2"), Text.JsonPropertyName("Gold2"), FilledFrom(nameof(OldGold))] public decimal? Gold { get; set; }
        }
    }

    internal static class ReusedId
    {
        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public int Gold { get; set; }
            [Id(1)] public int Level { get; set; }
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0)] public int Gold { get; set; }
        }

        [GenerateSerializer]
        internal sealed class Later
        {
            [Id(0)] public int Gold { get; set; }
            [Id(1)] public int Bans { get; set; }
        }
    }

    internal static class ReturnedMember
    {
        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public int Gold { get; set; }
            [Id(1)] public int Level { get; set; }
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0)] public int Gold { get; set; }
        }

        [GenerateSerializer]
        internal sealed class Later
        {
            [Id(0)] public int Gold { get; set; }
            [Id(1)] public int Level { get; set; }
        }
    }

    internal static class ReturnedWithOtherType
    {
        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public int Gold { get; set; }
            [Id(1)] public int Level { get; set; }
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0)] public int Gold { get; set; }
        }

        [GenerateSerializer]
        internal sealed class Later
        {
            [Id(0)] public int Gold { get; set; }
            [Id(1)] public Guid Level { get; set; }
        }
    }

    internal static class LostSetter
    {
        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public int Gold { get; set; }
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0)] public int Gold { get; }
        }
    }

    internal static class PrivateSetter
    {
        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public int Gold { get; set; }
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0)] public int Gold { get; private set; }
        }
    }

    internal static class ListWithoutSetter
    {
        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public List<int> Items { get; set; } = [];
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0)] public List<int> Items { get; } = [];
        }
    }

    internal static class LazyList
    {
        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public List<int> Items { get; set; } = [];
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0)] private List<int>? _items;

            public List<int> Items => _items ??= [];
        }
    }

    internal static class ChangedView
    {
        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0), JsonProperty] private readonly List<int> _items = [];

            public IEnumerable<int> View => _items;
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0), JsonProperty] private readonly List<int> _items = [];

            public IEnumerable<int> View => _items.Order();
        }
    }

    internal static class PrivateImmutableDictionary
    {
        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public ImmutableDictionary<int, int>? Counts { get; set; }
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0)] public ImmutableDictionary<int, int>? Counts { get; private set; }
        }
    }

    internal static class RequiredMember
    {
        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public int Gold { get; set; }
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0)] public int Gold { get; set; }
            [Id(1), JsonRequired, Text.JsonRequired] public string? Name { get; set; }
        }
    }

    internal static class ClassToRecord
    {
        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public int Gold { get; set; }
        }

        [GenerateSerializer]
        internal sealed record After
        {
            [Id(0)] public int Gold { get; set; }
        }
    }

    internal static class ClassToPlainRecord
    {
        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public int Gold { get; set; }
        }

        [GenerateSerializer(IncludePrimaryConstructorParameters = false)]
        internal sealed record After
        {
            [Id(0)] public int Gold { get; set; }
        }
    }

    internal static class InsertedParameter
    {
        [GenerateSerializer]
        internal sealed record Before(int Gold, int Level);

        [GenerateSerializer]
        internal sealed record After(int Gold, int Gems, int Level);
    }

    internal static class LastParameter
    {
        [GenerateSerializer]
        internal sealed record Before(int Gold);

        [GenerateSerializer]
        internal sealed record After(int Gold, int Level);
    }

    internal static class PulledUp
    {
        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public int Gold { get; set; }
        }

        [GenerateSerializer]
        internal abstract class AfterBase
        {
            [Id(0)] public int Gold { get; set; }
        }

        [GenerateSerializer]
        internal sealed class After : AfterBase;
    }

    internal static class EmptyBase
    {
        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public int Gold { get; set; }
        }

        [GenerateSerializer]
        internal abstract class AfterBase;

        [GenerateSerializer]
        internal sealed class After : AfterBase
        {
            [Id(0)] public int Gold { get; set; }
        }
    }

    internal static class AppendedValue
    {
        internal enum BeforeKind { New, Active }

        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public BeforeKind Kind { get; set; }
        }

        internal enum AfterKind { New, Active, Banned }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0)] public AfterKind Kind { get; set; }
        }
    }

    internal static class InsertedValue
    {
        internal enum BeforeKind { New, Active }

        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public BeforeKind Kind { get; set; }
        }

        internal enum AfterKind { New, Pending, Active }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0)] public AfterKind Kind { get; set; }
        }
    }

    internal static class RenamedValue
    {
        internal enum BeforeKind { New, Active }

        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public BeforeKind Kind { get; set; }
        }

        internal enum AfterKind { New, Enabled }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0)] public AfterKind Kind { get; set; }
        }
    }

    internal static class ReusedNumber
    {
        internal enum BeforeKind { New, Active }

        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public BeforeKind Kind { get; set; }
        }

        internal enum AfterKind { New }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0)] public AfterKind Kind { get; set; }
        }

        internal enum LaterKind { New, Banned }

        [GenerateSerializer]
        internal sealed class Later
        {
            [Id(0)] public LaterKind Kind { get; set; }
        }
    }

    internal static class NewFlag
    {
        [Flags]
        internal enum BeforeKind { None = 0, Read = 1, Write = 2, All = 3 }

        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public BeforeKind Kind { get; set; }
        }

        [Flags]
        internal enum AfterKind { None = 0, Read = 1, Write = 2, Run = 4, All = 7 }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0)] public AfterKind Kind { get; set; }
        }
    }

    internal static class InsertedName
    {
        internal enum BeforeKind { New, Active }

        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0), JsonConverter(typeof(StringEnumConverter)), Text.JsonConverter(typeof(Text.JsonStringEnumConverter))]
            public BeforeKind Kind { get; set; }
        }

        internal enum AfterKind { New, Pending, Active }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0), JsonConverter(typeof(StringEnumConverter)), Text.JsonConverter(typeof(Text.JsonStringEnumConverter))]
            public AfterKind Kind { get; set; }
        }
    }

    internal static class RenamedName
    {
        internal enum BeforeKind { New, Active }

        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0), JsonConverter(typeof(StringEnumConverter)), Text.JsonConverter(typeof(Text.JsonStringEnumConverter))]
            public BeforeKind Kind { get; set; }
        }

        internal enum AfterKind { New, Enabled }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0), JsonConverter(typeof(StringEnumConverter)), Text.JsonConverter(typeof(Text.JsonStringEnumConverter))]
            public AfterKind Kind { get; set; }
        }
    }

    internal static class RenamedKey
    {
        internal enum BeforeKind { New, Active }

        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public Dictionary<BeforeKind, int>? Kind { get; set; }
        }

        internal enum AfterKind { New, Enabled }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0)] public Dictionary<AfterKind, int>? Kind { get; set; }
        }
    }

    internal static class InsertedAfterConverter
    {
        internal enum BeforeKind { New, Active }

        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public BeforeKind Kind { get; set; }
        }

        internal enum AfterKind { New, Active }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0), JsonConverter(typeof(StringEnumConverter)), Text.JsonConverter(typeof(Text.JsonStringEnumConverter))]
            public AfterKind Kind { get; set; }
        }

        internal enum LaterKind { New, Pending, Active }

        [GenerateSerializer]
        internal sealed class Later
        {
            [Id(0), JsonConverter(typeof(StringEnumConverter)), Text.JsonConverter(typeof(Text.JsonStringEnumConverter))]
            public LaterKind Kind { get; set; }
        }
    }

    internal static class WithConverter
    {
        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public DateTime At { get; set; }
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0), JsonConverter(typeof(UnixDateTimeConverter))] public DateTime At { get; set; }
        }
    }

    internal static class RenamedItem
    {
        [GenerateSerializer]
        internal sealed class Sword
        {
            [Id(0)] public int Gold { get; set; }
        }

        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public Sword? Item { get; set; }
        }

        [GenerateSerializer]
        internal sealed class Blade
        {
            [Id(0)] public int Gold { get; set; }
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0)] public Blade? Item { get; set; }
        }
    }

    internal static class RenamedWithAlias
    {
        [GenerateSerializer, Alias("Before-sword")]
        internal sealed class BeforeSword
        {
            [Id(0)] public int Gold { get; set; }
        }

        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public List<BeforeSword>? Items { get; set; }
        }

        [GenerateSerializer, Alias("After-sword")]
        internal sealed class Blade
        {
            [Id(0)] public int Gold { get; set; }
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0)] public List<Blade>? Items { get; set; }
        }
    }

    internal static class RemovedSubclass
    {
        [Text.JsonDerivedType(typeof(BeforeSword), "sword"), Text.JsonDerivedType(typeof(BeforeAxe), "axe")]
        internal interface IBeforeItem;

        [GenerateSerializer]
        internal sealed class BeforeSword : IBeforeItem
        {
            [Id(0)] public int Gold { get; set; }
        }

        [GenerateSerializer]
        internal sealed class BeforeAxe : IBeforeItem
        {
            [Id(0)] public int Gold { get; set; }
        }

        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public IBeforeItem? Item { get; set; }
        }

        [Text.JsonDerivedType(typeof(AfterSword), "sword")]
        internal interface IAfterItem;

        [GenerateSerializer]
        internal sealed class AfterSword : IAfterItem
        {
            [Id(0)] public int Gold { get; set; }
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0)] public IAfterItem? Item { get; set; }
        }
    }

    internal static class ChangedSubclass
    {
        [GenerateSerializer, Text.JsonDerivedType(typeof(BeforeSword), "sword")]
        internal abstract class BeforeItem;

        [GenerateSerializer]
        internal sealed class BeforeSword : BeforeItem
        {
            [Id(0)] public int Gold { get; set; }
        }

        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public BeforeItem? Item { get; set; }
        }

        [GenerateSerializer, Text.JsonDerivedType(typeof(AfterSword), "sword")]
        internal abstract class AfterItem;

        [GenerateSerializer]
        internal sealed class AfterSword : AfterItem
        {
            [Id(0)] public Guid Gold { get; set; }
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0)] public AfterItem? Item { get; set; }
        }
    }

    internal static class UnsignedEnum
    {
        internal enum BeforeKind { New, Active }

        [GenerateSerializer]
        internal sealed record Before(BeforeKind Kind);

        internal enum AfterKind : byte { New, Active }

        [GenerateSerializer]
        internal sealed record After(AfterKind Kind);
    }

    internal static class AbstractClass
    {
        [GenerateSerializer]
        internal sealed class BeforeItem;

        [GenerateSerializer]
        internal sealed record Before(BeforeItem Item);

        [GenerateSerializer]
        internal abstract class AfterItem;

        [GenerateSerializer]
        internal sealed record After(AfterItem Item);
    }

    internal static class TimeWithOffset
    {
        [GenerateSerializer]
        internal sealed record Before(DateTime At);

        [GenerateSerializer]
        internal sealed record After(DateTimeOffset At);
    }

    internal static class QueueWithoutSetter
    {
        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public Queue<int> Items { get; set; } = [];
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0)] public Queue<int> Items { get; } = [];
        }
    }

    internal static class Endless
    {
        [GenerateSerializer]
        internal sealed class BeforeNode<T>
        {
            [Id(0)] public BeforeNode<List<T>>? Next { get; set; }
            [Id(1)] public BeforeNode<T>? Same { get; set; }
        }

        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public BeforeNode<int>? Node { get; set; }
        }

        [GenerateSerializer]
        internal sealed class AfterNode<T>
        {
            [Id(0)] public AfterNode<List<T>>? Next { get; set; }
            [Id(1)] public AfterNode<T>? Same { get; set; }
            [Id(2)] public int Level { get; set; }
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0)] public AfterNode<int>? Node { get; set; }
        }
    }

    internal static class RenamedWithFormerName
    {
        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0)] public int Gold { get; set; }
        }

        [GenerateSerializer]
        internal sealed class Later
        {
            [Id(0)] public int Gold { get; set; }
        }
    }

    internal static class OldHealth
    {
        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public int Health { get; set; }
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0), JsonProperty(nameof(Before.Health)), Text.JsonPropertyName(nameof(Before.Health))] public int OldHealth { get; set; }
            [Id(1), JsonProperty("Health2"), Text.JsonPropertyName("Health2")] public int Health { get; set; }
        }
    }

    internal static class LegacyHealth
    {
        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public int Health { get; set; }
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0), JsonProperty(nameof(Before.Health)), Text.JsonPropertyName(nameof(Before.Health))] public int LegacyHealth { get; set; }
            [Id(1), JsonProperty("Health2"), Text.JsonPropertyName("Health2")] public int Health { get; set; }
        }
    }

    internal static class HealthV1
    {
        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public int Health { get; set; }
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0), JsonProperty(nameof(Before.Health)), Text.JsonPropertyName(nameof(Before.Health))] public int HealthV1 { get; set; }
            [Id(1), JsonProperty("Health2"), Text.JsonPropertyName("Health2")] public int Health { get; set; }
        }
    }

    internal static class RenamedWithOtherType
    {
        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public int CreditCents { get; set; }
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(1)] public decimal Credit { get; set; }
        }
    }

    internal static class RenamedWithOtherTypeInPlace
    {
        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public int CreditCents { get; set; }
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0)] public decimal Credit { get; set; }
        }
    }

    internal static class RenamedAndWidened
    {
        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public int Gold { get; set; }
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0)] public long Coins { get; set; }
        }
    }

    internal static class MovedIntoObject
    {
        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public int Level { get; set; }
            [Id(1)] public int Gold { get; set; }
        }

        [GenerateSerializer]
        internal sealed class AfterPurse
        {
            [Id(0)] public int Gold { get; set; }
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0)] public int Level { get; set; }
            [Id(2)] public AfterPurse? Purse { get; set; }
        }
    }

    internal static class MovedOutOfObject
    {
        [GenerateSerializer]
        internal sealed class BeforePurse
        {
            [Id(0)] public int Gold { get; set; }
            [Id(1)] public int Gems { get; set; }
        }

        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public BeforePurse? Purse { get; set; }
        }

        [GenerateSerializer]
        internal sealed class AfterPurse
        {
            [Id(1)] public int Gems { get; set; }
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0)] public AfterPurse? Purse { get; set; }
            [Id(1)] public int Gold { get; set; }
        }
    }

    internal static class MovedIntoSubclass
    {
        [GenerateSerializer]
        internal sealed class BeforeItem
        {
            [Id(0)] public int Gold { get; set; }
            [Id(1)] public int Damage { get; set; }
        }

        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public BeforeItem? Item { get; set; }
        }

        [GenerateSerializer, Text.JsonDerivedType(typeof(AfterSword), "sword")]
        internal class AfterItem
        {
            [Id(0)] public int Gold { get; set; }
        }

        [GenerateSerializer]
        internal sealed class AfterSword : AfterItem
        {
            [Id(0)] public int Damage { get; set; }
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0)] public AfterItem? Item { get; set; }
        }
    }

    internal static class BecameInternal
    {
        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public int Level { get; set; }
            [Id(1)] public int Gold { get; set; }
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0)] public int Level { get; set; }
            [Id(1)] internal int Gold { get; set; }
        }
    }

    internal static class BecameIgnored
    {
        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public int Level { get; set; }
            [Id(1)] public int Gold { get; set; }
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0)] public int Level { get; set; }
            [Id(1), JsonIgnore, Text.JsonIgnore] public int Gold { get; set; }
        }
    }

#pragma warning disable ORLEANS0004 // The missing [Id] is the edit.
    internal static class LostId
    {
        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public int Level { get; set; }
            [Id(1)] public int Gold { get; set; }
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0)] public int Level { get; set; }
            public int Gold { get; set; }
        }
    }
#pragma warning restore ORLEANS0004

    internal static class RemovedAndAdded
    {
        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public int Level { get; set; }
            [Id(1)] public int Colour { get; set; }
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0)] public int Level { get; set; }
            [Id(2)] public double Weight { get; set; }
        }
    }

    internal static class ObsoleteRemovedAndAdded
    {
        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public int Level { get; set; }
            [Id(1), Obsolete("No longer used.")] public int Colour { get; set; }
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0)] public int Level { get; set; }
            [Id(2)] public double Weight { get; set; }
        }
    }

    internal static class ObsoleteBecameComputed
    {
        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public int Level { get; set; }
            [Id(1), Obsolete("No longer used.")] public int Colour { get; set; }
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0)] public int Level { get; set; }
            public int Colour => Level % 2;
        }
    }

    internal static class OnlyRemovedAtTwoDepths
    {
        [GenerateSerializer]
        internal sealed class BeforePurse
        {
            [Id(0)] public int Gold { get; set; }
            [Id(1)] public int Gems { get; set; }
        }

        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public BeforePurse? Purse { get; set; }
            [Id(1)] public int Level { get; set; }
        }

        [GenerateSerializer]
        internal sealed class AfterPurse
        {
            [Id(0)] public int Gold { get; set; }
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0)] public AfterPurse? Purse { get; set; }
        }
    }

    internal static class RemovedInCopiedItems
    {
        [GenerateSerializer]
        internal sealed record BeforeItem(int Gold, int Level);

        [GenerateSerializer]
        internal sealed record Before(List<BeforeItem> Items);

        [GenerateSerializer]
        internal sealed record AfterItem(int Gold);

        [GenerateSerializer]
        internal sealed record After(List<AfterItem> Items);
    }

    internal static class AddedInCopiedItems
    {
        [GenerateSerializer]
        internal sealed record BeforeItem(int Gold);

        [GenerateSerializer]
        internal sealed record Before(List<BeforeItem> Items);

        [GenerateSerializer]
        internal sealed record AfterItem(int Gold, int Level);

        [GenerateSerializer]
        internal sealed record After(List<AfterItem> Items);
    }

    internal static class RenamedParameter
    {
        [GenerateSerializer]
        internal sealed record Before(int Gold, int Level);

        [GenerateSerializer]
        internal sealed record After(int Coins, int Level);
    }

    internal static class RemovedLastParameter
    {
        [GenerateSerializer]
        internal sealed record Before(int Gold, int Level);

        [GenerateSerializer]
        internal sealed record After(int Gold);
    }

    internal static class RemovedFirstParameter
    {
        [GenerateSerializer]
        internal sealed record Before(int Gold, int Level);

        [GenerateSerializer]
        internal sealed record After(int Level);
    }

    internal static class SwappedParameters
    {
        [GenerateSerializer]
        internal sealed record Before(int Gold, int Level);

        [GenerateSerializer]
        internal sealed record After(int Level, int Gold);
    }

    internal static class OldParameter
    {
        [GenerateSerializer]
        internal sealed record Before(int Gold, int Level);

        [GenerateSerializer]
        internal sealed record After(int Gold, int OldLevel, int Level);
    }

    internal static class OldParameterUndone
    {
        [GenerateSerializer]
        internal sealed record Before(int Gold, int OldLevel, int Level);

        [GenerateSerializer]
        internal sealed record After(int Gold, int Level);
    }

    internal static class ParametersGotIds
    {
        [GenerateSerializer]
        internal sealed record Before(int Gold, int Level);

        [GenerateSerializer]
        internal sealed record After([property: Id(0)] int Gold, [property: Id(1)] int Level);
    }

    internal static class InsertedParameterInItems
    {
        [GenerateSerializer]
        internal sealed record BeforeItem(int Gold, int Level);

        [GenerateSerializer]
        internal sealed record Before(ImmutableList<BeforeItem> Items, int Gems);

        [GenerateSerializer]
        internal sealed record AfterItem(int Gold, int Bans, int Level);

        [GenerateSerializer]
        internal sealed record After(ImmutableList<AfterItem> Items, int Gems);
    }

    internal static class Renumbered
    {
        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public int Gold { get; set; }
            [Id(1)] public int Level { get; set; }
        }

        [GenerateSerializer]
        internal sealed class After
        {
            [Id(0)] public int Gems { get; set; }
            [Id(1)] public int Gold { get; set; }
            [Id(2)] public int Level { get; set; }
        }
    }

    internal static class BaseWithMembers
    {
        [GenerateSerializer]
        internal sealed class Before
        {
            [Id(0)] public int Gold { get; set; }
            [Id(1)] public int Level { get; set; }
        }

        [GenerateSerializer]
        internal class AfterBase
        {
            [Id(0)] public int Revision { get; set; }
            [Id(1)] public long Editor { get; set; }
        }

        [GenerateSerializer]
        internal sealed class After : AfterBase
        {
            [Id(0)] public int Gold { get; set; }
            [Id(1)] public int Level { get; set; }
        }
    }

    internal static class PulledUpInMember
    {
        [GenerateSerializer]
        internal sealed class BeforeItem
        {
            [Id(0)] public int Gold { get; set; }
        }

        [GenerateSerializer]
        internal sealed record Before(BeforeItem Item, int Level);

        [GenerateSerializer]
        internal class AfterBase
        {
            [Id(0)] public int Gold { get; set; }
        }

        [GenerateSerializer]
        internal sealed class AfterItem : AfterBase;

        [GenerateSerializer]
        internal sealed record After(AfterItem Item, int Level);
    }
}
