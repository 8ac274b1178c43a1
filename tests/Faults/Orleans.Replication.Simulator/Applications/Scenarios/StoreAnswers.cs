using System.Text.Json.Nodes;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Replication.Providers.Reminders.Migrations;
using Orleans.Replication.Providers.Storage.Migrations;
using Orleans.Storage;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>
/// What the tool says about providers, migrated data and backups is true, and a migration leaves little behind.
/// </summary>
internal static class StoreAnswers
{
    private const string Need = "needs the old store";

    [Scenario]
    public static async Task A_provider_that_hides_data_stops_the_start_and_a_wrapper_does_not(Simulation sim)
    {
        var world = await StartAsync(sim, Settings.Default(sim) with { Silos = 1 });
        var other = world.Settings.NextStore;
        Row[] rows = [await CreateAsync(world, "stored", "x"), await CreateAsync(world, "reminded", "x"),
            await CreateAsync(world, "ledger", "x")];

        await RequireStartAsync(world, silo => other.AddStorage(silo, "Default"), hides: "storage/Default");
        await RequireStartAsync(world, silo => silo.AddMemoryGrainStorageAsDefault(), hides: "storage/Default");
        await RequireStartAsync(world, silo => other.AddReminders(silo), hides: "reminders");
        await RequireStartAsync(world, silo => silo.UseInMemoryReminderService(), hides: "reminders");
        await RequireStartAsync(world, silo => silo.AddLogStorageBasedLogConsistencyProviderAsDefault(), hides: "journals/Default");

        // The provider for subscriptions has no data.
        await RequireStartAsync(world, silo => other.AddStorage(silo, "PubSubStore"), hides: null);
        await RequireStartAsync(world, Wrapper.AddTo, hides: null);
        foreach (var row in rows)
            await row.CheckAsync();
    }

    [Scenario]
    public static async Task A_wrapper_that_knows_only_real_grains_stops_the_start_only_if_it_hides_them(Simulation sim)
    {
        var world = await StartAsync(sim, Settings.Default(sim) with { Silos = 1 });
        var row = await CreateAsync(world, "stored", "x");

        await RequireAsync(hides: true, (grain, _, _, other) => IsReal(grain) ? other : throw new KeyNotFoundException());
        await RequireAsync(hides: false, (grain, _, own, _) => IsReal(grain) ? own : throw new KeyNotFoundException());
        await RequireAsync(hides: false, (_, _, own, _) => RequestContext.Keys.Any() ? own : throw new KeyNotFoundException());
        await RequireAsync(hides: false, (_, name, own, other) => name == "stored" ? own : other);
        await RequireAsync(hides: false, (grain, _, own, other) => IsReal(grain) ? own : other);
        await row.CheckAsync();

        static bool IsReal(GrainId grain) => $"{grain.Type}" == "stored";

        Task RequireAsync(bool hides, Func<GrainId, string, IGrainStorage, IGrainStorage, IGrainStorage> choose) => RequireStartAsync(
            world,
            silo =>
            {
                world.Settings.NextStore.AddStorage(silo, "other");
                silo.Services.AddSingleton<IGrainStorage>(all => new Wrapper((grain, name) => choose(
                    grain,
                    name,
                    all.GetRequiredKeyedService<IGrainStorage>("Default"),
                    all.GetRequiredKeyedService<IGrainStorage>("other"))));
            },
            hides ? "storage/Default" : null);
    }

