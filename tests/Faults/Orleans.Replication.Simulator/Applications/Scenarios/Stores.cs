using System.Text.Json.Nodes;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Moves from and to other stores.</summary>
internal static class Stores
{
    [Scenario]
    public static async Task Data_commands_take_part_in_a_move_or_refuse(Simulation sim)
    {
        var settings = Settings.Default(sim) with
        {
            Silos = 1,
            Store = StorePhase.Before,
            OldStore = new(sim, Providers.Storage.Migrations.OldKeys.AdoNet),
        };
        var world = new ApplicationWorld(sim, settings, []);
        var terminal = world.Terminal;
        await world.StartAsync();
        var (kept, early, late) = (await CreateAsync("kept"), await CreateAsync("early"), await CreateAsync("late"));
        await PutAsync(world, GrainId.Create("gone", "x"), "gone");

        // The row without a class keeps the move open.
        await world.Deployment.RestartAsync(settings with { Store = StorePhase.MovingIn });
        await terminal.RequireAsync("stores --check", "No grain will read 1 rows");
        var (backup, line) = (terminal.NewFile(), terminal.NewFile());
        await terminal.RequireAsync($"backup {backup}");
        foreach (var command in (string[])["state list", $"export {terminal.NewFile()} --from {backup}", $"state get {kept} --from {backup}"])
            await RefuseAsync(command, "has not copied all data");
        await RefuseAsync("state delete-all --type stored --yes", "has not copied all data");
        await File.WriteAllTextAsync(line, $$"""{"grain":"{{late}}","name":"stored","value":{"All":[1]} }""");
        await RefuseAsync($"import {line}", "exist already");
        await DeleteAsync(early);
        await terminal.RequireAsync("stores --check", "has nothing for this provider");
        await terminal.RequireAsync("stores accept move-in/storage/Default");
        await terminal.RequireAsync("stores accept move-in/reminders");
        await terminal.RequireAsync("stores --check");
        settings.OldStore.Erase();

        await world.Deployment.RestartAsync(settings with { Store = StorePhase.MovingOut });
        await terminal.RequireAsync("stores --check", "Its grain is not certain");
        await DeleteEntryAsync("sys.moved-row/4:gone/x");
        await terminal.RequireAsync("stores compare move-out/storage/Default");
        await terminal.RequireAsync("stores --check");
        await DeleteAsync(late);
        await File.WriteAllTextAsync(line, $$"""{"grain":"{{early}}","name":"stored","value":{"All":[1]} }""");
        early.BeginReplacing(new([1], [1]));
        await terminal.RequireAsync($"import {line} --overwrite");
        early.EndReplacing(isDone: true);

        await world.Deployment.RestartAsync(settings with { Store = StorePhase.Left });
        foreach (var row in (Row[])[kept, early, late])
            await row.CheckAsync();

        async Task<Row> CreateAsync(string key)
        {
            var row = new Row(world.Deployment, world.Findings, Kind.Named("stored"), key);
            sim.Require(await row.AddAsync(), $"{row} was not written.");
            return row;
        }

        async Task RefuseAsync(string command, string reason)
        {
            var reply = await terminal.RunAsync(command);
            sim.Require(reply.ExitCode == 1 && reply.Says(reason), $"{command}: {reply}");
        }

        async Task DeleteAsync(Row row)
        {
            row.BeginReplacing(Content.Empty);
            await DeleteEntryAsync($"{row}");
            row.EndReplacing(isDone: true);
        }

        async Task DeleteEntryAsync(string grain)
        {
            var entry = JsonNode.Parse((await terminal.RequireAsync($"state get {grain}")).Output)!;
            await terminal.RequireAsync($"state delete {grain} {entry["name"]} --etag {entry["etag"]}");
        }
    }

    [Scenario]
    public static async Task A_listing_is_refused_while_the_old_store_may_have_more(Simulation sim)
    {
        var (world, row) = await StartOpenMoveAsync(sim);

        var (moving, other) = (ListAsync(row.Grain.Type), ListAsync(GrainType.Create("shelf")));

        await Task.WhenAny(moving);
        sim.Require(moving.Exception?.InnerException is ReplicationUnavailableException, "The listing was not refused.");
        sim.Require(await other == 0, "The listing of another provider's grains is not empty.");

        Task<int> ListAsync(GrainType type) =>
            world.Deployment.CallAsync(services => services.GetRequiredService<IStateListing>().ListAsync(type).CountAsync().AsTask());
    }

    [Scenario]
    public static async Task After_a_migration_the_schedule_takes_a_backup_that_needs_no_old_store(Simulation sim)
    {
        var settings = Settings.Default(sim) with { Silos = 1, Store = StorePhase.Before };
        var world = new ApplicationWorld(sim, settings, []);
        var (terminal, folder) = (world.Terminal, Directory.CreateDirectory(sim.PathOf("backups")).FullName);
        await world.StartAsync();
        var row = new Row(world.Deployment, world.Findings, Kind.Named("stored"), "x");
        sim.Require(await row.AddAsync(), $"{row} was not written.");

        // The row without a class keeps the migration open.
        await PutAsync(world, GrainId.Create("gone", "x"), "gone");
        await world.Deployment.RestartAsync(settings with
        {
            Store = StorePhase.MovingIn,
            More = silo => silo.Configure<RaftReplicationOptions>(options => options.Backups.Folder = folder),
        });
        await sim.Delay(Seconds(10));
        var during = await terminal.RequireAsync("status");
        await terminal.RequireAsync("stores accept move-in/reminders");
        await sim.Delay(Seconds(10));
        await terminal.RequireAsync("stores accept move-in/storage/Default");
        await terminal.RequireAsync("stores --check");
        await sim.Delay(Seconds(30));
        var (after, files) = (await terminal.RequireAsync("status"), Directory.GetFiles(folder, "*.backup"));
        sim.Require(files.Length == 2, $"The schedule has taken {files.Length} backups.");
        sim.Require(during.Says("needs the old store") && !after.Says("needs the old store"), $"{during} {after}");

        settings.OldStore.Erase();
        await world.Deployment.ReplaceAllAsync(
            settings with { Store = StorePhase.Here, RestoreFrom = files.Max(StringComparer.Ordinal) });
        await row.CheckAsync();
    }

