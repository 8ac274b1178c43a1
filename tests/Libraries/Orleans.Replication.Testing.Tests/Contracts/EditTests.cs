using System.Reflection;
using Newtonsoft.Json;
using Newtonsoft.Json.Serialization;
using Orleans.Replication.Serialization.Contracts;

namespace Orleans.Replication.Testing.Tests.Contracts;

/// <summary>The notes of contracts, and the verdicts that depend on settings. <see cref="EditTableTests"/> has the others.</summary>
public sealed class EditTests(Builds builds) : IClassFixture<Builds>
{
    private const string? Safe = null;

    [Theory]
    [InlineData(typeof(Edits.RenamedMember), "'After.Coins' was 'Gold', and keeps its stored value")]
    [InlineData(typeof(Edits.RenamedValue), "reads a stored AfterKind.Active as Enabled")]
    public void A_safe_edit_that_may_surprise_gets_a_note(Type edit, string note) =>
        Assert.Contains(note, Assert.Single(Compare(Builds.Binary, edit).Notes), StringComparison.Ordinal);

    [Theory]
    [InlineData(Builds.Binary)]
    [InlineData(Builds.Json)]
    public void A_class_with_ever_larger_type_arguments_is_compared(string format) =>
        AssertVerdict(Safe, Compare(format, typeof(Edits.Endless)));

    [Fact]
    public void A_double_that_becomes_a_decimal_in_JSON_has_a_note_on_its_range() => Assert.Contains(
        "'After.Price' was stored as double. As decimal, a record with NaN",
        Assert.Single(Compare(Builds.Json, typeof(Edits.DoubleToDecimal)).Notes), StringComparison.Ordinal);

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
