using Orleans.Replication.Cluster.Identity;
using Orleans.Replication.Raft.Backups;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Simulator.Silos;

/// <summary>
/// An operator makes a mistake with folders, clusters or removals, and random faults follow. Clients use every replica
/// that serves, so the <see cref="History"/> finds each lost write and each answer from other data.
/// </summary>
internal sealed class MistakesWorld
{
    private readonly Simulation _sim;
    private readonly SiloCluster _cluster;
    private readonly Faults _faults;

    /// <summary>The silos that the faults and the clients use.</summary>
    private readonly List<Silo> _silos;

    private MistakesWorld(Simulation sim, string mistake, SiloLayout layout, int first)
    {
        (_sim, _cluster) = (sim, new SiloCluster(sim, layout));
        _silos = [.. _cluster.Silos.Take(first)];
        _faults = new Faults(sim, _silos);
        sim.Description = $"{mistake}: {layout}";
    }

    private IEnumerable<string> DataGroups => _cluster.Histories.Keys.Skip(1);

    /// <summary>Has no seeds of its own: the world of silos gives it some.</summary>
    [World("mistakes", share: 1)]
    public static Task RunAsync(Simulation sim) => sim.Pick<Func<Simulation, Task>>(
        A_silo_with_the_groups_from_before_a_restore_serves_none_of_them,
        A_silo_with_the_groups_from_before_a_restore_serves_none_of_them,
        Silos_with_shards_are_removed_without_loss_or_stay,
        Silos_with_shards_are_removed_without_loss_or_stay,
        A_restored_copy_that_joins_the_cluster_replaces_no_group,
        An_older_copy_of_the_only_replica_serves_no_calls,
        Of_two_clusters_with_one_name_only_the_later_one_stops)(sim);

    /// <summary>The other silos are restored in their folders, or found a new cluster that has never known the former groups.</summary>
    [Scenario]
    public static async Task A_silo_with_the_groups_from_before_a_restore_serves_none_of_them(Simulation sim)
    {
        var world = new MistakesWorld(sim, "former groups", DrawLayout(sim), first: 4);
        var (cluster, silos) = (world._cluster, world._silos);
        await world.StartAsync();
        var backups = await world.BackUpAsync();
        await world.WriteEverywhereAsync();
        var missed = cluster.LeaderOf(sim.Pick([.. world.DataGroups]))!;

        // A restore in place needs a majority of 'default', and all first voters of the further group.
        var isNewCluster = sim.Chance(0.6)
            || (cluster.Layout.Voters == 1 ? missed == cluster.LeaderOf("default") : cluster.Layout.HasFurtherGroup);
        silos.ForEach(silo => silo.Machine.Kill());
        silos.Remove(missed);
        foreach (var (group, backup) in backups)
            cluster.GoBack(group, backup.Commands);
        if (isNewCluster)
        {
            cluster.GoBack("default", commands: 0);
            silos.ForEach(silo => silo.Wipe());
            Directory.Delete(GroupFolder.PathOf(missed.Machine.Folder, "default"), recursive: true);
            File.Delete(Path.Combine(missed.Machine.Folder, "founders"));
            missed.IsListed = false;
        }

        await world.RestoreAsync(backups, silos, cluster.Layout.Replicas, furtherVoters: isNewCluster ? cluster.Layout.Voters : 1);
        cluster.Start(silos);
        await cluster.RequireServedAsync(silos);
        await world.WriteEverywhereAsync();
        silos.Add(missed);
        cluster.Start([missed]);
        await world.DisturbAndHealAsync();
        await sim.Delay(Seconds(10));
        foreach (var silo in silos.Where(silo => silo != missed))
            await world.RestartAsync(silo);

        // A former shard is moved away by the silo, a further group by the operator.
        if (cluster.Layout.HasFurtherGroup)
        {
            await world.RequireAlarmAsync(missed, $"of '{SiloCluster.FurtherGroup}', but the cluster uses");
            missed.Machine.Kill();
            Directory.Delete(GroupFolder.PathOf(missed.Machine.Folder, SiloCluster.FurtherGroup), recursive: true);
            cluster.Start([missed]);
        }

        await (cluster.Layout.HasFurtherGroup ? cluster.RequireServedAsync(silos) : cluster.RequireSettledAsync(silos));
    }

