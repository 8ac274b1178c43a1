using CsCheck;
using Orleans.Replication.Groups.Catalog;

namespace Orleans.Replication.Tests.Groups.Catalog;

public sealed class CatalogRulesTests
{
    private static readonly CatalogEntry[] Groups = [Claim("group/default", "group"), Claim("group/a", "group"), Claim("group/b", "shards:4")];

    [Theory]
    [InlineData("service", "shop", "bank")]
    [InlineData("storage/Default", "default", "b")]
    [InlineData("group/c", "group", "shards:2")]
    [InlineData("group/c", "shards:2", "group")]
    [InlineData("grain/cart/items", "states/default", "states/a")]
    [InlineData("grain/cart/items", "states/default", "states/mistyped")]
    [InlineData("grain/cart/items", "storage/Default", "states/default")]
    [InlineData("grain/cart/items", "storage/Default", "outside")]
    public void A_known_name_in_another_place_is_a_conflict_until_the_printed_change_is_made(string name, string before, string after)
    {
        var catalog = Start(CatalogContent.Empty, Claim(name, before));

        var conflict = Assert.Single(Compare(catalog, Claim(name, after)).Conflicts);

        Assert.All([$"'{before}'", $"'{after}'", $"catalog set {name} {after} ", $"CatalogChanges:0={name}@1"],
            part => Assert.Contains(part, conflict.ToString(), StringComparison.Ordinal));
        var changed = Apply(catalog, [CatalogRules.Set(catalog.Find(name)!, [after])]);
        Assert.Empty(Compare(changed, Claim(name, after)).Conflicts);
        Assert.Single(Compare(changed, Claim(name, before)).Conflicts);
    }

    [Fact]
    public void A_permit_works_once()
    {
        var silo = new SiloClaims([.. Groups, Claim("reminders", "a")]) { Permits = ["reminders@1"] };
        var catalog = Start(CatalogContent.Empty, Claim("reminders", "default"));
        catalog = Apply(catalog, CatalogRules.Compare(catalog, silo).Writes);
        Assert.Equal(["a"], catalog.Find("reminders")!.Places);

        catalog = Apply(catalog, [CatalogRules.Set(catalog.Find("reminders")!, ["default"])]);

        Assert.Equal("reminders@3", Assert.Single(CatalogRules.Compare(catalog, silo).Conflicts).Permit);
    }

    [Fact]
    public void Nothing_changes_the_number_of_shards()
    {
        var catalog = Start(CatalogContent.Empty);
        var silo = new SiloClaims([Claim("group/b", "shards:8")]) { Permits = ["group/b@1"] };

        Assert.EndsWith("Write the Count 4.", Assert.Single(CatalogRules.Compare(catalog, silo).Conflicts).ToString(), StringComparison.Ordinal);
        Assert.Throws<ArgumentException>(() => CatalogRules.Set(catalog.Find("group/b")!, ["shards:8"]));
    }

    [Theory]
    [InlineData("storage/Default", "mistyped", "a")]
    [InlineData("grain/cart/items", "states/mistyped", "states/a")]
    [InlineData("grain/cart/items", "outside", "storage/Default")]
    public void A_place_without_data_is_not_registered(string name, string first, string corrected) =>
        Assert.Equal([corrected], Start(Start(CatalogContent.Empty, Claim(name, first)), Claim(name, corrected)).Find(name)!.Places);

    [Fact]
    public void A_silo_without_a_replica_registers_no_group()
    {
        var silo = new SiloClaims([Claim("group/c", "shards:2"), Claim("storage/x", "c"), Claim("storage/y", "a")]) { HasReplicas = false };
        Assert.Equal("storage/y", Assert.Single(CatalogRules.Compare(Start(CatalogContent.Empty), silo).Writes).Name);
    }

    [Fact]
    public void A_grain_may_add_a_second_place_to_copy_its_state_and_then_drop_the_first()
    {
        const string Name = "grain/cart/items";
        var catalog = Start(Start(CatalogContent.Empty, Claim(Name, "storage/Default")), Claim(Name, "storage/Default", "states/a"));
        CatalogEntry[] last = [.. Groups, Claim(Name, "states/a")];

        var unclaimed = CatalogRules.FindUnclaimed(Start(catalog, last[^1]), last, () => last.SelectMany(CatalogRules.KeysOf).ToHashSet());

        Assert.EndsWith($"catalog set {Name} states/a --at ADDRESS", Assert.Single(unclaimed).ToString(), StringComparison.Ordinal);
    }

    [Fact]
    public void A_name_is_unclaimed_only_when_all_silos_are_known_and_none_has_it()
    {
        var catalog = Start(CatalogContent.Empty, Claim("storage/old", "a"));

        Assert.Empty(CatalogRules.FindUnclaimed(catalog, Groups, () => null));
        Assert.Empty(CatalogRules.FindUnclaimed(catalog, Groups, () => new HashSet<string> { "storage/old" }));
        Assert.Equal("storage/old", Assert.Single(CatalogRules.FindUnclaimed(catalog, Groups, () => new HashSet<string>())).Entry.Name);
    }

