using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;
using Orleans.Replication.Serialization.Contracts;

namespace Orleans.Replication.Testing.Tests.Contracts;

/// <summary>The verdicts that depend on the options of System.Text.Json, and those on the contracts of release 0.9.0.</summary>
public sealed class TextJsonContractTests(Builds builds) : IClassFixture<Builds>
{
    private static readonly Type Plain = typeof(Edits.AppendedValue.Before);

    [Fact]
    public void A_naming_policy_is_a_break_unless_names_are_read_in_any_case()
    {
        Assert.Contains("'After.kind' looks like 'Kind'", BreakOf(new(), new() { PropertyNamingPolicy = JsonNamingPolicy.CamelCase }));
        Assert.Empty(BreakOf(new(), new(JsonSerializerDefaults.Web)));
        Assert.Contains("'After.Kind' looks like 'kind'", BreakOf(new(JsonSerializerDefaults.Web), new()));
    }

    [Fact]
    public void Enums_may_get_names_but_may_neither_lose_nor_change_them()
    {
        JsonSerializerOptions names = new() { Converters = { new JsonStringEnumConverter() } };

        Assert.Empty(BreakOf(new(), names));
        Assert.Contains("was stored as names<", BreakOf(names, new()));
        Assert.Contains("by its name", BreakOf(names, new() { Converters = { new JsonStringEnumConverter(new Prefixed()) } }));
    }

    [Fact]
    public void A_class_that_the_context_lacks_is_a_break() =>
        Assert.Contains("JsonSerializable", BreakOf(new(), new() { TypeInfoResolver = new NoTypes() }));

    [Theory]
    [InlineData(Builds.Json, Builds.TextJson, "by Newtonsoft.Json")]
    [InlineData(Builds.TextJson, Builds.Json, "by System.Text.Json")]
    [InlineData(Builds.Binary, Builds.TextJson, "in the binary format")]
    public void Another_serializer_is_a_break(string former, string now, string expected) =>
        Assert.Contains(expected, Assert.Single(Builds.Compare(builds.Describe(former, Plain), builds.Describe(now, Plain)).Breaks));

    [Fact]
    public void The_opaque_contract_of_an_earlier_release_is_no_break()
    {
        var former = ContractText.Parse("#+ with-marks\nstate player/state in storage/Default other opaque<Shop.Player>\n");

        Assert.Empty(Builds.Compare(former, builds.Describe(Builds.TextJson, Plain)).Breaks);
    }

    [Theory]
    [InlineData(Builds.Binary, "  sections 2\n  position 0.0 Prize opaque<*AfterPrize>")]
    [InlineData(Builds.Json, "  member Prize *AfterPrize\n\njson struct *AfterPrize\n  member Value computed")]
    public void A_union_that_an_earlier_release_has_not_described_is_no_break(string format, string members)
    {
        var text = $"#+ with-marks\nstate player/state in storage/Default {format} *After\n\n{format} class *After\n{members}\n";
        var former = ContractText.Parse(text.Replace("*", $"{typeof(Edits.AddedCase).FullName}+", StringComparison.Ordinal));
        var now = builds.Describe(format, typeof(Edits.AddedCase.After));

        Assert.Empty(Builds.Compare(former, now).Breaks);
        Assert.NotEmpty(Builds.Compare(former, now, builds.Describe(format, typeof(Edits.AddedCase.Before))).Breaks);
    }

    private string BreakOf(JsonSerializerOptions former, JsonSerializerOptions now) =>
        Builds.Compare(builds.Describe(Plain, former), builds.Describe(Plain, now)).Summary;

    private sealed class Prefixed : JsonNamingPolicy
    {
        public override string ConvertName(string name) => $"my{name}";
    }

    private sealed class NoTypes : IJsonTypeInfoResolver
    {
        public JsonTypeInfo? GetTypeInfo(Type type, JsonSerializerOptions options) => null;
    }
}
