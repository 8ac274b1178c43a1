using System.Diagnostics.Metrics;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Replication.Cli;
using Orleans.Replication.Raft.Backups;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>After lost or older disks and wrong clocks, the points are still there, and the tool finds them.</summary>
internal static class WorstDays
{
    private const string Rarely = "17 4 29 2 *";
    private const string EachMinute = "* * * * *";

    [Scenario]
    public static async Task A_survivor_that_is_behind_leaves_the_points_and_the_backups_alone(Simulation sim)
    {
        var (world, store, disks) = await StartAsync(sim, EachMinute, silos: 3, keepLast: 2);
        await disks.TakeAsync();
        var lost = await AwaitPointsAsync(world, store);
        await disks.PutBackAsync(sim.Pick(world.Deployment.Silos));
        await sim.Delay(Seconds(200));

        var cut = store.Files[lost].Cut;
        await RequireMergedAsync(world, lost, $"--history {cut.Groups[0].Incarnation} --until {PointFolder.Show(cut.Created)}");
    }

    [Scenario]
    public static async Task The_writes_that_a_survivor_lacks_return_with_the_last_point(Simulation sim)
    {
        var settings = Settings.Default(sim) with
        {
            Points = new(sim),
            HasShards = true,
            Place = Settings.Set,
            HasClient = true,
        };
        var world = new ApplicationWorld(sim, settings, [Kind.Named("stored"), Kind.Named("replicated")]);
        await world.StartAsync();
        world.Users.Start();
        await world.Points!.GoBackAsync(recovers: true);
        await world.Users.CheckAsync(wakesAll: true);
    }

    [Scenario]
    public static async Task Each_table_about_the_cluster_is_kept_or_dropped_by_a_recovery_on_purpose(Simulation sim)
    {
        string[] expected =
        [
            "BackupLedgerTable dropped",
            "DirectoryStateTable dropped",
            "HoldTable kept", // The leader ends a hold after its limit.
            "LeaseTable kept", // The leases of lost silos run out.
            "MemberRulesTable kept", // The leader removes the records of former members.
            "MembershipStateTable dropped",
            "MoveTable kept", // The other groups go on with their part of a move.
            "SiteTable dropped",
        ];
        var (world, _, _) = await StartAsync(sim);
        var tables = await world.Deployment.CallAsync(services => Task.FromResult(
            services.GetRequiredService<IReplicationHost>().GetGroup(ReplicationGroups.Default).Tables));
        var found = tables.Where(table => table.DescribesCluster)
            .Select(table => $"{table.GetType().Name} {(RecoverCommand.DroppedTables.Contains(table.Name) ? "dropped" : "kept")}")
            .Order(StringComparer.Ordinal).ToList();
        sim.Require(found.SequenceEqual(expected), string.Join(", ", found));
    }

    [Scenario]
    public static Task An_older_disk_begins_a_new_chain(Simulation sim) => GoBackAsync(sim, during: null);

    [Scenario]
    public static Task A_disk_from_the_middle_of_a_point_keeps_that_point(Simulation sim) =>
        GoBackAsync(sim, PointFolder.PointEnding);

    [Scenario]
    public static Task A_disk_from_the_middle_of_a_backup_keeps_that_backup(Simulation sim) =>
        GoBackAsync(sim, PointFolder.BackupEnding, EachMinute);

    [Scenario]
    public static async Task An_older_disk_writes_no_point_while_the_store_cannot_be_read(Simulation sim)
    {
        var (world, store, disks) = await StartAsync(sim);
        await disks.TakeAsync();
        var lost = await AwaitPointsAsync(world, store);
        store.FailsRead = _ => true;
        await disks.PutBackAsync();
        await sim.Delay(Seconds(40));

        // The outage ends just after a read of an unknown point.
        store.FailsRead = _ =>
        {
            store.FailsRead = _ => false;
            return true;
        };
        await RequireNamedAsync(world, store, lost);
        sim.Require(Directory.GetFiles(store.Folder, "*.probe") is [], "A probe was not deleted.");
    }

