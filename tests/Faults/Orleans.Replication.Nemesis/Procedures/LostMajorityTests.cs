using Orleans.Replication.Docs.Tests;
using Orleans.Replication.Nemesis.Processes;
using Orleans.Replication.Nemesis.Shards;
using Orleans.Replication.Nemesis.Workloads;

namespace Orleans.Replication.Nemesis.Procedures;

/// <summary>An operator recovers from lost disks. The survivors had caught up, so no write may be lost.</summary>
[Trait("Takes", "longest")]
public sealed class LostMajorityTests : IAsyncDisposable
{
    private readonly ShardedSilos _cluster = new(count: 6) { HasGrains = true, GracePeriod = TimeSpan.FromHours(1) };
    private readonly UniqueWrites _writes = new("before");

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    private CurrentSilos Silos => _cluster.Silos;

    public ValueTask DisposeAsync() => _cluster.DisposeAsync();

    [Fact]
    [Trait(Procedure.Trait, "repair/lost-majority.md#one-survivor")]
    public async Task One_of_three_silos_continues_and_later_a_standby()
    {
        var manual = new Manual(_cluster);
        await _cluster.AddAsync(3, Cancelled);
        await WriteAndCompareAsync();
        await ContinueOnAsync(Silos[2]);

        _cluster.Settings["Standby"] = "true";
        await _cluster.AddAsync(1, Cancelled);
        _cluster.Settings.Remove("Standby");
        await Eventually.PollAsync(
            async token => (await Silos[3].Client.GetStatusAsync(token))?.Others.Sum(shard => shard.Records) is { } records
                && records == (await Silos[0].Client.GetStatusAsync(token))?.Others.Sum(shard => shard.Records),
            "the standby to have all records",
            Cancelled,
            ShardedSilos.Patience);
        await ContinueOnAsync(Silos[3]);
        manual.Finish();

        async Task ContinueOnAsync(KeyValueSilo survivor)
        {
            Silos.Except([survivor]).ToList().ForEach(_cluster.Lose);
            await _cluster.StopAsync(Cancelled);
            await manual.RunAsync("recover", ("DIR", survivor.Name));
            _cluster.Settings["ClusterSecret"] = $"the secret after the recovery on {survivor}";
            await _cluster.HealAsync(Cancelled);
            Assert.Empty(await _writes.FindLostAsync(Silos, Cancelled));
            _cluster.Settings["Discovery"] = $"127.0.0.1:{survivor.Address.Split('/')[^1]}";
            await _cluster.AddAsync(2, Cancelled);
            await WriteAndCompareAsync();
        }
    }

    [Fact]
    [Trait(Procedure.Trait, "repair/lost-majority.md#recover-the-group-default")]
    [Trait(Procedure.Trait, "repair/lost-majority.md#recover-the-shards")]
    public async Task Five_silos_lose_the_disks_of_two_voters()
    {
        var manual = new Manual(_cluster);
        await _cluster.AddAsync(3, Cancelled);
        await _cluster.AddAsync(2, Cancelled);
        await WriteAndCompareAsync();
        var orphans = await LoseTwoAsync(among: 3);

        await _cluster.StopAsync(Cancelled);
        var ends = new Dictionary<KeyValueSilo, (long Term, long Index)>();
        foreach (var silo in Silos)
        {
            var words = (await manual.RunAsync("log dump", ("DIR", silo.Name))).Split(' ', StringSplitOptions.RemoveEmptyEntries);
            ends[silo] = (long.Parse(words[2], provider: null), long.Parse(words[0], provider: null));
        }

        var chosen = ends.MaxBy(end => end.Value).Key;
        await manual.RunAsync("DIR --i-accept", ("DIR", chosen.Name));
        foreach (var silo in Silos.Except([chosen]))
            await manual.RunAsync("mv ", ("DIR/groups/default", $"{silo}/groups/default"), ("DIR/former-default", $"{silo}/former-default"));
        _cluster.Settings["ClusterSecret"] = "the secret after the recovery";
        await Task.WhenAll(Silos.Select(silo => silo.StartAsync()));
        await RecoverShardsAsync(manual, orphans);
        manual.Finish();
    }

    [Fact]
    [Trait(Procedure.Trait, "repair/lost-majority.md#recover-the-shards")]
    public async Task Five_voters_lose_two_disks_and_only_shards_need_a_recovery()
    {
        var manual = new Manual(_cluster);
        _cluster.Settings["Voters"] = "5";
        await _cluster.AddAsync(5, Cancelled);
        await WriteAndCompareAsync();
        var before = await _cluster.LookAsync(Cancelled);
        var ids = Silos.Zip(before).ToDictionary(silo => silo.First, silo => silo.Second!.PeerId);
        var orphans = await LoseTwoAsync(among: 5);
        await RecoverShardsAsync(manual, orphans, [.. ids.Keys.Except(Silos).Select(silo => ids[silo])]);
        manual.Finish();
    }

    /// <summary>Loses those two of the first silos that share the most shards.</summary>
    /// <returns>These shards, each with its survivor.</returns>
    private async Task<Dictionary<string, KeyValueSilo>> LoseTwoAsync(int among)
    {
        var shards = Silos.Zip(await _cluster.LookAsync(Cancelled))
            .ToDictionary(silo => silo.First, silo => silo.Second!.Others.Select(shard => shard.Name).ToList());
        var lost = (
            from one in Silos.Take(among)
            from other in Silos.Take(among).Except([one])
            select (One: one, Other: other, Shared: shards[one].Intersect(shards[other]).ToList())).MaxBy(pair => pair.Shared.Count);
        Assert.NotEmpty(lost.Shared);
        _cluster.Lose(lost.One);
        _cluster.Lose(lost.Other);
        return lost.Shared.ToDictionary(shard => shard, shard => Silos.Single(silo => shards[silo].Contains(shard)));
    }

    private async Task RecoverShardsAsync(Manual manual, Dictionary<string, KeyValueSilo> orphans, params string[] lostMembers)
    {
        await Eventually.PollAsync(
            async token => (await _cluster.LookAsync(token)).All(silo => silo?.Leader is not null)
                && (await manual.RunAsync("shards")).Split('\n').Where(line => line.Contains("without leader", StringComparison.Ordinal))
                    .Select(line => line.Split(' ').First(word => word.Contains('.', StringComparison.Ordinal))).ToHashSet().SetEquals(orphans.Keys),
            "the survivors to name the shards without a majority",
            Cancelled,
            ShardedSilos.Patience);
        await _cluster.StopAsync(Cancelled);
        foreach (var (shard, survivor) in orphans)
            await manual.RunAsync("--group", ("DIR", survivor.Name), ("SHARD", shard));
        await _cluster.HealAsync(Cancelled);
        await _cluster.AddAsync(2, Cancelled);
        foreach (var lost in lostMembers)
        {
            await Eventually.PollAsync(
                async token => (await _cluster.AskAsync(Silos[0], ["members", "remove", lost], token)).ExitCode == 0, "the removal", Cancelled);
        }

        await WriteAndCompareAsync();
    }

    private async Task WriteAndCompareAsync()
    {
        await _writes.UntilAsync(Silos, _writes.AcknowledgedCount + 100, () => { }, Cancelled);
        await _cluster.WaitUntilSettledAsync(Cancelled);
        Assert.Empty(await _writes.FindLostAsync(Silos, Cancelled));
    }
}