    [Scenario]
    public static async Task A_restored_shard_that_waits_for_one_of_its_silos_raises_no_alarm(Simulation sim)
    {
        var world = new MistakesWorld(sim, "late start", new() { Shards = 1 }, first: 3);
        var (cluster, silos) = (world._cluster, world._silos);
        await world.StartAsync();
        var backups = await world.BackUpAsync();
        silos.ForEach(silo => silo.Machine.Kill());
        cluster.GoBack("s.0", backups["s.0"].Commands);
        await world.RestoreAsync(backups, silos, replicas: 3, furtherVoters: 1);
        cluster.Start(silos[..2]);
        sim.Require(!await sim.UntilAsync(Seconds(15), () => silos.Exists(silo => silo.Identities.Alarms.Count > 0)), "A false alarm.");
        cluster.Start(silos[2..]);
        await cluster.RequireSettledAsync(silos);
    }

    /// <summary>A backup of production is restored for a test, and the test silo has the settings of production.</summary>
    [Scenario]
    public static async Task A_restored_copy_that_joins_the_cluster_replaces_no_group(Simulation sim)
    {
        var world = new MistakesWorld(sim, "test copy", DrawLayout(sim), first: 3);
        var (cluster, copy) = (world._cluster, world._cluster.Silos[3]);
        await world.StartAsync();
        var backups = await world.BackUpAsync();
        await world.WriteEverywhereAsync();
        cluster.Ignore(await world.RestoreAsync(backups, [copy], replicas: 1, furtherVoters: 1));
        world._silos.Add(copy);
        cluster.Start([copy]);
        await world.DisturbAndHealAsync();

        // Also not while a silo with the real data is down for longer than the grace period.
        await world.RestartAsync(world._silos[sim.Dice.Next(3)], downtime: 2 * cluster.Layout.GracePeriod);
        await world.RequireAlarmAsync(copy, "but the cluster uses");
        await cluster.RequireServedAsync(world._silos);
    }

    [Scenario]
    public static async Task An_operator_adopts_the_shard_of_a_restored_silo_that_has_joined_late(Simulation sim)
    {
        var world = new MistakesWorld(sim, "adoption", new() { Silos = 4, Shards = 1 }, first: 3);
        var (cluster, late) = (world._cluster, world._cluster.Silos[3]);
        await world.StartAsync();
        var backups = await world.BackUpAsync();
        await world.WriteEverywhereAsync();
        world._silos.ForEach(silo => silo.Machine.Kill());
        cluster.GoBack("s.0", backups["s.0"].Commands);
        var incarnation = await world.RestoreAsync(backups, [late], replicas: 1, furtherVoters: 1);
        cluster.Start(cluster.Silos);
        await world.RequireAlarmAsync(late, $"incarnations adopt s.0 {incarnation}");
        await sim.Delay(Seconds(40));
        await world._silos[0].AdoptAsync(SiloCluster.Set, incarnation);

        // The former replicas are set aside, and their silos get the adopted shard.
        await cluster.RequireSettledAsync(cluster.Silos);
        sim.Require(await sim.UntilAsync(Seconds(10), () => cluster.Silos.All(silo => silo.Identities.Alarms.Count == 0)), "An alarm stays.");
    }

    /// <summary>The operator gives up each silo as soon as its removal is confirmed.</summary>
    [Scenario]
    public static async Task Silos_with_shards_are_removed_without_loss_or_stay(Simulation sim)
    {
        var world = new MistakesWorld(sim, "removals", DrawLayout(sim), first: 4);
        await world.StartAsync();
        var removals = Enumerable.Range(0, sim.Pick(1, 2, 3)).Select(_ => world.RemoveAsync()).ToList();
        await world.DisturbAndHealAsync();
        await Task.WhenAll(removals);
        await world._cluster.RequireServedAsync(world._silos);
        await world.RemoveAsync();
        await world._cluster.RequireServedAsync(world._silos);
    }

    /// <summary>Its supervisor restarts it. It cannot read the map of the shards, and must tell the operator why.</summary>
    [Scenario]
    public static async Task A_removed_silo_with_shards_names_the_removal_at_its_next_start(Simulation sim)
    {
        var world = new MistakesWorld(sim, "restart after a removal", new() { Silos = 4, Shards = 1 }, first: 4);
        await world.StartAsync();
        var removed = world._silos[3];
        sim.Require(await world._silos[0].RemoveAsync(removed), "The silo is not removed.");
        await sim.Delay(Seconds(2));
        removed.Machine.Kill();

        await removed.StartAsync();

        var namesRemoval = removed.Refusal?.Contains("was removed from the cluster", StringComparison.Ordinal) == true;
        sim.Require(namesRemoval, $"The error of the start is '{removed.Refusal}'.");
        await world._cluster.RequireServedAsync(world._silos[..3]);
    }

