using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Replication.Raft.Backups;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Recovery points under faults of the store, and <c>state revert</c>.</summary>
internal static class RecoveryPoints
{
    private const string Rarely = "17 4 29 2 *";

    [Scenario]
    public static async Task A_store_that_is_down_raises_the_alarm_and_a_rollout_meanwhile_needs_no_checkpoint(Simulation sim)
    {
        var (world, store) = await StartAsync(sim, hasShards: true, options => options.SnapshotEntries = 100);
        store.IsDown = true;
        for (var round = 0; round < 150; round++)
            await world.Users.CheckAsync();
        await world.Deployment.RollOutAsync(world.Settings);
        await sim.Delay(Seconds(150));
        await world.Users.CheckAsync();
        var alarm = await world.Deployment.Silos[0].FindAlarmAsync("backups");
        sim.Require(
            alarm?.Contains("a recovery would lose all since", StringComparison.Ordinal) == true, $"The alarm is: {alarm}");
        var status = await world.Terminal.RunAsync("status");
        sim.Require(status.Says("A recovery would lose the last") && status.Says("The store is down"), $"{status}");

        store.IsDown = false;
        await world.Points!.MergeNextAsync();
        await world.Deployment.WaitForAsync(world.Deployment.Silos, "backups");
        var whole = store.Files.Where(file => file.Value.Link?.Continued.Count != file.Value.Cut.Groups.Count)
            .Select(file => file.Key);
        sim.Require(whole.Count() == 1, $"These files have a checkpoint: {string.Join(' ', whole)}");
    }

    [Scenario]
    public static async Task A_chain_continues_through_a_rise_of_the_cluster_version(Simulation sim)
    {
        var store = new PointStore(sim);
        var settings = SettingsOf(sim, store, hasShards: true, _ => { }) with { Version = ClusterVersions.Oldest };
        var world = new ApplicationWorld(sim, settings, [Kind.Named("replicated")]);
        await world.StartAsync();
        await world.Points!.MergeNextAsync();
        await new MachineActs(world).UpgradeAsync();
        await world.Users.CheckAsync();

        var merged = await world.Points.MergeNextAsync();
        sim.Require(store.Files.Values.Count(file => file.Link is null) == 1, "The rise has begun a new chain.");
        await new DataActs(world).RestoreAsync(merged);
        await world.Users.CheckAsync();
    }

    [Scenario]
    public static async Task Nearly_full_disks_keep_no_log_for_a_store_that_is_down(Simulation sim)
    {
        var (world, store) = await StartAsync(sim, hasShards: false, options => options.SnapshotEntries = 100);
        store.IsDown = true;
        for (var round = 0; round < 150; round++)
            await world.Users.CheckAsync();
        foreach (var silo in world.Deployment.Silos)
            silo.Machine.Disk.Fault = DiskFault.NearlyFull;
        await sim.Delay(Seconds(30));
        world.Heal();
        store.IsDown = false;

        await world.Points!.MergeNextAsync();
        sim.Require(
            store.Files.Values.Any(file => file.Link is { } link && !link.Continued.Contains(ReplicationGroups.Default)),
            "The replicas have kept their logs.");
    }

    [Scenario]
    public static async Task Failed_points_leave_no_gap_and_expired_ones_go_before_their_backup(Simulation sim)
    {
        var (world, store) = await StartAsync(
            sim, hasShards: false, options => (options.Backups.Schedule, options.Backups.KeepLast) = ("* * * * *", 1));
        store.FaultChance = 0.25;
        for (var round = 0; round < 6; round++, await sim.Delay(Seconds(30)))
        {
            await world.Users.CheckAsync();
            await world.Points!.MergeNextAsync();
        }

        store.FaultChance = 0;
        await sim.Delay(Seconds(60));
        await sim.UntilAsync(Seconds(60), () => store.Files.Values.Count(file => file.Link is null) == 2);
        var backups = store.Files.Keys.Select(name => name.Split('.')[0]).Distinct().ToList();
        sim.Require(backups.Count == 2, $"The store has files of {string.Join(' ', backups)}.");
        await world.Terminal.RequireAsync($"points {store.Folder}");
    }