    [Scenario]
    public static async Task A_migration_waits_while_grains_still_get_the_old_provider(Simulation sim)
    {
        var world = await StartAsync(sim, Before(sim) with { HasWorker = true, StreamPlace = ReplicationGroups.Default });
        var (terminal, deployment, moving) =
            (world.Terminal, world.Deployment, world.Settings with { Store = StorePhase.MovingIn });
        var (row, _) = (await CreateAsync(world, "stored", "x"), await CreateAsync(world, "reminded", "x"));
        var mistaken = moving with { More = silo => moving.OldStore.AddStorage(silo, "Default") };

        await deployment.RestartAsync(mistaken);
        await RequireQuestionAsync();
        await row.CheckAsync();
        await deployment.RestartAsync(moving with { More = Wrapper.AddTo });
        await row.CheckAsync();
        await terminal.RequireAsync("stores --check");

        // This silo has no replica, so it neither runs the move nor answers the tool.
        deployment.Settings = mistaken;
        await deployment.Nodes[^1].StopAsync();
        await deployment.Nodes[^1].StartAsync();
        await RequireQuestionAsync();
        await terminal.RequireAsync("stores accept move-in/storage/Default");
        await terminal.RequireAsync("stores --check");

        async Task RequireQuestionAsync()
        {
            await sim.Delay(Seconds(20));
            var reply = await terminal.RunAsync("stores --check");
            sim.Require(!reply.IsDone && reply.Says("another storage provider"), $"{reply}");
        }
    }

    [Scenario]
    public static async Task The_tool_shows_a_waiting_row_whose_grain_is_certain(Simulation sim)
    {
        var world = await StartAsync(sim, Before(sim) with { HasClient = true });
        var (terminal, backup, export) = (world.Terminal, world.Terminal.NewFile(), world.Terminal.NewFile());
        var (edited, deleted) = (await CreateAsync(world, "stored", "north/1"), await CreateAsync(world, "stored", "north/2"));
        var (dormant, _) = (await CreateAsync(world, "stored", "south/1"), await CreateAsync(world, "stored", "north"));
        await MigrateAsync(world);
        await terminal.RequireAsync($"backup {backup}");

        foreach (var from in (string[])["", $"--from {backup}"])
        {
            await RequireLinesAsync($"state list --name stored {from}", "stored/", 4);
            await RequireLinesAsync($"export - --type stored --prefix north {from}", "\"All\"", 3);
            await RequireLinesAsync($"state get {edited} {from}", "\"All\"", 1);
        }

        foreach (var node in world.Deployment.Nodes)
        {
            var listed = await node.CallAsync(services =>
                services.GetRequiredService<IStateListing>().ListAsync(dormant.Grain.Type, "south").ToListAsync().AsTask());
            sim.Require(listed is [var only] && only.Grain == dormant.Grain, $"{node} lists {string.Join(", ", listed)}");
        }

        var line = terminal.NewFile();
        await File.WriteAllTextAsync(line, (await terminal.RequireAsync($"state get {edited}")).Output);
        await terminal.RequireAsync($"state put {line}");
        var etag = JsonNode.Parse((await terminal.RequireAsync($"state get {deleted}")).Output)!["etag"];
        await terminal.RequireAsync($"state delete {deleted} --etag {etag}");
        await terminal.RequireAsync($"export {export}");
        await world.Deployment.ReplaceAllAsync(world.Settings);
        await terminal.RequireAsync($"import {export} --keep-existing");
        await RequireLinesAsync("state list --type stored", "stored/", 3);
        await dormant.CheckAsync();
        await edited.CheckAsync();

        async Task RequireLinesAsync(string command, string text, int count)
        {
            var reply = await terminal.RequireAsync(command);
            var lines = reply.Output.Split('\n').Count(one => one.Contains(text, StringComparison.Ordinal));
            sim.Require(lines == count && !reply.Says("not certain"), $"{command}: {reply}");
        }
    }

    [Scenario]
    public static async Task The_tool_counts_the_waiting_rows_whose_grain_is_not_certain(Simulation sim)
    {
        var world = await StartAsync(sim, Before(sim) with { OldStore = new(sim, OldKeys.AdoNet) });

        // A database has one row for the keys "42" and "042".
        var (number, text) = (await CreateAsync(world, "stored", "42"), await CreateAsync(world, "stored", "tea"));
        await MigrateAsync(world);

        foreach (var command in (string[])["state list --type stored", "export - --type stored --prefix 4",
            $"state get {number}"])
        {
            var reply = await world.Terminal.RunAsync(command);
            sim.Require(reply.Says("1 rows of a former store")
                && !reply.Output.Contains($"{number}", StringComparison.Ordinal), $"{reply}");
        }

        await number.CheckAsync();
        var list = await world.Terminal.RequireAsync("state list --type stored");
        sim.Require(list.Says($"{number}") && list.Says($"{text}") && !list.Says("former store"), $"{list}");
    }