    /// <summary>The map no longer lists the silo, but the shard has two voters.</summary>
    [Scenario]
    public static async Task A_silo_that_fails_in_the_middle_of_a_move_is_not_removed(Simulation sim)
    {
        var world = new MistakesWorld(sim, "interrupted move", new() { Shards = 1, Replicas = 1 }, first: 3);
        await world.StartAsync();
        var silo = world._cluster.LeaderOf("s.0")!;
        var removing = world._silos.First(other => other != silo).RemoveAsync(silo);
        while (silo.Read("s.0", shard => shard.GetStatus().Members.Count(member => member.Role == RaftMemberRole.Voter)) < 2)
            await sim.Delay(Ms(10));
        silo.Machine.Kill();
        sim.Require(!await removing, "The shard has lost its majority for good.");
        world._cluster.Start([silo]);
        await world._cluster.RequireSettledAsync(world._silos);
    }

    /// <summary>The disk of a silo goes back to a snapshot. Meanwhile, the shard has got writes there, or has moved away.</summary>
    [Scenario]
    public static async Task An_older_copy_of_the_only_replica_serves_no_calls(Simulation sim)
    {
        var world = new MistakesWorld(sim, "older copy", new() { Shards = 1, Replicas = 1 }, first: 3);
        var (cluster, copy) = (world._cluster, sim.PathOf("copy"));
        await world.StartAsync();
        var silo = cluster.LeaderOf("s.0")!;
        silo.Machine.Kill();
        Copy(silo.Machine.Folder, copy);
        cluster.Start([silo]);
        await cluster.RequireSettledAsync(world._silos);
        if (sim.Chance(0.5))
        {
            sim.Require(await silo.SetLeavingAsync(silo, leaves: true), "The silo does not leave.");
            await cluster.RequireSettledAsync(world._silos, leaving: silo);
        }

        await sim.Delay(IdentityKeeper.ProgressInterval + Seconds(3));
        silo.Machine.Wipe();
        silo.Machine.HasOlderCopy = true;
        Directory.Move(copy, silo.Machine.Folder);
        cluster.Start([silo]);
        await world.CallAsync(Seconds(20));
        await world.RequireAlarmAsync(silo, "is an older copy");
        sim.Require(silo.Client("s.0") is null, "The older copy serves.");
    }

    [Scenario]
    public static async Task Of_two_clusters_with_one_name_only_the_later_one_stops(Simulation sim)
    {
        var voters = sim.Pick(1, 3);
        var world = new MistakesWorld(sim, "two clusters", new() { Silos = 2 * voters, Voters = voters }, first: voters);
        var (cluster, older, later) = (world._cluster, world._silos, world._cluster.Silos.Skip(voters).ToList());
        await world.StartAsync();
        older.ForEach(silo => silo.IsListed = false);
        older.ForEach(silo => silo.Machine.Kill());
        await sim.Delay(Seconds(5));

        // The later cluster may believe that it was founded a day before.
        var error = Seconds(sim.Pick(0, -86_400, 86_400));
        later.ForEach(silo => silo.Machine.Clock.WallError = error);
        cluster.IgnoreGroupsOf(later);
        cluster.Start(later);
        sim.Require(await sim.UntilAsync(Seconds(60), () => later.TrueForAll(silo => silo.Client("default") is not null)), "No cluster.");

        // It may restart before it has recorded its incarnation.
        await sim.Delay(Seconds(sim.Pick(0.001, 5)));
        cluster.Start(sim.Chance(0.5) ? older : cluster.Silos);
        foreach (var silo in cluster.Silos)
            await world.RequireAlarmAsync(silo, "Two clusters have the same");
        sim.Require(await sim.UntilAsync(Seconds(60), () => later.TrueForAll(silo => silo.Client("default") is null)), "Both serve.");
        await cluster.RequireServedAsync(older);
        sim.Require(older.TrueForAll(silo => silo.Identities.Suspension is null), "A silo of the older cluster has stopped.");
    }

    private static SiloLayout DrawLayout(Simulation sim) => new()
    {
        Silos = 4,
        Voters = sim.Pick(3, 3, 1),
        Shards = sim.Pick(1, 2),
        Replicas = sim.Pick(1, 1, 3),
        HasFurtherGroup = sim.Chance(0.4),
    };

    private static void Copy(string from, string to)
    {
        Directory.CreateDirectory(to);
        foreach (var file in Directory.GetFiles(from))
            File.Copy(file, Path.Combine(to, Path.GetFileName(file)));
        foreach (var folder in Directory.GetDirectories(from))
            Copy(folder, Path.Combine(to, Path.GetFileName(folder)));
    }