    [Scenario]
    public static async Task With_local_folders_a_new_leader_takes_a_full_backup(Simulation sim)
    {
        var stores = new Dictionary<string, PointStore>();
        var settings = SettingsOf(sim, new(sim), hasShards: false, _ => { });
        var world = new ApplicationWorld(
            sim,
            settings with { More = settings.More + (silo => silo.Services.AddSingleton<IBackupStore>(OwnStore)) },
            [Kind.Named("stored")]);
        await world.StartAsync();
        await sim.UntilAsync(Seconds(60), () => stores.Values.Any(store => store.Files.Count > 2));
        var first = stores.Values.Single(store => store.Files.Count > 0);

        await world.Terminal.RequireAsync("transfer");
        await sim.Delay(Seconds(90));

        var second = stores.Values.Single(store => store != first && store.Files.Count > 0);
        sim.Require(second.Files.Count > 2, $"The new leader has {string.Join(' ', second.Files.Keys)}.");
        foreach (var store in (PointStore[])[first, second])
        {
            var reply = await world.Terminal.RunAsync($"merge {store.Folder} {world.Terminal.NewFile()}");
            sim.Require(reply.IsDone, $"{reply}");
        }

        PointStore OwnStore(IServiceProvider services)
        {
            var settings = services.GetRequiredService<Microsoft.Extensions.Options.IOptions<RaftReplicationOptions>>();
            var machine = Path.GetFileName(settings.Value.DataDirectory);
            return stores[machine] = stores.GetValueOrDefault(machine) ?? new(sim, $"store-{machine}");
        }
    }

    [Scenario]
    public static async Task A_merge_names_the_point_before_a_missing_one_and_does_not_take_it(Simulation sim)
    {
        var (world, store) = await StartAsync(sim, hasShards: false, _ => { });
        await sim.Delay(Seconds(20));
        store.IsDown = true;
        var (before, lost) = (store.Files.GetAt(store.Files.Count - 3), store.Files.GetAt(store.Files.Count - 2));
        File.Delete(Path.Combine(store.Folder, lost.Key));

        var until = PointFolder.Show(lost.Value.Cut.Created);
        var reply = await world.Terminal.RunAsync($"merge {store.Folder} {world.Terminal.NewFile()} --until {until}");

        sim.Require(
            !reply.IsDone && reply.Says($"{lost.Key} is missing") && reply.Says($"usable point is {before.Key}"), $"{reply}");
    }

    [Scenario]
    public static async Task A_file_that_is_lost_far_back_in_the_chain_is_noticed_and_a_backup_follows(Simulation sim)
    {
        var (world, store) = await StartAsync(sim, hasShards: false, _ => { });
        await sim.Delay(Seconds(120));
        sim.Require(store.Files.Count > 20, $"The store has only {store.Files.Count} files.");
        File.Delete(Path.Combine(store.Folder, store.Files.GetAt(sim.Pick(0, 1, 10)).Key));

        await sim.Delay(Seconds(60));

        var reply = await world.Terminal.RunAsync($"merge {store.Folder} {world.Terminal.NewFile()}");
        sim.Require(reply.IsDone, $"{reply}");
    }

    [Scenario]
    public static async Task A_revert_across_a_move_is_interrupted_and_repeated_and_spares_each_later_write(Simulation sim)
    {
        string[] kinds = ["stored", "replicated", "dictionary", "ledger"];
        var (world, _) = await StartAsync(sim, hasShards: false, _ => { });
        var (kept, paid, created) = (RowsOf("kept"), RowsOf("paid"), RowsOf("created"));
        await Task.WhenAll(kept.Concat(paid).Select(row => row.CheckAsync()));
        var (good, contents) = (await world.Points!.MergeNextAsync(), kept.ToDictionary(row => row, row => row.Content));
        await Task.WhenAll(kept.Concat(paid).Concat(created).Select(row => row.CheckAsync()));
        await world.Terminal.RequireAsync("move states/default --shards 2 --yes");
        await world.Terminal.RequireAsync("move storage/Default --shards 2 --yes");
        var command = $"state revert --to {good.File} --bad {(await world.Points.MergeNextAsync()).File} --yes";
        await Task.WhenAll(paid.Skip(1).Select(row => row.CheckAsync()));

        var reply = await world.Terminal.RunAsync(command);
        sim.Require(!reply.IsDone && reply.Says("Nothing was written")
            && paid.Skip(1).All(row => reply.Says($"changed\t{row}")), $"{reply}");

        // The first state is written between the plan and its import. Slow disks leave time for that, and for the interruption.
        foreach (var silo in world.Deployment.Silos)
            silo.Machine.Disk.FlushTime = Ms(300);
        var paying = paid[0].AddAsync();
        await sim.Delay(Ms(100));
        var reverting = world.Terminal.RunAsync($"{command} --skip-changed");
        sim.Require(await paying, $"The write has failed: {paid[0].LastError}");
        world.Terminal.Machine.Kill();
        await reverting;
        await sim.Delay(Seconds(15));
        reply = await world.Terminal.RunAsync($"{command} --skip-changed");
        sim.Require(reply.Says($"written after the second backup: {paid.Count}."), $"{reply}");

        foreach (var row in kept.Concat(created))
        {
            row.BeginReplacing(contents.GetValueOrDefault(row, Content.Empty));
            row.EndReplacing(isDone: true);
        }

        foreach (var row in kept.Concat(created).Concat(paid))
            await row.CheckAsync();

        List<Row> RowsOf(string key) =>
            [.. kinds.Select(kind => new Row(world.Deployment, world.Findings, Kind.Named(kind), key))];
    }

