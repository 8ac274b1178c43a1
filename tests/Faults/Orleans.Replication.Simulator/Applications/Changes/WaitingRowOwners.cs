using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Providers.Storage.Migrations;
using Orleans.Storage;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Only what was meant is deleted or replaced, also where a row of a SQL database does not name its grain type.</summary>
internal static class WaitingRowOwners
{
    /// <summary>Its class is not deployed. Its row has the key of a visitor's, but no visitor can read it.</summary>
    private static readonly GrainId Invoice = GrainId.Create("invoice", "other");

    [Scenario]
    public static async Task The_row_of_another_class_outlives_a_change_of_the_visitor_with_its_key(Simulation sim, Way way)
    {
        var it = await MigrateAsync(sim, way == Way.Expiry ? Declarations.Short : null);
        var (terminal, file) = (it.World.Terminal, it.World.Terminal.NewFile());
        await File.WriteAllTextAsync(file, LineOf("other"));
        if (way == Way.Expiry)
            await it.RequireAsync(() => it.RunAsync("expiry"), "1 deleted");
        else if (way != Way.DeleteAll)
            await terminal.RequireAsync(way == Way.Import ? $"import {file}" : $"state put {file} --etag none");
        if (way == Way.Delete)
        {
            var etag = System.Text.Json.Nodes.JsonNode.Parse(
                (await terminal.RequireAsync("state get visitor/other seen")).Output)!["etag"];
            await terminal.RequireAsync($"state delete visitor/other seen --etag {etag}");
        }

        var reply = await terminal.RequireAsync("state delete-all --type visitor --yes");
        sim.Require(reply.Says("1 rows of a former store"), $"The row without an owner is not counted: {reply}");
        await sim.Delay(2 * Declarations.Short);
        var invoice = await UseAsync(it, (storage, state) => storage.ReadStateAsync(VisitorGrain.Stored, Invoice, state));
        sim.Require(invoice.All is [100] && !await it.ExistsAsync("own", false), "The invoice is lost, or the visitor stays.");
    }

    [Scenario]
    public static async Task An_index_ignores_a_row_that_its_class_cannot_read(Simulation sim)
    {
        var it = await MigrateAsync(sim, Seconds(400));
        await it.RequireHitsAsync(false, "x:own");
        await it.RequireAsync(it.FindAlarmAsync, "no alarm");
    }

    [Scenario]
    public static async Task An_import_keeps_the_states_that_wait_in_rows(Simulation sim)
    {
        // The key 42 reads as a number, so its row fits several grains.
        var it = await MigrateAsync(sim, expiry: null, "42");
        var file = it.World.Terminal.NewFile();
        await File.WriteAllLinesAsync(file, [LineOf("own"), LineOf("42"), LineOf("new")]);
        var refused = await it.World.Terminal.RunAsync($"import {file}");
        var reply = await it.World.Terminal.RequireAsync($"import {file} --keep-existing");
        var numbers = await it.Silos[0].CallAsync(
            services => Task.WhenAll(((string[])["own", "42", "new"]).Select(key => VisitorGrain.In(services, key).Read(false))));
        sim.Require(
            !refused.IsDone && reply.Says("Kept 2") && numbers is [1, 1, 7], $"{string.Join(' ', numbers)} after: {reply}");
    }

    [Scenario]
    public static async Task A_deletion_by_prefix_shows_integer_keys_and_refuses_an_impossible_prefix(Simulation sim)
    {
        var it = await RuledCluster.StartAsync(sim, settings => settings with { Silos = 1 });
        var (terminal, file) = (it.World.Terminal, it.World.Terminal.NewFile());
        await File.WriteAllTextAsync(file, """{"provider":"storage/Default","grain":"letter/42+a","name":"x","value":{}}""");
        await terminal.RequireAsync($"import {file}");
        foreach (var prefix in (string[])["2a+", "042", "4-2", "+"])
        {
            var refused = await terminal.RunAsync($"state delete-all --type letter --prefix {prefix} --yes");
            sim.Require(refused.ExitCode == 2 && refused.Says("42 is 2A"), $"{refused}");
        }

        sim.Require(
            (await terminal.RequireAsync("state delete-all --type letter --prefix 2A+ --yes")).Says("No entry"),
            "2A+ is refused.");
        var reply = await terminal.RequireAsync("state delete-all --type letter --prefix 42+ --yes");
        sim.Require(reply.Says("letter/42+a (the key is 66)") && reply.Says("Deleted 1"), $"{reply}");
    }

    private static string LineOf(string key) => $$$"""{"grain":"visitor/{{{key}}}","name":"seen","value":{"Number":7}}""";

    private static async Task<RuledCluster> MigrateAsync(Simulation sim, TimeSpan? expiry, params string[] further)
    {
        var it = await RuledCluster.StartAsync(
            sim, settings => settings with { Silos = 1, Store = StorePhase.Before, OldStore = new(sim, OldKeys.AdoNet) });
        foreach (var key in further.Append("own"))
            await it.WriteAsync(key, false, "x");
        await UseAsync(it, (storage, state) =>
        {
            state.State!.All.Add(100);
            return storage.WriteStateAsync(VisitorGrain.Stored, Invoice, state);
        });
        await it.BeginMoveInAsync();
        await it.World.Terminal.RequireAsync("stores --check", "needs attention");
        await it.World.Terminal.RequireAsync("stores accept move-in/storage/Default");
        await it.World.Terminal.RequireAsync("stores --check");
        await it.World.Deployment.RestartAsync(it.World.Settings with { Store = StorePhase.Here, Expiry = expiry });
        return it;
    }

    private static Task<Numbers> UseAsync(RuledCluster it, Func<IGrainStorage, GrainState<Numbers>, Task> use) =>
        it.Silos[0].CallAsync(async services =>
        {
            var state = new GrainState<Numbers>(new());
            await use(services.GetRequiredService<IGrainStorage>(), state);
            return state.State!;
        });
}

internal interface ILetter : IGrainWithIntegerCompoundKey;

internal sealed class LetterGrain : Grain, ILetter;