    private async Task StartAsync()
    {
        _silos.ForEach(silo => silo.IsListed = true);
        _cluster.Start(_silos);
        await _cluster.RequireSettledAsync(_silos);
        await _sim.UntilAsync(Seconds(10), () => _silos.TrueForAll(silo => silo.Identities.All.Count() == _cluster.Histories.Count));
    }

    private async Task<Dictionary<string, RaftBackupInfo>> BackUpAsync()
    {
        var backups = new Dictionary<string, RaftBackupInfo>();
        foreach (var group in DataGroups)
        {
            var silo = _silos.First(silo => silo.Client(group) is not null);
            await silo.Machine.Process!.RunAsync(async () => backups[group] = await silo.Find(group)!.BackupAsync(_sim.PathOf(group)));
        }

        return backups;
    }

    /// <summary>Does what <c>restore</c> does on each of these silos, which are stopped.</summary>
    /// <returns>The new incarnation.</returns>
    private async Task<string> RestoreAsync(Dictionary<string, RaftBackupInfo> backups, List<Silo> silos, int replicas, int furtherVoters)
    {
        const string incarnation = "restored";
        _sim.Note($"operator: restores {string.Join(", ", backups.Keys)} on {string.Join(", ", silos)}");
        _sim.Count("restores");
        var ids = silos.Select(silo => silo.PeerId).Order(StringComparer.Ordinal).ToList();
        foreach (var (silo, group) in silos.SelectMany(silo => backups.Keys.Select(group => (silo, group))))
        {
            var (folder, voters) = (silo.Machine.Folder, ids[..(group == SiloCluster.FurtherGroup ? furtherVoters : replicas)]);
            new RestoredSet(_cluster.Layout.Shards, IsComplete: true, [incarnation]).Write(folder, SiloCluster.Set);
            GroupRestore.MakeRoom(GroupFolder.PathOf(folder, group), incarnation, replace: true);
            if (voters.Contains(silo.PeerId))
            {
                var options = new RaftRestoreOptions { DataDirectory = folder, Member = silo.PeerId, Voters = voters, Incarnation = incarnation };
                await RaftBackup.RestoreAsync(_sim.PathOf(group), options);
            }
        }

        return incarnation;
    }

    private async Task RemoveAsync()
    {
        await _sim.Delay(Seconds(_sim.Between(0.01, 15)));
        var (silo, asked) = (_sim.Pick(_silos), _sim.Pick(_silos));
        _sim.Note($"operator: asks {asked} to remove {silo}");
        if (!await asked.RemoveAsync(silo) || !_silos.Remove(silo))
            return;
        _sim.Count("removed silos");
        silo.IsListed = false;
        silo.Retire();
    }

    private async Task RestartAsync(Silo silo, TimeSpan? downtime = null)
    {
        silo.Machine.Kill();
        await CallAsync(downtime ?? Seconds(8));
        _cluster.Start([silo]);
        await CallAsync(Seconds(8));
    }

    private async Task RequireAlarmAsync(Silo silo, string text) => _sim.Require(
        await _sim.UntilAsync(_cluster.Bound, () => silo.Identities.Alarms.Any(alarm => alarm.Contains(text, StringComparison.Ordinal))),
        $"{silo} has no alarm with \"{text}\".");

    private async Task WriteEverywhereAsync()
    {
        foreach (var client in DataGroups.SelectMany(group => _silos.Select(silo => silo.Client(group))).OfType<Client>())
            await client.WriteAsync();
    }

    /// <summary>Uses all groups on all silos for some time.</summary>
    private async Task CallAsync(TimeSpan time)
    {
        for (var end = _sim.Now + time; _sim.Now < end; await _sim.Delay(Ms(_sim.Between(20, 600))))
        {
            if (_sim.Pick(_silos).Client(_sim.Pick([.. _cluster.Histories.Keys])) is { } client)
                _sim.Spawn(_sim.Pick<Func<Task>>(() => client.WriteAsync(), () => client.ReadAsync()));
        }
    }

    private async Task DisturbAndHealAsync()
    {
        for (var events = _sim.Pick(1, 4, 8); events > 0; events--)
        {
            await CallAsync(Seconds(_sim.Between(0.3, 10)));
            _sim.Pick<Action<IHost>>(_faults.Inject, _faults.TakeOut, _faults.HealOne)(_sim.Pick(_silos));
        }

        await CallAsync(Seconds(_sim.Pick(1, 10, 30)));
        _silos.ForEach(_faults.HealOne);
    }
}