    [Scenario]
    public static async Task A_revert_spares_a_write_that_is_not_committed_when_it_compares_the_etags(Simulation sim)
    {
        var (world, _) = await StartAsync(sim, hasShards: false, _ => { });
        var (points, kind) = (world.Points!, Kind.Named("replicated"));
        List<Row> rows = [.. Enumerable.Range(0, 20).Select(key => new Row(world.Deployment, world.Findings, kind, $"w{key}"))];
        await Task.WhenAll(rows.Select(row => row.AddAsync()));
        var good = await points.MergeNextAsync();
        await Task.WhenAll(rows.Select(row => row.AddAsync()));
        var bad = await points.MergeNextAsync();

        // A write begins every 50 ms and takes 300 ms, so some are under way at each step of the command.
        foreach (var silo in world.Deployment.Silos)
            silo.Machine.Disk.FlushTime = Ms(300);
        var paying = Task.WhenAll(rows.Select((row, order) => points.PayAsync(row, Ms(50 * order))));
        var reply = await world.Terminal.RunAsync($"state revert --to {good.File} --bad {bad.File} --skip-changed --yes");

        foreach (var (row, paid) in rows.Zip(await paying))
            await points.CheckPaymentAsync(row, paid, reply);
        sim.Require(reply.Says("Written meanwhile"), $"No write fell between the plan and its import: {reply}");
    }

    [Scenario]
    public static async Task A_revert_deletes_no_state_that_was_in_another_store_at_the_first_backup(Simulation sim)
    {
        var settings = Settings.Default(sim) with { Silos = 1, Store = StorePhase.Before };
        var world = new ApplicationWorld(sim, settings, [Kind.Named("stored"), Kind.Named("reminded")]);
        await world.StartAsync();

        // With a slash in its key, a row waits for its grain.
        var waiting = new Row(world.Deployment, world.Findings, Kind.Named("stored"), "north/1");
        await waiting.CheckAsync();
        var outside = await BackUpAsync();
        await world.Deployment.RestartAsync(settings with { Store = StorePhase.MovingIn });
        await world.Terminal.RequireAsync("stores --check");
        var inRow = await BackUpAsync();
        await waiting.CheckAsync();
        var options = $"--bad {await BackUpAsync()} --type stored --skip-changed --yes";

        var reply = await world.Terminal.RunAsync($"state revert --to {outside} {options}");
        sim.Require(reply.Says("before the end of 'move-in/"), $"{reply}");
        reply = await world.Terminal.RunAsync($"state revert --to {inRow} {options}");
        sim.Require(!reply.IsDone && reply.Says($"in doubt\t{waiting}"), $"{reply}");
        await waiting.CheckAsync();
        await world.Users.CheckAsync(wakesAll: true);

        async Task<string> BackUpAsync()
        {
            var file = world.Terminal.NewFile();
            await world.Terminal.RequireAsync($"backup {file}");
            return file;
        }
    }

    private static Settings SettingsOf(
        Simulation sim, PointStore store, bool hasShards, Action<RaftReplicationOptions> more) =>
        Settings.Default(sim) with
        {
            Points = store,
            HasShards = hasShards,
            Place = hasShards ? Settings.Set : ReplicationGroups.Default,
            More = silo => silo.Services.PostConfigure<RaftReplicationOptions>(options =>
            {
                options.Backups.Schedule = Rarely;
                more(options);
            }),
        };

    private static async Task<(ApplicationWorld, PointStore)> StartAsync(
        Simulation sim, bool hasShards, Action<RaftReplicationOptions> more)
    {
        var store = new PointStore(sim);
        var world = new ApplicationWorld(
            sim, SettingsOf(sim, store, hasShards, more), [Kind.Named("stored"), Kind.Named("replicated")]);
        await world.StartAsync();
        await world.Points!.MergeNextAsync();
        return (world, store);
    }
}
