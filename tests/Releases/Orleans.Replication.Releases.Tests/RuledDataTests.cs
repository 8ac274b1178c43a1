using System.Text.Json;
using Orleans.Replication.Groups.ReadLeases;
using Orleans.Replication.Testing.Silos;

namespace Orleans.Replication.Releases.Tests;

/// <summary>
/// Opens the data that <see cref="Ruled"/> describes. As for <see cref="StoredDataTests"/>, a failure means that users
/// would lose data.
/// </summary>
[Trait("Takes", "long")]
public sealed class RuledDataTests
{
    public static TheoryData<string> Releases =>
        [.. ReleaseData.Formats.Where(release => release.Value >= 5).Select(release => release.Key)];

    [Theory]
    [MemberData(nameof(Releases))]
    public async Task Leases_notes_indexes_and_expiry_continue_after_a_kill(string release)
    {
        using var stored = new ReleaseData(release);
        await using var silos = await Silos.StartAsync(
            stored["ruled"], ReleaseData.Formats[release], FreePorts.Take(Silos.PortCount), Ruled.AddRules);
        var data = new Ruled(silos.Services);

        // The lease comes first, because it ends if nobody reads its state.
        await AssertLeaseAsync(silos, data);
        await AssertNotesAsync(data);
        await AssertIndexesAsync(data);
        await AssertExpiryAsync(data, JsonElement.Parse(await stored.AskAsync(silos, "expiry", "--json")));
    }

    private static async Task AssertLeaseAsync(Silos silos, Ruled data)
    {
        Assert.Equal(Ruled.Acknowledged, await data.Flag.Read());
        Assert.Equal(TimeSpan.FromSeconds(2), Lease().Length);
        Assert.Single(Lease().Open);
        await UnfinishedWorkTests.UntilAsync(
            async () => await data.Flag.Read() == Ruled.Acknowledged && Lease().Open.IsEmpty,
            "a reader to remove the announcement of the killed writer");

        var flags = silos.ServicesOfAll.Select(services => new Ruled(services).Flag).ToList();
        Assert.All(await Task.WhenAll(flags.Select(flag => flag.Read())), read => Assert.Equal(Ruled.Acknowledged, read));
        await data.Flag.Write("later");
        Assert.All(await Task.WhenAll(flags.Select(flag => flag.Read())), read => Assert.Equal("later", read));

        ReadLease Lease() => ReadLease.Decode(Assert.Single(data.RecordsOf(ReadLeaseTable.TableName)));
    }

    /// <summary>Both classes have three numbers. Only the noted names show that one of them would misread.</summary>
    private static async Task AssertNotesAsync(Ruled data)
    {
        Assert.Equal(new(Available: 5, Sold: 2, Reserved: 0), await data.Goods.ReadAs<GoodsWithAppended>());
        var refused = await Assert.ThrowsAnyAsync<ReplicationException>(data.Goods.ReadAs<GoodsWithInserted>);
        Assert.Contains("The member 'Sold", refused.ToString(), StringComparison.Ordinal);
    }

    private static async Task AssertIndexesAsync(Ruled data)
    {
        var customers = Ruled.Customers.ToDictionary();
        await CompareAsync();

        // A write must remove the keys that the release has stored.
        await data.Customer("ann").Write(customers["ann"] = new("Lima", 8, ["gold", "moved"]));
        await CompareAsync();

        async Task CompareAsync()
        {
            foreach (var (key, customer) in customers)
                Assert.All(await data.Customer(key).ReadBoth(), read => Assert.Equivalent(customer, read, strict: true));
            await CompareIndexAsync(Ruled.ByTag, one => one.Tags);
            await CompareIndexAsync(Ruled.ByCityAndPoints, one => [(one.City, one.Points)]);
            await CompareIndexAsync(Ruled.ByPoints, one => [one.Points]);
            await CompareIndexAsync(Ruled.ByPointsAndCity, one => [(one.Points, one.City)]);
        }

        async Task CompareIndexAsync<TKey>(StateIndex<Customer, TKey> index, Func<Customer, TKey[]> keysOf)
            where TKey : notnull
        {
            var expected = customers.SelectMany(one => keysOf(one.Value), (one, key) => (Key: key, Grain: one.Key)).ToList();
            var all = await data.Indexes.QueryAsync(index, new());
            Assert.Equal(expected.Order(), all.Hits.Select(hit => (hit.Key, $"{hit.Grain.Key}")).Order());
            foreach (var grains in expected.GroupBy(one => one.Key, one => one.Grain))
            {
                var found = await data.Indexes.FindAsync(index, grains.Key).ToListAsync();
                Assert.Equal(grains.Order(), found.Select(hit => $"{hit.Grain.Key}"));
            }
        }
    }

    private static async Task AssertExpiryAsync(Ruled data, JsonElement status)
    {
        // Only one draft is left. So a rule that had begun anew could not reach this count.
        var deleted = status.GetProperty("expiries").EnumerateArray().Sum(rule => rule.GetProperty("deleted").GetInt32());
        Assert.InRange(deleted, Ruled.Expired.Count, Ruled.Expired.Count + 1);

        await UnfinishedWorkTests.UntilAsync(async () => !await data.Draft(Ruled.Waiting).HasDraft(), "the draft to expire");
        foreach (var key in Ruled.Expired.Append(Ruled.Waiting))
            Assert.Equal((false, key), (await data.Draft(key).HasDraft(), await data.Draft(key).ReadCopy()));
    }
}

[GenerateSerializer, Alias("goods-with-appended")]
public sealed record GoodsWithAppended(int Available, int Sold, int Reserved);

[GenerateSerializer, Alias("goods-with-inserted")]
public sealed record GoodsWithInserted(int Available, int Reserved, int Sold);
