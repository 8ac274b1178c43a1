using System.Reflection;
using Newtonsoft.Json;
using Newtonsoft.Json.Serialization;
using Orleans.Replication.Serialization.Contracts;

namespace Orleans.Replication.Testing.Tests.Contracts;

/// <summary>The verdict on each of the <see cref="Edits"/>, for both serializers.</summary>
public sealed class EditTests(Builds builds) : IClassFixture<Builds>
{
    private const string? Safe = null;

    [Theory]
    [InlineData(typeof(Edits.AddedMember), Safe, Safe)]
    [InlineData(typeof(Edits.DoubleToDecimal), Safe, Safe)]
    [InlineData(typeof(Edits.RemovedMember), Safe, Safe)]
    [InlineData(typeof(Edits.RenamedMember), Safe, "'After.Coins' looks like 'Gold' with a new name")]
    [InlineData(typeof(Edits.RenamedWithStoredName), Safe, Safe)]
    [InlineData(typeof(Edits.RenamedWithSetter), Safe, Safe)]
    [InlineData(typeof(Edits.SwappedIds), "was stored with, and reads its value", Safe)]
    [InlineData(typeof(Edits.OtherId), "Give it [Id(0)] again", Safe)]
    [InlineData(typeof(Edits.FilledFromOldMember), Safe, Safe)]
    [InlineData(typeof(Edits.ReusedId), "'After.Bans' has the place of the removed member 'Level'", Safe)]
    [InlineData(typeof(Edits.ReturnedMember), Safe, Safe)]
    [InlineData(typeof(Edits.ReturnedWithOtherType), "was stored as int, and is now Guid", "was stored as int, and is now Guid")]
    [InlineData(typeof(Edits.LostSetter), Safe, "'After.Gold' can no longer be set")]
    [InlineData(typeof(Edits.PrivateSetter), Safe, Safe)]
    [InlineData(typeof(Edits.ListWithoutSetter), Safe, Safe)]
    [InlineData(typeof(Edits.LazyList), Safe, Safe)]
    [InlineData(typeof(Edits.ChangedView), Safe, Safe)]
    [InlineData(typeof(Edits.PrivateImmutableDictionary), Safe, "'After.Counts' can no longer be set")]
    [InlineData(typeof(Edits.RequiredMember), Safe, "'After.Name' is required")]
    [InlineData(typeof(Edits.ClassToRecord), "IncludePrimaryConstructorParameters = false", Safe)]
    [InlineData(typeof(Edits.ClassToPlainRecord), Safe, Safe)]
    [InlineData(typeof(Edits.InsertedParameter), "'After.Level' was stored in another place", Safe)]
    [InlineData(typeof(Edits.LastParameter), Safe, Safe)]
    [InlineData(typeof(Edits.PulledUp), Safe, Safe)]
    [InlineData(typeof(Edits.EmptyBase), "has other base classes", Safe)]
    [InlineData(typeof(Edits.AppendedValue), Safe, Safe)]
    [InlineData(typeof(Edits.InsertedValue), "Active was stored as 1, which now means Pending", "which now means Pending")]
    [InlineData(typeof(Edits.RenamedValue), Safe, Safe)]
    [InlineData(typeof(Edits.ReusedNumber), "which now means Banned", "which now means Banned")]
    [InlineData(typeof(Edits.NewFlag), Safe, Safe)]
    [InlineData(typeof(Edits.InsertedName), "which now means Pending", Safe)]
    [InlineData(typeof(Edits.RenamedName), Safe, "Active by its name")]
    [InlineData(typeof(Edits.RenamedKey), Safe, "Active by its name")]
    [InlineData(typeof(Edits.InsertedAfterConverter), "which now means Pending", "which now means Pending")]
    [InlineData(typeof(Edits.WithConverter), Safe, Safe)]
    [InlineData(typeof(Edits.RenamedItem), Safe, "AddRaftFormerTypeName")]
    [InlineData(typeof(Edits.RenamedWithAlias), Safe, Safe)]
    [InlineData(typeof(Edits.RemovedSubclass), "AfterAxe, which this build lacks", "AfterAxe, which this build lacks")]
    [InlineData(typeof(Edits.ChangedSubclass), "'After.Item(AfterSword).Gold' was", "'After.Item(AfterSword).Gold' was")]
    [InlineData(typeof(Edits.UnsignedEnum), "an enum of int, and is now one of byte", Safe)]
    [InlineData(typeof(Edits.AbstractClass), "its class is abstract now", "its class is abstract now")]
    [InlineData(typeof(Edits.QueueWithoutSetter), Safe, "'After.Items' can no longer be set")]
    [InlineData(typeof(Edits.Endless), Safe, Safe)]
    public void Each_break_is_named_and_no_safe_edit(Type edit, string? binary, string? json)
    {
        AssertVerdict(binary, Compare(Builds.Binary, edit));
        AssertVerdict(json, Compare(Builds.Json, edit));
    }

