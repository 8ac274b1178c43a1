using System.Text.Json;
using Orleans.Hosting;
using Orleans.Replication.Providers.StateRules.Indexes;
using Orleans.Replication.Testing.Silos;

namespace Orleans.Replication.Releases.Tests;

/// <summary>
/// Opens the data that <see cref="Offers"/> describes. As for <see cref="StoredDataTests"/>, a failure means that users
/// would lose data.
/// </summary>
[Trait("Takes", "medium")]
public sealed class StoredOffersTests
{
    public static TheoryData<string> Releases => [.. ReleasesSinceFormat6];

    public static MatrixTheoryData<string, int> Points => new(ReleasesSinceFormat6, Enumerable.Range(0, LastStep + 1));

    private static IEnumerable<string> ReleasesSinceFormat6 =>
        ReleaseData.Formats.Where(release => release.Value >= 6).Select(release => release.Key);

    private static int LastStep => Offers.Steps.Count - 1;

    [Theory]
    [MemberData(nameof(Releases))]
    public async Task Stored_defaults_in_json_replace_the_initial_values(string release)
    {
        using var stored = new ReleaseData(release);
        await using var silo = await StartAsync(stored[Offers.DataFolder]);
        var offers = Offers.After(LastStep);

        await AssertStatesAsync(silo, offers);

        // A query decodes the states without their grains.
        var page = await silo.Indexes.QueryStatesAsync(Offers.ByPrice, new());
        Assert.Equal(offers.Count, page.Hits.Count);
        Assert.All(page.Hits, hit => AssertOffer(offers[$"{hit.Grain.Key}"], hit.State));
    }

    [Theory]
    [MemberData(nameof(Releases))]
    public async Task Stored_index_keys_with_null_parts_and_decimals_are_found_and_replaced(string release)
    {
        using var stored = new ReleaseData(release);
        await using var silo = await StartAsync(stored[Offers.DataFolder]);
        var offers = Offers.After(LastStep);

        await AssertIndexesAsync(silo, offers);

        // Writes must remove the keys of the release, and the new keys must sort among those that stay.
        offers["blank"] = new() { Price = 9.49m, Region = null, Discount = 1, Rank = null };
        await silo.Offer("blank").Write(offers["blank"]);
        offers.Remove("tiny");
        await silo.Offer("tiny").Delete();
        await AssertIndexesAsync(silo, offers);
    }

    [Theory]
    [MemberData(nameof(Points))]
    public async Task Each_recovery_point_restores_the_states_and_indexes_of_its_time(string release, int step)
    {
        using var stored = new ReleaseData(release);
        var times = await File.ReadAllLinesAsync(stored[Offers.TimesFile]);
        var backup = stored["merged.backup"];

        var merged = await Tool.SucceedAsync("merge", stored[Offers.ChainFolder], backup, "--until", times[step], "--json");
        var files = JsonElement.Parse(merged).GetProperty("files").GetInt32();
        Assert.True(files > step, $"Step {step} needs only {files} files, so its points were not replayed.");
        await Tool.SucceedAsync("restore", backup, "--data", stored["restored"]);
        await using var silo = await StartAsync(stored["restored"]);

        await AssertStatesAsync(silo, Offers.After(step));
        await AssertIndexesAsync(silo, Offers.After(step));
    }

    private static Task<OffersSilo> StartAsync(string data) =>
        OffersSilo.StartAsync(data, FreePorts.Take(OffersSilo.PortCount), RemoveIndexJobs);

    /// <summary>These jobs build and repair indexes. They would replace stored keys that this build misreads.</summary>
    private static void RemoveIndexJobs(ISiloBuilder silo)
    {
        foreach (var job in (Type[])[typeof(IndexKeeper), typeof(IndexAudit)])
        {
            var registration = Assert.Single(silo.Services, service => service.ImplementationType == job);
            silo.Services.Remove(registration);
        }
    }

    private static async Task AssertStatesAsync(OffersSilo silo, Dictionary<string, Offer> offers)
    {
        foreach (var key in Offers.Keys)
            Assert.All(await silo.Offer(key).ReadBoth(), found => AssertOffer(offers.GetValueOrDefault(key), found));
    }

    private static void AssertOffer(Offer? expected, Offer? found)
    {
        if (expected is null)
        {
            Assert.Null(found);
            return;
        }

        // A record compares its list by reference.
        Assert.NotNull(found);
        Assert.Equal(expected.Tags, found.Tags);
        Assert.Equal(expected with { Tags = found.Tags }, found);
    }

    private static async Task AssertIndexesAsync(OffersSilo silo, Dictionary<string, Offer> offers)
    {
        // Null sorts last. The sorts are stable, so equal keys stay in the order of their grains.
        var all = offers.OrderBy(one => one.Key, StringComparer.Ordinal).ToList();
        var byPrice = all.OrderBy(one => one.Value.Price);
        var byRegion = all
            .OrderBy(one => one.Value.Region is null).ThenBy(one => one.Value.Region, StringComparer.Ordinal)
            .ThenBy(one => one.Value.Discount is null).ThenBy(one => one.Value.Discount);
        var byRank = all
            .OrderBy(one => one.Value.Rank is null).ThenBy(one => one.Value.Rank)
            .ThenBy(one => one.Value.Weight)
            .ThenBy(one => one.Value.Region is null).ThenBy(one => one.Value.Region, StringComparer.Ordinal);

        await AssertIndexAsync(silo, Offers.ByPrice, byPrice, one => one.Price);
        await AssertIndexAsync(silo, Offers.ByRegionAndDiscount, byRegion, one => (one.Region, one.Discount));
        await AssertIndexAsync(silo, Offers.ByRankWeightAndRegion, byRank, one => (one.Rank, one.Weight, one.Region));
    }

    /// <summary>The whole index shows how this build decodes keys. The searches show how it encodes them.</summary>
    private static async Task AssertIndexAsync<TKey>(
        OffersSilo silo, StateIndex<Offer, TKey> index, IEnumerable<KeyValuePair<string, Offer>> sorted,
        Func<Offer, TKey> keyOf)
        where TKey : notnull
    {
        var expected = sorted.Select(one => new IndexHit<TKey>(keyOf(one.Value), silo.Offer(one.Key).GetGrainId())).ToList();
        var page = await silo.Indexes.QueryAsync(index, new());
        Assert.Equal(expected, page.Hits);
        foreach (var same in expected.GroupBy(hit => hit.Key))
        {
            var found = await silo.Indexes.FindAsync(index, same.Key).ToListAsync();
            Assert.Equal(same.ToList(), found);
            var rest = await silo.Indexes.FindAsync(index, ItemRange.From(same.Key)).ToListAsync();
            Assert.Equal(expected.SkipWhile(hit => !hit.Key.Equals(same.Key)), rest);
        }
    }
}
