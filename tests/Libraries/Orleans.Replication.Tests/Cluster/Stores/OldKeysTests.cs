using System.Text;
using Orleans.Replication.Providers.Storage.Migrations;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Cluster.Stores;

public sealed class OldKeysTests
{
    private static readonly StateMapping Numbers = StateMapping.Of(GrainType.Create("number"), typeof(NumberNoteGrain), "state");
    private static readonly StateMapping OtherNumbers = StateMapping.Of(GrainType.Create("other"), typeof(OtherNumberNoteGrain), "state");
    private static readonly StateMapping Guids = StateMapping.Of(GrainType.Create("guid"), typeof(GuidNoteGrain), "state");
    private static readonly StateMapping Texts = StateMapping.Of(GrainType.Create("text"), typeof(TextNoteGrain), "state");

    [Fact]
    public void A_key_of_Redis_with_two_slashes_names_its_state() =>
        Assert.Equal(Id("cart", "7", "items"), Resolve(OldKeys.Redis, Id("cart", "7", "items")));

    [Fact]
    public void A_key_of_Redis_with_more_slashes_needs_exactly_one_mapping_that_fits()
    {
        var state = Id("text", "a/b", "state");

        Assert.Null(Resolve(OldKeys.Redis, state));
        Assert.Equal(state, Resolve(OldKeys.Redis, state, Texts, Numbers));
        Assert.Null(Resolve(OldKeys.Redis, state, Texts, Texts with { StateName = "b/state" }));
    }

    [Fact]
    public void A_key_of_Redis_without_the_state_name_needs_a_mapping()
    {
        var state = Id("text", "a/b", "state");

        Assert.Null(Resolve(OldKeys.RedisByGrain, state));
        Assert.Equal(state, Resolve(OldKeys.RedisByGrain, state, Texts));
    }

    [Fact]
    public void A_row_of_a_database_needs_exactly_one_mapping_with_its_kind_of_key()
    {
        var (number, guid) = (Id("number", "2A", "state"), Id("guid", $"{Guid.NewGuid():N}+x", "state"));

        Assert.Null(Resolve(OldKeys.AdoNet, number));
        Assert.Equal((number, guid), (Resolve(OldKeys.AdoNet, number, Numbers, Guids)!.Value, Resolve(OldKeys.AdoNet, guid, Numbers, Guids)!.Value));
        Assert.Null(Resolve(OldKeys.AdoNet, number, Numbers, OtherNumbers));
        Assert.Null(Resolve(OldKeys.AdoNet, number, Numbers, Texts));
    }

    [Theory]
    [InlineData("anna", true)]
    [InlineData("abc", false)]
    [InlineData("007", false)]
    [InlineData("1+x", false)]
    [InlineData("0123456789ABCDEF0123456789abcdef", false)]
    public void A_string_key_that_the_database_has_stored_as_a_number_is_not_guessed(string key, bool isKnown) =>
        Assert.Equal(isKnown ? Id("text", key, "state") : null, Resolve(OldKeys.AdoNet, Id("text", key, "state"), Texts));

    [Fact]
    public void The_stored_keys_do_not_change()
    {
        Assert.Equal("cart/0a+x/items", Text(OldKeys.Redis, Id("cart", "0a+x", "items")));
        Assert.Equal("5:items/A+x", Text(OldKeys.AdoNet, Id("cart", "0a+x", "items")));
        Assert.Equal("18:Log`1|System.Int32/k",
            Text(OldKeys.AdoNet, Id("log", "k", "Log`1[[System.Int32, System.Private.CoreLib, Version=10.0.0.0]]")));

        static string Text(string format, StateId state) => Encoding.UTF8.GetString(OldKeys.Of(format, state));
    }

    private static StateId Id(string type, string key, string name) => new(GrainId.Create(type, key), name);

    private static StateId? Resolve(string format, StateId state, params StateMapping[] mappings) =>
        OldKeys.Resolve(format, OldKeys.Of(format, state), mappings);
}
