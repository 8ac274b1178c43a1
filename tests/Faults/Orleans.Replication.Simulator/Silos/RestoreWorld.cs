using Orleans.Replication.Raft.Backups;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Simulator.Silos;

/// <summary>
/// A cluster is lost, and new silos found it again from a backup. The <see cref="History"/> goes back to the backup, so it
/// finds each group that serves empty, or with other data.
/// </summary>
internal sealed class RestoreWorld
{
    private const string Versions = "SAFETY 21: versions never go back";

    private readonly Simulation _sim;
    private readonly SiloCluster _cluster;
    private List<Silo> _silos;
    private ClusterBackupInfo? _newest;

    private RestoreWorld(Simulation sim, SiloLayout layout, int first = 3)
    {
        (_sim, _cluster) = (sim, new SiloCluster(sim, layout));
        _silos = [.. _cluster.Silos.Take(first)];
        sim.Description = $"restore: {layout}";
    }

    /// <summary>Has no seeds of its own: the world of silos gives it some.</summary>
    [World("restore", share: 1)]
    public static Task RunAsync(Simulation sim) => sim.Chance(0.7)
        ? A_restore_on_another_number_of_silos_is_interrupted_at_any_step(sim)
        : sim.Pick<Func<Simulation, Task>>(
            A_restore_waits_until_all_silos_have_the_same_backup,
            A_restore_is_refused_until_the_original_is_stopped,
            A_silo_that_loses_its_disk_after_a_restore_gets_the_current_data,
            A_silo_of_a_restore_that_is_lost_for_good_leaves_its_share_to_the_others,
            A_learner_recovers_the_cluster_after_all_voters_have_lost_their_disks,
            A_founder_recovers_the_cluster_after_two_lost_disks,
            A_founder_joins_the_learner_that_has_recovered_the_cluster)(sim);

    [Scenario]
    public static async Task A_restore_on_another_number_of_silos_is_interrupted_at_any_step(Simulation sim)
    {
        var voters = sim.Pick(3, 3, 1);
        var layout = new SiloLayout { Silos = 5, Voters = voters, Shards = sim.Pick(1, 3), Replicas = sim.Pick(1, 3) };
        var world = new RestoreWorld(sim, layout with { HasFurtherGroup = sim.Chance(0.5) });
        var backup = await world.StartAndBackUpAsync();
        for (var round = sim.Pick(1, 2); round > 0; round--)
        {
            await world._cluster.RequireServedAsync(world._silos);
            var highest = world.LoseAll(sim.Dice.Next(voters, 6), backup);
            await world.StartWithInterruptionsAsync();
            await world._cluster.RequireSettledAsync(world._silos);
            foreach (var history in world._cluster.Histories.Values.Where(history => history.FirstNewVersion <= highest[history.Group]))
                sim.Fail(Versions, $"{history.Group} has issued version {history.FirstNewVersion} after {highest[history.Group]}.");
            sim.Require(world._silos.TrueForAll(silo => silo.Identities.Alarms.Count == 0), "A silo has an alarm.");
        }
    }

    private static async Task A_restore_waits_until_all_silos_have_the_same_backup(Simulation sim)
    {
        var world = new RestoreWorld(sim, new() { Silos = 4, Shards = 1 });
        var older = await world.StartAndBackUpAsync();
        var backup = await world.BackUpAsync("newer");
        world.LoseAll(4, backup);
        var odd = sim.Pick(world._silos);
        odd.RestoreFrom = null;
        world._cluster.Start(world._silos);
        foreach (var next in (string[])[older, backup])
        {
            sim.Require(!await sim.UntilAsync(Seconds(20), () => world._cluster.LeaderOf("default") is not null), "A cluster was founded.");
            odd.RestoreFrom = next;
            world._cluster.Start([odd]);
        }

        await world._cluster.RequireSettledAsync(world._silos);
    }

    private static async Task A_restore_is_refused_until_the_original_is_stopped(Simulation sim)
    {
        var world = new RestoreWorld(sim, new() { Silos = 4, Shards = 1 });
        var (backup, early) = (await world.StartAndBackUpAsync(), world._cluster.Silos[3]);
        early.RestoreFrom = backup;
        await early.StartAsync();
        sim.Require(early.Machine.Process is null, "The silo was not refused.");

        // The refused silo keeps its folder.
        world.LoseAll(4, backup);
        world._cluster.Start(world._silos);
        await world._cluster.RequireSettledAsync(world._silos);
    }

    /// <summary>The setting stays, and its file may be gone.</summary>
    private static async Task A_silo_that_loses_its_disk_after_a_restore_gets_the_current_data(Simulation sim)
    {
        var world = new RestoreWorld(sim, new() { Silos = 3, Shards = 1, HasFurtherGroup = true });
        var backup = await world.StartAndBackUpAsync();
        world.LoseAll(3, backup);
        world._cluster.Start(world._silos);
        await world._cluster.RequireSettledAsync(world._silos);
        foreach (var keepsKey in (bool[])[true, false])
        {
            var lost = sim.Pick(world._silos);
            lost.Wipe(keepsKey);
            world._cluster.Start([lost]);
            await world._cluster.RequireSettledAsync(world._silos);
            File.Delete(backup);
        }
    }