    [Scenario]
    public static async Task An_older_disk_finds_points_after_failed_ones_in_a_slow_store_when_a_backup_is_due(Simulation sim)
    {
        var (world, store, disks) = await StartAsync(sim, "@daily");
        await disks.TakeAsync();
        var refusals = 0;
        store.IsFull = _ => ++refusals <= 3;
        var lost = await AwaitPointsAsync(world, store);
        store.Latency = Seconds(2);
        world.Deployment.Silos[0].Machine.Clock.WallError = TimeSpan.FromDays(1);
        await disks.PutBackAsync();
        await RequireNamedAsync(world, store, lost);
    }

    [Scenario]
    public static async Task A_merge_names_the_lost_point_even_if_the_older_disk_has_met_no_unknown_one(Simulation sim)
    {
        var (world, store, disks) = await StartAsync(sim, EachMinute, keepLast: 2);
        await disks.TakeAsync();

        // Retention deletes the whole chain that the copy knows.
        await sim.Delay(Seconds(200));
        var lost = await AwaitPointsAsync(world, store);
        world.Deployment.Silos[0].Machine.Kill();
        await sim.Delay(Seconds(90));
        await disks.PutBackAsync();
        await AwaitPointsAsync(world, store);

        var reply = await MergeAsync(world, "");
        sim.Require(reply.IsDone && reply.Says($"The files after {lost} lack"), $"{reply}");
    }

    [Scenario]
    public static async Task A_merge_of_an_empty_cluster_names_the_lost_history(Simulation sim)
    {
        var (world, store, _) = await StartAsync(sim);
        var lost = await AwaitPointsAsync(world, store);
        await world.Deployment.ReplaceAllAsync(world.Settings);
        var history = $"--history simulated/{store.Files[lost].Cut.Groups[0].Incarnation}";

        var reply = await RequireMergedAsync(world, await AwaitPointsAsync(world, store));
        sim.Require(reply.Says($"{history} has") && reply.Says("its last full backup has"), $"{reply}");
        reply = await RequireMergedAsync(world, lost, history);
        sim.Require(!reply.Says("WARNING"), $"{reply}");
    }

    [Scenario]
    public static Task A_wrong_clock_hides_no_point_of_its_chain(Simulation sim) => JumpAsync(sim, Rarely);

    [Scenario]
    public static Task A_backup_with_a_wrong_time_hides_no_later_chain(Simulation sim) => JumpAsync(sim, "@hourly");

    [Scenario]
    public static async Task Without_a_usable_chain_the_status_and_the_metric_promise_nothing(Simulation sim)
    {
        var age = double.NaN;
        using var listener = new MeterListener();
        listener.Start();

        // Set after the start, to leave out the instruments of earlier runs.
        listener.InstrumentPublished = (instrument, _) =>
        {
            if (instrument.Name == "orleans.replication.backup.point.age")
                listener.EnableMeasurementEvents(instrument);
        };
        listener.SetMeasurementEventCallback<double>((_, value, _, _) => age = value);
        var (world, store, _) = await StartAsync(sim);
        store.IsFull = name => name.EndsWith(PointFolder.BackupEnding, StringComparison.Ordinal);
        File.Delete(Path.Combine(store.Folder, store.Files.GetAt(0).Key));
        await sim.Delay(Seconds(200));

        var status = await world.Terminal.RunAsync("status");
        sim.Require(!status.Says("would lose") && status.Says("needs a full backup"), $"{status}");
        sim.Require(double.IsPositiveInfinity(await world.Deployment.CallAsync(MeasureAsync)), $"The age is {age}.");
        store.IsFull = _ => false;
        await AwaitPointsAsync(world, store);
        sim.Require(await world.Deployment.CallAsync(MeasureAsync) < 10, $"The age is {age}.");

        Task<double> MeasureAsync(IServiceProvider services)
        {
            listener.RecordObservableInstruments();
            return Task.FromResult(age);
        }
    }

    [Scenario]
    public static async Task A_lower_retention_makes_room_for_points_before_the_next_backup(Simulation sim)
    {
        var (world, store, _) = await StartAsync(sim, EachMinute);
        await sim.UntilAsync(Seconds(300), () => Backups() == 4);
        await AwaitPointsAsync(world, store);
        await world.Deployment.RestartAsync(SettingsOf(sim, store, Rarely, silos: 1, keepLast: 7));
        store.IsFull = _ => Backups() > 2;
        await sim.Delay(Seconds(340));

        // By now, the usual delay is five minutes.
        var before = store.Files.Keys.ToList();
        await world.Deployment.RestartAsync(SettingsOf(sim, store, Rarely, silos: 1, keepLast: 2));
        await sim.Delay(Seconds(30));
        sim.Require(Backups() == 2 && store.Files.Keys.Except(before).Any(), $"No point follows. {Backups()} backups are left.");

        int Backups() => store.Files.Values.Count(file => file.Link is null);
    }