    [Theory]
    [InlineData("cart", "lines")]
    [InlineData("basket", "items")]
    public void The_silo_with_a_renamed_state_or_grain_type_raises_the_alarm_during_the_rollout(string type, string state)
    {
        var (before, after) = (State("cart", "items"), State(type, state));
        var catalog = Start(Start(CatalogContent.Empty, before), after);
        var all = Groups.Append(before).Append(after).SelectMany(CatalogRules.KeysOf).ToHashSet();

        Assert.Equal(after.Name, Assert.Single(CatalogRules.FindUnclaimed(catalog, [.. Groups, after], () => all)).Successor);
        Assert.Empty(CatalogRules.FindUnclaimed(catalog, [.. Groups, before], () => all));

        static CatalogEntry State(string type, string state) =>
            new(Claim($"grain/{type}/{state}", "states/a")) { GrainType = type, StateName = state, GrainClasses = { "CartGrain" } };
    }

    [Fact]
    public void Every_former_name_stays_valid_after_moves_and_every_former_place_has_a_fence()
    {
        var catalog = Start(CatalogContent.Empty, Claim("storage/p", "default"));

        catalog = Apply(catalog, [CatalogRules.Move(CatalogRules.Move(catalog.Find("storage/p")!, "a"), "b")]);

        Assert.All(["default", "a", "b"], named =>
        {
            Assert.True(Compare(catalog, Claim("storage/p", named)) is { Conflicts: [], Writes: [] });
            Assert.Equal("b", catalog.Route("storage/p", named));
        });
        Assert.Equal(["a", "default"], CatalogRules.Fences(catalog).Select(place => place.Key).Order());
    }

    [Fact]
    public void Silos_that_agree_with_the_catalog_use_one_place_that_has_no_fence()
    {
        var place = Gen.Int[0, 2].Select(i => Groups[i].Name["group/".Length..]);
        Gen.Select(Gen.Int[0, 2], place).List[1, 12].Sample(steps =>
        {
            var catalog = Start(CatalogContent.Empty, Claim("reminders", "default"));
            foreach (var (step, to) in steps)
            {
                var entry = catalog.Find("reminders")!;
                catalog = Apply(catalog, step switch
                {
                    0 => Compare(catalog, Claim("reminders", to)) is { Conflicts: [] } verdict ? verdict.Writes : [],
                    1 => [CatalogRules.Set(entry, [to])],
                    _ => [CatalogRules.Move(entry, to)],
                });
                string[] names = ["default", "a", "b"];
                var used = names.Where(named => Compare(catalog, Claim("reminders", named)).Conflicts.Count == 0)
                    .Select(named => catalog.Route("reminders", named)).Distinct();
                Assert.Empty(CatalogRules.Fences(catalog)[Assert.Single(used)]);
            }
        });
    }

    [Fact]
    public void Two_releases_with_other_types_do_not_rewrite_an_entry_in_turn()
    {
        CatalogEntry[] releases = [.. "AB".Select(type => new CatalogEntry(Claim("grain/a/b", "states/a")) { StateTypes = { $"{type}" } })];
        var catalog = releases.Aggregate(CatalogContent.Empty, (known, claim) => Start(known, claim));

        Assert.Equal(["A", "B"], catalog.Find("grain/a/b")!.StateTypes);
        Assert.All(releases, claim => Assert.Empty(Compare(catalog, claim).Writes));
    }

    [Theory]
    [InlineData("q7w3e9r1t5y2p8a4s6d0f3g7h", "z1x2c3v4b5n6m7k8j9h0g1f2d", true, true, true)]
    [InlineData("q7w3e9r1t5y2p8a4s6d0f3g7h", "z1x2c3v4b5n6m7k8j9h0g1f2d", false, true, false)]
    [InlineData("q7w3e9r1t5y2p8a4s6d0f3g7h", "z1x2c3v4b5n6m7k8j9h0g1f2d", true, false, false)]
    [InlineData("shop", "z1x2c3v4b5n6m7k8j9h0g1f2d", true, true, false)]
    [InlineData("customerorderserviceseast", "customerorderserviceswest", true, true, false)]
    public void Only_the_next_run_of_an_Aspire_application_replaces_the_service_by_itself(
        string before, string after, bool hasReplicas, bool isStarting, bool isReplaced)
    {
        var catalog = Start(CatalogContent.Empty, Claim("service", before));

        var verdict = CatalogRules.Compare(catalog, new([Claim("service", after)]) { HasReplicas = hasReplicas, IsStarting = isStarting });

        Assert.Equal(isReplaced ? 0 : 1, verdict.Conflicts.Count);
        Assert.Equal(isReplaced ? [after] : [], verdict.Writes.SelectMany(entry => entry.Places));
    }

    [Fact]
    public void The_printed_command_survives_a_shell() => Assert.Contains(
        "catalog set 'grain/map`1/it'\\''s' states/a ",
        new CatalogConflict(Claim("grain/map`1/it's", "states/a"), ["states/b"], 1).ToString(),
        StringComparison.Ordinal);

    private static CatalogEntry Claim(string name, params string[] places) => new() { Name = name, Places = { places } };

    private static CatalogVerdict Compare(CatalogContent catalog, params CatalogEntry[] claims) =>
        CatalogRules.Compare(catalog, new([.. Groups, .. claims]));

    private static CatalogContent Start(CatalogContent catalog, params CatalogEntry[] claims)
    {
        var verdict = Compare(catalog, claims);
        Assert.Empty(verdict.Conflicts);
        return Apply(catalog, verdict.Writes);
    }

    private static CatalogContent Apply(CatalogContent catalog, IEnumerable<CatalogEntry> writes) =>
        new(catalog.Version + 1, writes.Concat(catalog.Entries).DistinctBy(entry => entry.Name));
}