    [Theory]
    [InlineData(typeof(Edits.RenamedMember), "'After.Coins' was 'Gold', and keeps its stored value")]
    [InlineData(typeof(Edits.LastParameter), "'After.Level' is new in a class without a public parameterless constructor")]
    [InlineData(typeof(Edits.RenamedValue), "reads a stored AfterKind.Active as Enabled")]
    [InlineData(typeof(Edits.DoubleToDecimal), "'After.Price' was stored as double. As decimal, a record with NaN")]
    public void A_safe_edit_that_may_surprise_gets_a_note(Type edit, string note) =>
        Assert.Contains(note, Assert.Single(Compare(Builds.Binary, edit).Notes), StringComparison.Ordinal);

    [Fact]
    public void A_time_that_gets_an_offset_has_a_note_on_the_time_zone() =>
        Assert.Contains("time zone", Assert.Single(Compare(Builds.Json, typeof(Edits.TimeWithOffset)).Notes), StringComparison.Ordinal);

    [Fact]
    public void A_former_name_is_needed_in_each_later_build()
    {
        var declared = builds.Describe(Builds.Json, typeof(Edits.RenamedWithFormerName.After));
        var undeclared = builds.Describe(Builds.Json, typeof(Edits.RenamedWithFormerName.Later));
        var first = Builds.Edit(undeclared, undeclared.Types.Single().Type.Text, "Shop.Inventory");

        AssertVerdict(Safe, Builds.Compare(first, declared, declared));
        AssertVerdict("the class name 'Shop.Inventory'", Builds.Compare(first, declared, declared, undeclared));
    }

    [Fact]
    public void The_settings_of_the_provider_decide_what_json_stores()
    {
        AssertVerdict(Safe, Compare(Builds.Json, typeof(Edits.RenamedItem), settings => settings.TypeNameHandling = default));
        var plain = builds.Describe(Builds.Json, typeof(Edits.FilledFromOldMember.Before));
        var prefixed = builds.Describe(Builds.Json, typeof(Edits.FilledFromOldMember.Before), settings =>
            settings.ContractResolver = new DefaultContractResolver { NamingStrategy = new Prefixed() });
        AssertVerdict("'After.myGold' looks like 'Gold'", Builds.Compare(plain, prefixed));
    }

    [Fact]
    public void Another_serializer_of_Orleans_is_a_break()
    {
        var type = typeof(Edits.AddedMember.After);
        AssertVerdict("as JSON", Builds.Compare(builds.Describe(Builds.Json, type), builds.Describe(Builds.Binary, type)));
    }

    private static void AssertVerdict(string? expected, ContractFindings found)
    {
        if (expected is null)
            Assert.Empty(found.Breaks);
        else
            Assert.Contains(expected, Assert.Single(found.Breaks), StringComparison.Ordinal);
    }

    private ContractFindings Compare(string format, Type edit, Action<JsonSerializerSettings>? change = null) => Builds.Compare(
    [
        .. from name in (string[])["Before", "After", "Later"]
           let type = edit.GetNestedType(name, BindingFlags.NonPublic)
           where type is not null
           select builds.Describe(format, type, change),
    ]);

    private sealed class Prefixed : NamingStrategy
    {
        protected override string ResolvePropertyName(string name) => $"my{name}";
    }
}
