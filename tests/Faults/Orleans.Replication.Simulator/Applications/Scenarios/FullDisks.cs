using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Other files take all space of one silo's disk.</summary>
internal static class FullDisks
{
    [Scenario]
    public static async Task A_silo_with_a_full_disk_gives_up_its_grains(Simulation sim)
    {
        var world = await StartAsync(sim, silos: 3);
        var full = world.Deployment.Silos[2];
        var rows = Enumerable.Range(0, 12).Select(i => new Row(world.Deployment, world.Findings, Kind.Named("stored"), $"{i}")).ToList();
        await Task.WhenAll(rows.Select(row => row.AddAsync()));
        await FillAsync(sim, full);
        await Task.WhenAll(rows.Select(row => row.AddAsync()));
        await sim.Delay(Seconds(21));
        foreach (var silo in world.Deployment.Silos)
            sim.Require(await silo.FindAlarmAsync("live") is not null == (silo == full), $"The liveness of {silo} is wrong.");

        // An orchestrator does this.
        await full.StopAsync();
        await sim.Delay(Seconds(10));
        foreach (var row in rows)
            sim.Require(await row.AddAsync(), $"{row} cannot write: {row.LastError}");
        full.Machine.Disk.Fault = DiskFault.None;
        await full.StartAsync();
        await world.Deployment.WaitForAsync(world.Deployment.Silos, "live", "ready");
        await Task.WhenAll(rows.Select(row => row.CheckAsync()));
    }

    [Scenario]
    public static async Task A_silo_with_a_full_disk_stays_live_if_no_other_could_serve(Simulation sim)
    {
        var silo = (await StartAsync(sim, silos: 1)).Deployment.Silos[0];
        await FillAsync(sim, silo);
        await sim.Delay(Seconds(30));
        sim.Require(await silo.FindAlarmAsync("live") is null, "The only silo would be restarted.");
    }

    [Scenario]
    public static async Task Silos_with_full_disks_stay_live_until_a_majority_works(Simulation sim)
    {
        var silos = (await StartAsync(sim, silos: 3)).Deployment.Silos;
        await FillAsync(sim, silos[0]);
        await FillAsync(sim, silos[1]);
        silos[2].Machine.Disk.Fault = DiskFault.Full;
        await sim.Delay(Seconds(25));
        foreach (var silo in silos)
            sim.Require(await silo.FindAlarmAsync("live") is null, $"{silo} would be restarted, but no other silo can serve.");

        silos[1].Machine.Disk.Fault = silos[2].Machine.Disk.Fault = DiskFault.None;
        await silos[0].Deployment.WaitForAsync(silos.Skip(1), "ready");
        sim.Require(await silos[0].FindAlarmAsync("live") is not null, "The only silo with a full disk keeps its grains.");
    }

    [Scenario]
    public static async Task A_leader_with_room_does_not_fill_the_reserves_of_its_followers(Simulation sim)
    {
        var world = new ApplicationWorld(sim, Settings.Default(sim), []);
        await world.StartAsync();
        var silos = world.Deployment.Silos;
        var stored = new GrainState<Visit>(new() { Number = 1 });
        await UseAsync(storage => storage.WriteStateAsync("s", GrainId.Create("other", "stored"), stored));

        // The reserve is 1 GiB. Each clear of a state that was never written adds a record.
        foreach (var (megabytes, isAllowed) in new[] { (900L, true), (600, true), (420, false), (420, false) })
        {
            silos[1].Machine.Disk.FreeBytes = silos[2].Machine.Disk.FreeBytes = megabytes << 20;
            await sim.Delay(Seconds(30));
            var clear = await Task.WhenAny(UseAsync(
                storage => storage.ClearStateAsync("s", GrainId.Create("other", $"{sim.Now}"), new GrainState<Visit>())));
            var isRefused = clear.Exception?.Message.Contains("nearly full. Nothing was written", StringComparison.Ordinal) == true;
            sim.Require(
                isAllowed ? clear.IsCompletedSuccessfully : isRefused,
                $"With {megabytes} MiB free: {clear.Status} {clear.Exception}");
        }

        await UseAsync(storage => storage.ClearStateAsync("s", GrainId.Create("other", "stored"), stored));

        Task UseAsync(Func<Storage.IGrainStorage, Task> use) => silos[0].CallAsync(async services =>
        {
            await use(services.GetRequiredService<Storage.IGrainStorage>());
            return true;
        });
    }

