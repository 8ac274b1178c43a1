using System.Globalization;

namespace Orleans.Replication.Simulator.Silos;

/// <summary>
/// Counts what the busiest silo sends and receives, in a cluster with 256 shards and the default timing. The seed is the number
/// of silos. Afterwards, the cluster must serve without one of its three zones.
/// </summary>
internal sealed class TrafficWorld(Simulation sim, SiloCluster cluster)
{
    private const int Writes = 200;

    /// <summary>Covers the longest interval of a regular request: the search for other clusters.</summary>
    private static readonly TimeSpan Window = Seconds(15);

    [World("traffic", share: 0)]
    public static Task RunAsync(Simulation sim)
    {
        sim.Require(sim.Seed is >= 3 and <= 64, "The seed is the number of silos: 3 to 64.");
        sim.MaxSteps *= 10;
        var layout = new SiloLayout { Silos = sim.Seed, MaxMembers = 64, Shards = 256, ClocksDrift = false, GracePeriod = Seconds(300) };
        return new TrafficWorld(sim, new(sim, layout)).RunAsync();
    }

    private async Task RunAsync()
    {
        foreach (var (i, silo) in cluster.Silos.Index())
            silo.Site = new($"{i % 3}", IsStandby: false);

        // The shards come when all silos have joined. Otherwise, most of the run would be spent on moving them.
        cluster.OmitsShards = true;
        await Task.WhenAll(cluster.Silos.Select(silo => silo.StartAsync()));
        sim.Require(
            await sim.UntilAsync(Seconds(120), () => cluster.Silos.All(silo => silo.Read(ReplicationGroups.Default, _ => true))),
            "A silo has not joined.");
        List<string> results = [$"{cluster.Silos.Count} silos have joined after {sim.Now.TotalSeconds:F0} s"];
        await sim.Delay(Seconds(5));
        cluster.OmitsShards = false;
        cluster.Start(cluster.Silos);
        sim.Require(await sim.UntilAsync(Seconds(60), IsEven, Seconds(2)), "The replicas have not spread.");
        await sim.Delay(2 * Window);
        results.Add($"an idle second: {await MeasureAsync(() => sim.Delay(Window), Window.TotalSeconds)}");
        foreach (var group in (string[])[ReplicationGroups.Default, $"{SiloCluster.Set}.0"])
            results.Add($"a write to {group}: {await MeasureAsync(() => WriteAsync(group), Writes)}");
        var lostAt = sim.Now;
        foreach (var silo in cluster.Silos.Where(silo => silo.Site.Zone == "0"))
            silo.Machine.LosePower();
        sim.Require(
            await sim.UntilAsync(Seconds(30), () => cluster.Histories.Keys.All(group => cluster.LeaderOf(group) is not null)),
            "A group has no leader without the zone.");
        results.Add($"leaders {(sim.Now - lostAt).TotalSeconds:F1} s after the loss of a zone");
        var served = await Task.WhenAll(cluster.Histories.Keys.Select(group => cluster.LeaderOf(group)!.Client(group)!.WriteAsync()));
        sim.Require(served.All(isWritten => isWritten), "A group does not serve without the zone.");
        sim.Description = string.Join("; ", results);
    }

    private bool IsEven()
    {
        var shards = cluster.Histories.Keys.Where(SiloCluster.IsShard).ToList();
        return cluster.Silos.GroupBy(silo => silo.Site.Zone, silo => shards.Count(shard => silo.Find(shard) is not null))
            .All(loads => loads.Sum() == shards.Count && loads.Max() - loads.Min() <= 1);
    }

    /// <summary>One write after the other, so that none shares a message.</summary>
    private async Task WriteAsync(string group)
    {
        var client = cluster.LeaderOf(group)!.Client(group)!;
        for (var i = 0; i < Writes; i++)
            sim.Require(await client.WriteAsync(100), "A write has failed.");
    }

    private async Task<string> MeasureAsync(Func<Task> act, double units)
    {
        var before = Read();
        await act();
        var (messages, bytes) = Read().Zip(before, (now, then) => (now.Messages - then.Messages, now.Bytes - then.Bytes)).Max();
        return string.Create(CultureInfo.InvariantCulture, $"{messages / units:F1} messages, {bytes / units:F0} bytes");

        List<(long Messages, long Bytes)> Read() =>
        [
            .. cluster.Silos.Select(silo => sim.Network.LinksOf(silo.Machine).ToList())
                .Select(links => (links.Sum(link => link.SentMessages), links.Sum(link => link.SentBytes))),
        ];
    }
}