    [Scenario]
    public static async Task Usage_and_partial_backups_do_not_hide_the_old_store(Simulation sim)
    {
        var terminal = (await StartOpenMoveAsync(sim)).World.Terminal;

        var backup = await terminal.RunAsync($"backup {terminal.NewFile()} --group {Settings.Group}");
        var usage = await terminal.RequireAsync("usage");

        sim.Require(!backup.IsDone && backup.Says("Take a whole backup") && usage.Says("has not copied all data"), $"{backup} {usage}");
    }

    [Scenario]
    public static async Task A_silo_with_a_wrong_hasher_for_the_old_store_starts_no_grain_empty(Simulation sim)
    {
        var (world, _) = await StartOpenMoveAsync(sim);
        var (old, grain) = (world.Settings.OldStore, GrainId.Create("stored", "uncopied"));
        old.HasOtherHashes = true;
        await PutAsync(world, grain, "stored");

        await world.Deployment.RestartAsync(world.Settings);

        var row = new Row(world.Deployment, world.Findings, Kind.Named("stored"), "uncopied");
        sim.Require(!await row.AddAsync(), $"{row} has started empty.");
        old.HasOtherHashes = false;
        sim.Require(await row.AddAsync(), $"{row} fails with the right hasher: {row.LastError}");
    }

    [Scenario]
    public static async Task A_second_reminder_provider_keeps_the_old_store_needed(Simulation sim)
    {
        var (world, row) = await StartBeforeAsync(sim);
        await world.Settings.OldStore.UpsertRow(
            new() { GrainId = row.Grain, ReminderName = "r", StartAt = DateTime.UtcNow.AddDays(9), Period = TimeSpan.FromDays(1) });

        await world.Deployment.RestartAsync(world.Settings with { Store = StorePhase.MovingIn, More = world.Settings.NextStore.AddReminders });

        var reply = await world.Terminal.RequireAsync("stores --check", "another reminder provider");
        sim.Require(!reply.IsDone, $"{reply}");
        await world.Deployment.RestartAsync(world.Settings with { More = null });
        await world.Terminal.RequireAsync("stores --check");
    }

    [Scenario]
    public static async Task The_old_store_does_not_undo_a_deletion_by_the_tool(Simulation sim)
    {
        var (world, row) = await StartBeforeAsync(sim);
        var (terminal, line) = (world.Terminal, world.Terminal.NewFile());
        await world.Deployment.RestartAsync(world.Settings with { Store = StorePhase.Here, DeletesOnClear = true });
        await File.WriteAllTextAsync(line, $$"""{"grain":"{{row}}","name":"stored","value":{"All":[1]} }""");
        await terminal.RequireAsync($"import {line}");
        var entry = JsonNode.Parse((await terminal.RequireAsync($"state get {row}")).Output)!;
        await terminal.RequireAsync($"state delete {row} stored --etag {entry["etag"]}");

        await world.Deployment.RestartAsync(world.Settings with { Store = StorePhase.MovingIn });

        var reply = await terminal.RequireAsync($"state get {row}", "may have been cleared");
        sim.Require(!reply.IsDone, $"The state is back: {reply}");
        await terminal.RequireAsync("stores --check", "may have been cleared");
        await terminal.RequireAsync("stores accept move-in/storage/Default");
        await row.CheckAsync();
    }

    private static async Task<(ApplicationWorld World, Row Row)> StartBeforeAsync(Simulation sim)
    {
        var world = new ApplicationWorld(sim, Settings.Default(sim) with { Silos = 1, Store = StorePhase.Before, Place = Settings.Group }, []);
        await world.StartAsync();
        var row = new Row(world.Deployment, world.Findings, Kind.Named("stored"), "kept");
        sim.Require(await row.AddAsync(), $"{row} was not written.");
        return (world, row);
    }

    /// <summary>A row without a class keeps the move of the states open. The reminders are copied.</summary>
    private static async Task<(ApplicationWorld World, Row Row)> StartOpenMoveAsync(Simulation sim)
    {
        var (world, row) = await StartBeforeAsync(sim);
        await PutAsync(world, GrainId.Create("gone", "x"), "gone");
        await world.Deployment.RestartAsync(world.Settings with { Store = StorePhase.MovingIn });
        await world.Terminal.RequireAsync("stores --check", "No grain will read 1 rows");
        await world.Terminal.RequireAsync("stores --check", "has nothing for this provider");
        return (world, row);
    }

    private static Task<bool> PutAsync(ApplicationWorld world, GrainId grain, string name) => world.Deployment.CallAsync(async services =>
    {
        await world.Settings.OldStore.Open(services).WriteStateAsync(name, grain, new GrainState<Numbers>(new()));
        return true;
    });
}
