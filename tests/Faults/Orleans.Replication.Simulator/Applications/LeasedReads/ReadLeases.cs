using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Replication.Groups;
using Orleans.Replication.Providers.States.Leased;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>What a state with a read lease costs, and what happens when its writer or its group fails.</summary>
internal sealed class ReadLeases
{
    private static readonly TimeSpan Lease = PermitGrain.Short;

    private readonly Simulation _sim;
    private readonly ApplicationWorld _world;
    private readonly PermitHistory _state;
    private bool _isRead;

    private ReadLeases(Simulation sim, Settings settings)
    {
        (_sim, _state) = (sim, new(sim, "a"));
        _world = new(sim, settings with { ReadLease = Lease, HasClient = true, StreamPlace = ReplicationGroups.Default }, []);
        _state.Changed += () => Nodes.ToList().ForEach(node => sim.Spawn(() => _state.ReadAsync(node)));
    }

    private IReadOnlyList<Node> Nodes => _world.Deployment.Nodes;

    private IReadOnlyList<Node> Silos => _world.Deployment.Silos;

    private Node Client => Nodes[^1];

    [Scenario]
    public static async Task An_operation_takes_one_lease_and_two_commands_also_beside_15_others(Simulation sim)
    {
        var it = await StartAsync(sim, Settings.Default(sim) with { HasWorker = true });
        await Task.WhenAll(it.Nodes.Select(it.SetAsync));
        foreach (var writers in (int[])[1, 16, 200])
        {
            await it.RequireLocalAsync(Seconds(2));
            var (began, before) = (sim.Now, await it.CountCommandsAsync());
            var written =
                await Task.WhenAll(Enumerable.Range(0, writers).Select(i => it.SetAsync(it.Nodes[i % it.Nodes.Count])));
            var (time, commands) = (sim.Now - began, await it.CountCommandsAsync() - before);

            // A clock may be 8 % off, and each of the five readers may keep the lease meanwhile.
            sim.Require(written.All(isDone => isDone) && time > 0.9 * Lease && time < (1.1 * Lease) + Ms(30),
                $"It has taken {time}.");
            sim.Require(
                commands >= 2 * writers && commands <= (2 * writers) + 5, $"{writers} writers need {commands} commands.");
        }
    }

    [Scenario]
    public static async Task A_change_that_fails_or_changes_nothing_does_not_wait(Simulation sim)
    {
        var it = await StartAsync(sim);
        var began = sim.Now;
        await it.Client.CallAsync(services => it._state.In(services).ApplyAsync(new SetPermit(0)).AsTask());
        await it.Client.CallAsync(services => it._state.In(services).ClearAsync().AsTask());
        var isWritten =
            await it._state.WriteAsync(it.Client, (services, n) => it._state.In(services).WriteAsync(new(n), 7).AsTask());
        sim.Require(!isWritten && sim.Now - began < Lease / 4, $"They have taken {sim.Now - began}.");
    }

    [Scenario]
    public static async Task A_killed_writer_delays_no_other_and_local_reads_return(Simulation sim)
    {
        var it = await StartAsync(sim);
        _ = it.SetAsync(it.Client);
        await sim.Delay(Lease / 2);
        it.Client.Machine.Kill();

        // Each of these announcements is younger than the time after which one counts as abandoned.
        for (var round = 0; round < 4; round++, await sim.Delay(Seconds(1)))
        {
            var began = sim.Now;
            sim.Require(
                await it.SetAsync(it.Silos[1]) && sim.Now - began < 1.2 * Lease, $"A write has taken {sim.Now - began}.");
        }

        await it.RequireLocalAsync(TimeSpan.Zero);
    }

    [Scenario]
    public static async Task A_writer_takes_its_announcement_back_after_a_cancellation_or_a_conflict(Simulation sim)
    {
        var it = await StartAsync(sim);
        var cancelled = it._state.WriteAsync(it.Client, async (services, number) =>
        {
            using var limit = new CancellationTokenSource(Lease / 2);
            return await it._state.In(services).ApplyAsync(new SetPermit(number), limit.Token);
        });
        var written = await Task.WhenAll(it.Silos.Select(silo =>
            it._state.WriteAsync(silo, (services, number) => it._state.In(services).WriteAsync(new(number), 0).AsTask())));
        sim.Require(!await cancelled && written.Count(isDone => isDone) == 1, "Exactly one write must succeed.");
        await sim.Delay(Ms(50));
        sim.Require(await LeasedWorld.FindLeasesAsync(it._world.Deployment) is [{ Open: [] }], "An announcement is left.");
    }

    [Scenario]
    public static async Task A_writer_whose_commits_take_seconds_gets_through(Simulation sim)
    {
        var it = await StartAsync(sim);
        var writer = it.Client.Machine.Process!;
        var writing = it.SetAsync(it.Client);
        for (var pauses = 0; !writing.IsCompleted; pauses++)
        {
            sim.Require(pauses < 4, "The readers remove each announcement too early.");
            await sim.Delay(Lease / 2);
            writer.Pause();
            await sim.Delay(Seconds(6));
            writer.Resume();
            await sim.Delay(Ms(50));
        }

        sim.Require(await writing, "The write has failed.");
    }