    [Scenario]
    public static async Task Beside_a_nearly_full_disk_no_needed_silo_can_go(Simulation sim)
    {
        var world = new ApplicationWorld(sim, Settings.Default(sim), [Kind.Named("stored"), Kind.Named("replicated")]);
        await world.StartAsync();
        var (silos, low, other) = (world.Deployment.Silos, world.Deployment.Silos[1], world.Deployment.Silos[2]);
        await SetFaultAsync(DiskFault.NearlyFull, low);
        foreach (var command in (string[])["can-stop", "can-stop --destroy", "members demote", "members remove"])
        {
            var reply = await world.Terminal.RunAsync($"{command} {other.PeerId}");
            sim.Require(!reply.IsDone && reply.Says("nearly full"), $"{command}: {reply}");
        }

        // When writes are refused anyway, a restart may be the remedy.
        await SetFaultAsync(DiskFault.NearlyFull, other);
        await world.Terminal.RequireAsync($"can-stop {silos[0].PeerId}");
        await SetFaultAsync(DiskFault.None, other);

        await world.Terminal.RequireAsync($"can-stop {low.PeerId}");
        await low.StopAsync();
        await world.Users.CheckAsync(wakesAll: true);

        Task SetFaultAsync(DiskFault fault, Node silo)
        {
            silo.Machine.Disk.Fault = fault;
            return sim.Delay(Seconds(10));
        }
    }

    [Scenario]
    public static async Task Beside_a_nearly_full_disk_a_voter_with_a_successor_can_go(Simulation sim)
    {
        var world = new ApplicationWorld(sim, Settings.Default(sim) with { Silos = 4 }, [Kind.Named("stored")]);
        await world.StartAsync();
        var members = await world.Deployment.CallAsync(services =>
            Task.FromResult(services.GetRequiredService<IReplicationHost>().GetGroup("default").GetStatus().Members));
        var voters = world.Deployment.Silos
            .Where(silo => members.Any(member => member.Id == silo.PeerId && member.Role == RaftMemberRole.Voter)).ToList();
        voters[0].Machine.Disk.Fault = DiskFault.NearlyFull;
        await sim.Delay(Seconds(10));

        await world.Terminal.RequireAsync($"members remove {voters[1].PeerId}");
        await voters[1].StopAsync();

        await world.Users.CheckAsync(wakesAll: true);
    }

    [Scenario]
    public static async Task Reads_see_the_writes_of_their_silo_or_fail_after_a_full_disk(Simulation sim)
    {
        var world = await StartAsync(sim, silos: 3);
        var full = world.Deployment.Silos[2];
        var written = await FillAsync(sim, full);

        // The new replica cannot learn what was committed.
        foreach (var link in sim.Network.Links.Where(link => link.To == full.Machine && link.From != link.To))
            link.Fault = LinkFault.Cut;
        full.Machine.Disk.Fault = DiskFault.None;
        for (var end = sim.Now + Seconds(9); sim.Now < end; await sim.Delay(Ms(100)))
            await TryReadAsync(state => Task.FromResult(state.Value));
        var stale = TryReadAsync(state => state.ReadAsync(ReadConsistency.Stale).AsTask());
        world.Heal();
        await stale;
        await world.Deployment.WaitForAsync(world.Deployment.Silos, "live", "ready");
        await sim.Delay(Seconds(2));
        sim.Require(await TryReadAsync(state => Task.FromResult(state.Value)), "The silo does not read again.");

        async Task<bool> TryReadAsync(Func<IReplicatedState<Numbers>, Task<Numbers>> read)
        {
            try
            {
                var seen = (await full.CallAsync(services => read(StateOf(services)))).All.FirstOrDefault();
                sim.Require(seen >= written, $"A read has returned write {seen}, after {written} was acknowledged.");
                return true;
            }
            catch (ReplicationUnavailableException)
            {
                return false;
            }
        }
    }