    private static async Task A_silo_of_a_restore_that_is_lost_for_good_leaves_its_share_to_the_others(Simulation sim)
    {
        var world = new RestoreWorld(sim, new() { Silos = 4, Shards = 4, Replicas = 1 });
        world.LoseAll(4, await world.StartAndBackUpAsync());
        world._cluster.Start(world._silos);
        var last = world._silos.MaxBy(silo => silo.PeerId, StringComparer.Ordinal)!;
        while (!File.Exists(Path.Combine(last.Machine.Folder, "restore-plan")))
            await sim.Delay(Ms(0.5));
        last.Retire();
        last.IsListed = false;
        world._silos.Remove(last);
        await sim.Delay(Seconds(60));
        await world._cluster.RequireSettledAsync(world._silos);
    }

    private static Task A_learner_recovers_the_cluster_after_all_voters_have_lost_their_disks(Simulation sim) =>
        RecoverAsync(sim, (_, learners) => learners);

    [Scenario]
    public static Task A_founder_recovers_the_cluster_after_two_lost_disks(Simulation sim) =>
        RecoverAsync(sim, (voter, learners) => [voter, .. learners]);

    [Scenario]
    public static Task A_founder_joins_the_learner_that_has_recovered_the_cluster(Simulation sim) =>
        RecoverAsync(sim, (voter, learners) => [.. learners, voter]);

    /// <summary>Recovers on the first of the survivors, which are chosen from one voter and the learners.</summary>
    private static async Task RecoverAsync(Simulation sim, Func<Silo, List<Silo>, List<Silo>> choose)
    {
        var world = new RestoreWorld(sim, new() { Silos = 5, HasFurtherGroup = true }, first: 5);
        var (cluster, silos) = (world._cluster, world._silos);
        await world.StartAndBackUpAsync();
        await sim.Delay(Seconds(5));
        var learners = silos.FindAll(silo => silo.Find("default")!.Role == RaftRole.Learner);
        var survivors = choose(silos.Except(learners).First(), learners);
        var highest = cluster.Histories.Values.ToDictionary(history => history.Group, history => history.HighestVersion);
        silos.ForEach(silo => silo.Machine.Kill());
        foreach (var group in cluster.Histories.Keys)
        {
            cluster.GoBack(group, long.MaxValue);
            RaftGroupFolder.Recover(survivors[0].Machine.Folder, group, acceptDataLoss: true);
            foreach (var other in survivors.Skip(1))
                Directory.Delete(GroupFolder.PathOf(other.Machine.Folder, group), recursive: true);
        }

        silos.Except(survivors).ToList().ForEach(silo => silo.Wipe());
        cluster.Start(silos);
        await cluster.RequireSettledAsync(silos);
        sim.Require(cluster.Histories.Values.All(history => history.FirstNewVersion > highest[history.Group] + 1_000_000), "No margin.");
    }

    private async Task<string> StartAndBackUpAsync()
    {
        _silos.ForEach(silo => silo.IsListed = true);
        _cluster.Start(_silos);
        await _cluster.RequireSettledAsync(_silos);
        return await BackUpAsync("backup");
    }

    private async Task<string> BackUpAsync(string name)
    {
        for (; ; await _sim.Delay(Seconds(1)))
        {
            using var content = new MemoryStream();
            if ((_newest = await _sim.Pick(_silos).TryBackUpAsync(content, CancellationToken.None)) is null)
                continue;
            using var file = File.Create(_sim.PathOf(name));
            content.WriteTo(file);
            return file.Name;
        }
    }

    /// <summary>Replaces all silos by new ones with a backup. Starts nothing.</summary>
    /// <returns>The highest version that each group has issued.</returns>
    private Dictionary<string, long> LoseAll(int silos, string backup)
    {
        _sim.Note($"operator: restores on {silos} silos");
        _sim.Count("restores");
        _silos.ForEach(silo => silo.Machine.Kill());
        foreach (var group in _newest!.Groups)
            _cluster.GoBack(group.Name, group.Commands);
        _silos.ForEach(silo => silo.Wipe());
        _silos = [.. _cluster.Silos.Take(silos)];
        foreach (var silo in _cluster.Silos)
            (silo.IsListed, silo.RestoreFrom) = (_silos.Contains(silo), backup);
        return _cluster.Histories.Values.ToDictionary(history => history.Group, history => history.HighestVersion);
    }

    /// <summary>A restore has about 20 flushes for each replica. Each of them may be the last one of its process.</summary>
    private async Task StartWithInterruptionsAsync()
    {
        var (faults, isOver) = (new Faults(_sim, _silos), false);
        for (var kills = _sim.Pick(1, 3, 6); kills > 0; kills--)
            faults.AtFlush(_sim.Dice.Next(1, 25 * _silos.Count * _cluster.Histories.Count), Interrupt);
        _cluster.Start(_silos);
        for (var events = _sim.Pick(0, 2, 5); events > 0; events--)
        {
            await _sim.Delay(Seconds(_sim.Between(0.05, 3)));
            _sim.Pick<Action<IHost>>(faults.Inject, faults.TakeOut, faults.HealOne)(_sim.Pick(_silos));
        }

        for (var end = _sim.Now + Seconds(15); _sim.Now < end; await _sim.Delay(Ms(300)))
        {
            if (_sim.Pick(_silos).Client(_sim.Pick([.. _cluster.Histories.Keys])) is { } client)
                _sim.Spawn(_sim.Pick<Func<Task>>(() => client.WriteAsync(), () => client.ReadAsync()));
        }

        isOver = true;
        faults.Heal(_silos);

        void Interrupt(IHost host)
        {
            if (isOver)
                return;
            _sim.Count("interrupted restores");
            host.Machine.LosePower();
            _sim.Spawn(host.StartAsync);
        }
    }
}