    [Scenario]
    public static async Task Without_a_majority_reads_fail_once_the_lease_has_ended(Simulation sim)
    {
        var it = await StartAsync(sim);
        it.Silos[1].Machine.Kill();
        it.Silos[2].Machine.Kill();
        sim.Require(await it._state.ReadAsync(it.Silos[0]) == true, "The copy does not serve.");
        await sim.Delay(Lease);
        var reads = await Task.WhenAll(it._state.ReadAsync(it.Silos[0]), it._state.ReadAsync(it.Client));
        sim.Require(reads is [null, null], "A read was answered.");
    }

    [Scenario]
    public static async Task A_state_that_nobody_reads_leaves_no_lease_and_no_copy(Simulation sim)
    {
        var it = await StartAsync(sim, Settings.Default(sim) with { Silos = 1 });
        foreach (var once in Enumerable.Range(0, 20).Select(key => new PermitHistory(sim, $"once-{key}")))
            await once.ReadAsync(it.Client);
        await sim.Delay(Seconds(60));
        sim.Require(await LeasedWorld.FindLeasesAsync(it._world.Deployment) is [_], "Only the state in use has a lease.");
        await it.RequireLocalAsync(TimeSpan.Zero);

        it._isRead = false;
        await sim.Delay(Seconds(35));
        sim.Require(await LeasedWorld.FindLeasesAsync(it._world.Deployment) is [], "The lease stays.");
        foreach (var node in it.Nodes)
            sim.Require(await node.CallAsync(
                services => Task.FromResult(services.GetRequiredService<LeasedStates>().Count)) == 0, "A copy stays.");
        var began = sim.Now;
        sim.Require(await it.SetAsync(it.Client) && sim.Now - began < Lease / 4, "A write still waits.");
    }

    [Scenario]
    public static async Task A_deletion_is_announced_on_nearly_full_disks(Simulation sim)
    {
        var it = await StartAsync(sim);
        await it.SetAsync(it.Client);
        foreach (var silo in it.Silos)
            silo.Machine.Disk.Fault = DiskFault.NearlyFull;
        await sim.Delay(Seconds(5));
        sim.Require(!await it.SetAsync(it.Client), "The disks still accept writes.");
        await it.RequireLocalAsync(TimeSpan.Zero);
        await it._state.ChangeAsync(deletes: true, async () =>
            await it.Client.CallAsync(services => it._state.In(services).ClearAsync().AsTask()));
        await it.RequireLocalAsync(Lease);

        // The readers cannot keep the lease now.
        await sim.Delay(Seconds(35));
        sim.Require(await it._state.ReadAsync(it.Client) == false, "A read must ask the leader, and succeed.");
    }

    [Scenario]
    public static async Task A_build_with_a_shorter_lease_ends_the_longer_one_without_a_stale_read(Simulation sim)
    {
        var it = new ReadLeases(sim, Settings.Default(sim));
        it._world.Deployment.Settings = it._world.Settings with { ReadLease = PermitGrain.Long };
        await it.BeginReadingAsync();
        await it.RequireLocalAsync(Seconds(5));
        await it._world.Deployment.RollOutAsync(it._world.Settings with { ReadLease = Lease });
        for (var end = sim.Now + Seconds(120); await LeasedWorld.FindLeasesAsync(it._world.Deployment) is [var stored]
            && stored.Length != Lease; await sim.Delay(Ms(50)))
        {
            sim.Require(sim.Now < end, "The longer lease stays.");
        }

        await it.SetAsync(it.Client);
        await it.RequireLocalAsync(Seconds(3));
        sim.Require(
            await LeasedWorld.FindLeasesAsync(it._world.Deployment) is [var last] && last.Length == Lease, "Another lease.");
    }

    private static async Task<ReadLeases> StartAsync(Simulation sim, Settings? settings = null)
    {
        var it = new ReadLeases(sim, settings ?? Settings.Default(sim));
        await it.BeginReadingAsync();
        await it.RequireLocalAsync(Seconds(5));
        return it;
    }

    private async Task BeginReadingAsync()
    {
        await _world.StartAsync();
        _sim.Network.RoundTrip = Ms(1);
        foreach (var machine in _sim.Machines)
            machine.Disk.FlushTime = Ms(1);
        _isRead = true;
        foreach (var node in Nodes)
        {
            _sim.Spawn(async () =>
            {
                for (; _isRead; await _sim.Delay(Lease / 5))
                    await _state.ReadAsync(node);
            });
        }
    }

    private Task<bool> SetAsync(Node node) =>
        _state.WriteAsync(node, (services, number) => _state.In(services).ApplyAsync(new SetPermit(number)).AsTask());

    private Task<long> CountCommandsAsync() => Silos[0].CallAsync(async services =>
    {
        var group = services.GetRequiredService<IReplicationHost>().GetGroup(ReplicationGroups.Default);
        await group.ReadBarrierAsync();
        return LocalGroupClient.AppliedVersionOf(group).Number;
    });

    private async Task RequireLocalAsync(TimeSpan after)
    {
        await _sim.Delay(after);
        foreach (var node in Nodes.Where(node => node.IsServing))
            _sim.Require(await _state.ReadAsync(node) == true, $"{node} does not read from its memory.");
    }
}