    [Scenario]
    public static async Task A_silo_is_not_ready_before_it_has_the_snapshot_that_it_has_missed(Simulation sim)
    {
        var world = await StartAsync(sim, silos: 3);
        var (others, full) = (world.Deployment.Silos.Take(2).ToList(), world.Deployment.Silos[2]);
        await FillAsync(sim, full);
        for (var i = 0; i < 4; i++)
        {
            var numbers = new Numbers { All = [.. Enumerable.Range(0, 100_000).Select(_ => sim.Dice.Next())] };
            await others[0].CallAsync(services => StateOf(services).WriteAsync(numbers).AsTask());
        }

        var snapshot = 0L;
        foreach (var silo in others)
            snapshot = await silo.CallAsync(services => GroupOf(services).TakeSnapshotAsync());
        foreach (var link in sim.Network.Links.Where(link => link.To == full.Machine && link.From != link.To))
            link.Megabits = 0.5;
        full.Machine.Disk.Fault = DiskFault.None;

        // The first heartbeat can arrive a moment before the start of the snapshot.
        var early = 0;
        for (var end = sim.Now + Seconds(60); await IsBehindAsync(); await sim.Delay(Seconds(1)))
        {
            sim.Require(sim.Now < end, "The silo does not catch up.");
            sim.Require(await full.FindAlarmAsync("ready") is not null || ++early < 2, "A silo that cannot read is ready.");
        }

        await world.Deployment.WaitForAsync(world.Deployment.Silos, "ready");

        Task<bool> IsBehindAsync() => full.CallAsync(services => Task.FromResult(GroupOf(services).GetStatus().AppliedIndex < snapshot));

        static Raft.RaftGroup GroupOf(IServiceProvider services) => services.GetRequiredService<IReplicationHost>().GetGroup("default");
    }

    private static async Task<ApplicationWorld> StartAsync(Simulation sim, int silos)
    {
        // Without a reserve, the disk is full with no warning.
        var settings = Settings.Default(sim) with
        {
            Silos = silos,
            More = silo => silo.Configure<RaftReplicationOptions>(options => options.MinFreeDiskBytes = 0),
        };
        var world = new ApplicationWorld(sim, settings, []);
        await world.StartAsync();
        return world;
    }

    private static IReplicatedState<Numbers> StateOf(IServiceProvider services) =>
        services.GetRequiredService<IReplicationGroup>().GetState(new StateReference<Numbers>(GrainId.Create("filler", "1"), "numbers"));

    /// <summary>Writes through a silo until its log needs space that the disk does not have.</summary>
    /// <returns>The number of the last acknowledged write.</returns>
    private static async Task<int> FillAsync(Simulation sim, Node silo)
    {
        for (var written = 0; ; written++)
        {
            if (written == 2)
                silo.Machine.Disk.Fault = DiskFault.Full;
            var numbers = new Numbers { All = [written + 1, .. Enumerable.Range(0, 20_000).Select(_ => sim.Dice.Next())] };
            var write = await Task.WhenAny(silo.CallAsync(services => StateOf(services).WriteAsync(numbers).AsTask()));
            if (write.Exception is null)
                continue;
            var alarm = await silo.FindAlarmAsync("ready");
            sim.Require(alarm?.Contains("out of service", StringComparison.Ordinal) == true, $"{write.Exception.Message} {alarm}");
            return written;
        }
    }
}
