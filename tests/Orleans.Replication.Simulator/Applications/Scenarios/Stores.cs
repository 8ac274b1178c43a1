using System.Text.Json.Nodes;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>The data commands during moves from and to other stores.</summary>
internal static class Stores
{
    [Scenario]
    public static async Task Data_commands_take_part_in_a_move_or_refuse(Simulation sim)
    {
        var settings = Settings.Default(sim) with
        {
            Silos = 1,
            Store = StorePhase.Before,
            OldStore = new(sim, Providers.Storage.Moves.OldKeys.AdoNet),
        };
        var world = new ApplicationWorld(sim, settings, []);
        var terminal = world.Terminal;
        await world.StartAsync();
        var (kept, early, late) = (await CreateAsync("kept"), await CreateAsync("early"), await CreateAsync("late"));
        await world.Deployment.CallAsync(async services =>
        {
            await settings.OldStore.Open(services).WriteStateAsync("gone", GrainId.Create("gone", "x"), new GrainState<Numbers>(new()));
            return true;
        });

        // The row without a class keeps the move open.
        await world.Deployment.RestartAsync(settings with { Store = StorePhase.MovingIn });
        await terminal.RequireAsync("stores --check", "No grain will read 1 rows");
        var (backup, line) = (terminal.NewFile(), terminal.NewFile());
        await terminal.RequireAsync($"backup {backup}");
        foreach (var command in (string[])["state list", $"export {terminal.NewFile()} --from {backup}", $"state get {kept} --from {backup}"])
            await RefuseAsync(command, "has not copied all data");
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
}