    [Scenario]
    public static async Task A_backup_that_is_called_good_needs_no_old_store(Simulation sim)
    {
        var world = await StartAsync(sim, Before(sim));
        var (terminal, folder, between) =
            (world.Terminal, Directory.CreateDirectory(sim.PathOf("backups")).FullName, world.Terminal.NewFile());
        var (stored, reminded) = (await CreateAsync(world, "stored", "x"), await CreateAsync(world, "reminded", "x"));
        world.Settings.OldStore.RangeTime = Ms(500);
        await world.Deployment.RestartAsync(world.Settings with
        {
            Store = StorePhase.MovingIn,
            More = silo => silo.Configure<RaftReplicationOptions>(options => options.Backups.Folder = folder),
        });

        // The reminders are copied, but not judged yet.
        await terminal.RequireAsync("stores --check", "move-in/reminders: All rows were copied");
        await sim.Delay(Seconds(10));
        var (data, voter) = (sim.PathOf("restored"), sim.PathOf("voter"));
        var key = (await terminal.RequireAsync($"keygen --data {voter}")).Output.Trim();
        foreach (var command in (string[])
            [
                "status", $"backup {between}", $"verify {between}", $"restore {between} --data {data}",
                $"restore {between} --data {voter} --voters {key}",
            ])
        {
            var reply = await terminal.RequireAsync(command);
            sim.Require(reply.Says(Need), $"{command}: {reply}");
        }

        await terminal.RequireAsync("stores --check");
        await sim.Delay(Seconds(30));
        var newest = Directory.GetFiles(folder, "*.backup").Max(StringComparer.Ordinal);
        var (status, verified) = (await terminal.RequireAsync("status"), await terminal.RequireAsync($"verify {newest}"));
        sim.Require(!status.Says(Need) && !verified.Says(Need), $"{status} {verified}");
        world.Settings.OldStore.Erase();
        await world.Deployment.ReplaceAllAsync(
            world.Settings with { Store = StorePhase.Here, RestoreFrom = newest, More = null });
        await terminal.RequireAsync("stores --check");
        await stored.CheckAsync();
        await reminded.CheckAsync();
    }

    [Scenario]
    public static async Task Receipts_of_removed_reminders_go_and_no_reminder_returns(Simulation sim)
    {
        var world = await StartAsync(sim, Before(sim));
        var (terminal, moving) = (world.Terminal, world.Settings with { Store = StorePhase.MovingIn });
        var here = moving with { Store = StorePhase.Here };
        await CreateAsync(world, "stored", "x");
        await moving.OldStore.UpsertRow(Reminder(-1));
        await world.Deployment.RestartAsync(moving);
        await terminal.RequireAsync("stores --check");

        await AddAndRemoveAsync(ReminderMigrationIn.MaxRemovals + 1);
        await terminal.RequireAsync("stores compare move-in/reminders");
        await terminal.RequireAsync("stores --check");
        await RequireReceiptsAsync(1);
        await AddAndRemoveAsync(3);
        await RequireReceiptsAsync(4);
        await world.Deployment.RestartAsync(here);
        await RequireReceiptsAsync(1);

        await moving.OldStore.UpsertRow(Reminder(0));
        await world.Deployment.RestartAsync(moving);
        var held = await terminal.RequireAsync("stores --check", "may have been cleared");
        var found = await world.Deployment.CallAsync(
            services => services.GetRequiredService<IReminderTable>().ReadRow(Reminder(0).GrainId, "r"));
        sim.Require(!held.IsDone && found is null, $"The reminder is back: {held}");

        await world.Deployment.RestartAsync(here);
        await terminal.RequireAsync("catalog forget move-in/reminders");
        await RequireReceiptsAsync(0);
        sim.Require(
            (await terminal.RequireAsync("state list --provider reminders")).Says("reminded/-1"), "The reminder is gone.");

        static ReminderEntry Reminder(int key) => new()
        {
            GrainId = GrainId.Create("reminded", $"{key}"),
            ReminderName = "r",
            StartAt = DateTime.UtcNow.AddDays(9),
            Period = TimeSpan.FromDays(1),
        };

        Task AddAndRemoveAsync(int count) => world.Deployment.CallAsync(services =>
        {
            var table = services.GetRequiredService<IReminderTable>();
            return Task.WhenAll(Enumerable.Range(0, count).Select(Reminder)
                .Select(async entry =>
                    await table.RemoveRow(entry.GrainId, entry.ReminderName, (await table.UpsertRow(entry))!)));
        });

        async Task RequireReceiptsAsync(int count)
        {
            await sim.Delay(Seconds(40));
            var usage = await world.Deployment.CallAsync(
                services => services.GetRequiredService<Data.DataUsage>().MeasureAsync(default));
            var receipts = usage.Rows.Where(row => row.Provider == "move-in/reminders").Sum(row => row.Entries);
            sim.Require(receipts == count, $"There are {receipts} receipts instead of {count}.");
        }
    }