    private static async Task JumpAsync(Simulation sim, string schedule)
    {
        var (world, store, _) = await StartAsync(sim, schedule);
        var clock = world.Deployment.Silos[0].Machine.Clock;
        clock.WallError = TimeSpan.FromHours(2);
        var ahead = await AwaitPointsAsync(world, store);
        clock.WallError = TimeSpan.Zero;
        var later = await AwaitPointsAsync(world, store);
        await RequireMergedAsync(world, await AwaitPointsAsync(world, store));

        var twice = await MergeAsync(world, $"--until {PointFolder.Show(store.Files[later].Cut.Created + Seconds(2))}");
        sim.Require(!twice.IsDone && twice.Says("fits several points") && twice.Says(later), $"{twice}");
        foreach (var name in (string[])[ahead, later])
            await RequireMergedAsync(world, name, $"--until {PointFolder.Show(store.Files[name].Cut.Created)}");
    }

    private static async Task GoBackAsync(Simulation sim, string? during, string schedule = Rarely)
    {
        var (world, store, disks) = await StartAsync(sim, schedule);
        await disks.TakeAsync(during);
        var lost = await AwaitPointsAsync(world, store);
        await disks.PutBackAsync();
        var alarm = await RequireNamedAsync(world, store, lost);
        var expires = alarm.Contains("retention will delete", StringComparison.Ordinal);
        sim.Require(expires == (during != PointFolder.BackupEnding), alarm);
    }

    /// <summary>Requires new points, an alarm, and a merge whose advice leads to the lost point.</summary>
    private static async Task<string> RequireNamedAsync(ApplicationWorld world, PointStore store, string lost)
    {
        await AwaitPointsAsync(world, store);
        var alarm = await world.Deployment.Silos[0].FindAlarmAsync("backups") ?? "There is no alarm.";
        world.Sim.Require(alarm.Contains("older disk", StringComparison.Ordinal), alarm);
        var reply = await MergeAsync(world, "");
        world.Sim.Require(reply.IsDone && reply.Says($"The files after {lost} lack"), $"{reply}");
        await RequireMergedAsync(world, lost, reply.Errors.Split(" use ")[^1].Trim());
        return alarm;
    }

    private static async Task<Reply> RequireMergedAsync(ApplicationWorld world, string point, string options = "")
    {
        var reply = await MergeAsync(world, options);
        world.Sim.Require(reply.IsDone && reply.Says($"up to {point}"), $"{point} was not taken: {reply}");
        return reply;
    }

    private static Task<Reply> MergeAsync(ApplicationWorld world, string options) =>
        world.Terminal.RunAsync($"merge {world.Settings.Points!.Folder} {world.Terminal.NewFile()} {options}");

    /// <summary>Waits for three more files, and returns the last one.</summary>
    private static Task<string> AwaitPointsAsync(ApplicationWorld world, PointStore store)
    {
        var before = store.Files.Keys.ToList();
        return world.Points!.AwaitRecordedAsync(name => store.Files.Keys.Except(before).Skip(2).LastOrDefault() == name);
    }

    private static Settings SettingsOf(Simulation sim, PointStore store, string schedule, int silos, int keepLast) =>
        Settings.Default(sim) with
        {
            Silos = silos,
            Points = store,
            More = silo => silo.Services.PostConfigure<RaftReplicationOptions>(options =>
            {
                options.Backups.Schedule = schedule;
                options.Backups.KeepLast = keepLast;
            }),
        };

    private static async Task<(ApplicationWorld, PointStore, DiskCopies)> StartAsync(
        Simulation sim, string schedule = Rarely, int silos = 1, int keepLast = 7)
    {
        var store = new PointStore(sim);
        var world = new ApplicationWorld(sim, SettingsOf(sim, store, schedule, silos, keepLast), [Kind.Named("stored")]);
        await world.StartAsync();
        await AwaitPointsAsync(world, store);
        return (world, store, new(world, store));
    }
}
