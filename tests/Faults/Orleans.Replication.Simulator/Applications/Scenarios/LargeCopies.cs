using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Storage;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>A silo catches up with a group that is many times as large as <c>SnapshotBytes</c>.</summary>
internal static class LargeCopies
{
    private static readonly TimeSpan Grace = Seconds(60);

    [Scenario]
    public static async Task The_log_is_kept_for_an_absent_silo_across_a_restart_and_cut_after_its_return(Simulation sim)
    {
        var silos = await StartAsync(sim, megabytes: 16);
        await sim.Delay(Grace + Seconds(10));
        await silos[2].StopAsync();
        await WriteAsync(silos[0], "missed", megabytes: 5);
        await Task.WhenAll(silos[0].StopAsync(), silos[1].StopAsync());
        await Task.WhenAll(silos[0].StartAsync(), silos[1].StartAsync());
        await silos[2].StartAsync();
        await silos[0].Deployment.WaitForAsync(silos, "ready");
        sim.Require(await ReadAsync(silos[2], group => group.Started!.Snapshots.OfferedIndex) == 0, "It has got a snapshot.");

        var kept = LogBytes();
        await sim.Delay(Grace + Seconds(20));
        sim.Require(LogBytes() < kept / 2, $"Of {kept} bytes of log, {LogBytes()} stay.");

        long LogBytes() => new DirectoryInfo(Path.Combine(silos[0].Machine.Folder, "log")).GetFiles().Sum(file => file.Length);
    }

    /// <summary>Parts of 256 KiB would take a round trip each: 128 and more.</summary>
    [Scenario]
    public static async Task A_snapshot_on_a_long_link_takes_few_round_trips(Simulation sim)
    {
        var silos = await StartAsync(sim, megabytes: 32);
        silos[2].Wipe(keepsKey: true);
        sim.Network.RoundTrip = Ms(80);
        var starting = silos[2].StartAsync();
        var folder = Path.Combine(silos[2].Machine.Folder, "groups", ReplicationGroups.Default, "snapshots");
        var began = await WaitForAsync("unfinished-*");
        var roundTrips = (await WaitForAsync("0*") - began) / sim.Network.RoundTrip;
        sim.Note($"{roundTrips:F0} round trips");
        sim.Require(roundTrips is > 10 and < 90, $"The copy has taken {roundTrips:F0} round trips.");
        await starting;

        async Task<TimeSpan> WaitForAsync(string pattern)
        {
            for (var end = sim.Now + Patience.Limit; !Directory.Exists(folder) || Directory.GetDirectories(folder, pattern) is [];)
            {
                sim.Require(sim.Now < end, "No snapshot arrives.");
                await sim.Delay(Ms(40));
            }

            return sim.Now;
        }
    }

    private static RaftGroup Group(IServiceProvider services) =>
        services.GetRequiredService<IReplicationHost>().GetGroup(ReplicationGroups.Default);

    private static Task<T> ReadAsync<T>(Node silo, Func<RaftGroup, T> read) =>
        silo.CallAsync(services => Task.FromResult(read(Group(services))));

    private static async Task WriteAsync(Node silo, string prefix, int megabytes)
    {
        for (var i = 0; i < 8 * megabytes; i++)
        {
            var (grain, noise) = (GrainId.Create("large", $"{prefix}{i}"), new byte[96 << 10]);
            new Random(i).NextBytes(noise);
            await silo.CallAsync(async services =>
            {
                await services.GetRequiredService<IGrainStorage>().WriteStateAsync("noise", grain, new GrainState<byte[]>(noise));
                return true;
            });
        }
    }

    private static async Task<IReadOnlyList<Node>> StartAsync(Simulation sim, int megabytes)
    {
        var settings = Settings.Default(sim) with
        {
            More = silo => silo.Configure<RaftReplicationOptions>(
                options => (options.SnapshotBytes, options.DeadVoterGracePeriod) = (1 << 20, Grace)),
        };
        var world = new ApplicationWorld(sim, settings, []);
        await world.StartAsync();
        await WriteAsync(world.Deployment.Silos[0], "first", megabytes);
        return world.Deployment.Silos;
    }
}