    private static Settings Before(Simulation sim) => Settings.Default(sim) with { Silos = 1, Store = StorePhase.Before };

    private static async Task<ApplicationWorld> StartAsync(Simulation sim, Settings settings)
    {
        var world = new ApplicationWorld(sim, settings, []);
        await world.StartAsync();
        return world;
    }

    /// <summary>Restarts the only silo with further registrations.</summary>
    /// <param name="hides">The provider for which the start must be refused; null if it must succeed.</param>
    private static async Task RequireStartAsync(ApplicationWorld world, Action<ISiloBuilder> more, string? hides)
    {
        var silo = world.Deployment.Silos[0];
        await silo.StopAsync();
        silo.MayFailToStart = true;
        world.Deployment.Settings = world.Settings with { More = more };
        await silo.StartAsync();
        await world.Sim.Delay(Ms(10));
        var outcome = silo.IsServing ? "It serves." : silo.LastExit!;
        world.Sim.Require(
            outcome.Contains(hides is null ? "It serves." : $"'{hides}' has data", StringComparison.Ordinal), $"{hides}: {outcome}");
    }

    private static async Task<Row> CreateAsync(ApplicationWorld world, string kind, string key)
    {
        var row = new Row(world.Deployment, world.Findings, Kind.Named(kind), key);
        await row.CheckAsync();
        return row;
    }

    /// <summary>Moves all in, and removes the setting and the old store. Calls no grain meanwhile.</summary>
    private static async Task MigrateAsync(ApplicationWorld world)
    {
        await world.Deployment.RestartAsync(world.Settings with { Store = StorePhase.MovingIn });
        await world.Terminal.RequireAsync("stores --check", "has nothing for this provider");
        await world.Terminal.RequireAsync("stores accept move-in/reminders");
        await world.Terminal.RequireAsync("stores --check");
        await world.Deployment.RestartAsync(world.Settings with { Store = StorePhase.Here });
        world.Settings.OldStore.Erase();
    }

    /// <summary>Passes all calls on, as a wrapper for metrics would.</summary>
    private sealed class Wrapper(Func<GrainId, string, IGrainStorage> innerOf) : IGrainStorage
    {
        public static void AddTo(ISiloBuilder silo)
        {
            var create = silo.Services.Last(
                service => service.ServiceType == typeof(IGrainStorage) && "Default".Equals(service.ServiceKey))
                .KeyedImplementationFactory!;
            silo.Services.AddKeyedSingleton<IGrainStorage>(
                "Default", (services, key) => new Wrapper((_, _) => (IGrainStorage)create(services, key)));
        }

        public Task ReadStateAsync<T>(string stateName, GrainId grainId, IGrainState<T> grainState) =>
            innerOf(grainId, stateName).ReadStateAsync(stateName, grainId, grainState);

        public Task WriteStateAsync<T>(string stateName, GrainId grainId, IGrainState<T> grainState) =>
            innerOf(grainId, stateName).WriteStateAsync(stateName, grainId, grainState);

        public Task ClearStateAsync<T>(string stateName, GrainId grainId, IGrainState<T> grainState) =>
            innerOf(grainId, stateName).ClearStateAsync(stateName, grainId, grainState);
    }
}
