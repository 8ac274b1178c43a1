using System.Text;
using System.Text.Json.Nodes;

namespace Orleans.Replication.Simulator.Applications;

/// <summary><c>state revert</c> with <c>--member</c>, <c>--grains</c> and <c>--keep-deleted</c> (docs/repair/undo.md).</summary>
internal sealed class MemberUndos(SenderCluster cluster, string type)
{
    private static readonly Sender Good = new()
    {
        Home = new("High Street", "York"),
        Outbox = [new(1), new(2)],
        Prices = new() { ["tea"] = 3, ["a.b"] = 4 },
    };

    private static readonly Sender Blanked = Good with { Home = new(null, "York") };

    private Simulation Sim => cluster.World.Sim;

    [Scenario]
    public static Task A_member_of_a_JSON_state_goes_back_and_all_else_stays(Simulation sim) =>
        RunAsync(sim, Senders.Stored, isBinary: false, it => it.RepairStreetsAsync());

    [Scenario]
    public static Task A_member_of_a_binary_state_goes_back_and_all_else_stays(Simulation sim) =>
        RunAsync(sim, Senders.Stored, isBinary: true, it => it.RepairStreetsAsync());

    [Scenario]
    public static Task A_member_of_a_replicated_state_goes_back_and_all_else_stays(Simulation sim) =>
        RunAsync(sim, Senders.Replicated, isBinary: true, it => it.RepairStreetsAsync());

    [Scenario]
    public static Task Lists_objects_and_keys_go_back_in_JSON(Simulation sim) =>
        RunAsync(sim, Senders.Stored, isBinary: false, it => it.RepairCollectionsAsync());

    [Scenario]
    public static Task Lists_objects_and_keys_go_back_in_a_binary_state(Simulation sim) =>
        RunAsync(sim, Senders.Replicated, isBinary: true, it => it.RepairCollectionsAsync());

    [Scenario]
    public static Task An_edited_dry_run_selects_the_grains(Simulation sim) => RunAsync(sim, Senders.Stored, isBinary: false, async it =>
    {
        var revert = await it.DamageAsync(Good, Blanked, "a", "b b", "c") + " --member Home.Street";
        var dryRun = (await it.RunAsync($"{revert} --dry-run", 0, "Home.Street: \"High Street\" -> null")).Output;
        var edited = string.Join("\r\n", dryRun.Split('\n').Where(line => !line.Contains("sender/c", StringComparison.Ordinal)));

        await it.RunAsync($"{revert} --grains {await it.SaveAsync("", Encoding.UTF8)} --yes", 0, "lists no grain");
        await it.RunAsync($"{revert} --grains {await it.SaveAsync("sender/a\nsender/x", Encoding.UTF8)} --yes", 2, "Line 2", "Nothing was written");
        var misnamed = await it.SaveAsync(edited.Replace("storage/Default", "storage/Other", StringComparison.Ordinal), Encoding.UTF8);
        await it.RunAsync($"{revert} --grains {misnamed} --yes", 2, "which neither backup has");
        var whole = await it.SaveAsync(edited, Encoding.UTF8);
        await it.RunAsync($"{revert} --member Home --grains {whole} --yes", 2, "does not show 'Home'");
        await it.RunAsync($"{revert} --prefix c --grains {whole} --yes", 0, "2 lines of --grains select nothing");
        await it.RunAsync($"{revert} --grains {await it.SaveAsync(edited, Encoding.Unicode)} --yes", 0, "members of 2 entries");

        await it.RequireStreetsAsync(("a", "High Street"), ("b b", "High Street"), ("c", null));
        await it.RunAsync(revert.Replace("Home.Street", "home.street", StringComparison.Ordinal), 2, "has the member 'home.street'");
    });

    [Scenario]
    public static Task A_revert_of_whole_entries_can_keep_the_deleted_ones_away(Simulation sim) =>
        RunAsync(sim, Senders.Stored, isBinary: false, async it =>
        {
            await it.ReplaceAsync(Good, "damaged", "cleared", "deleted", "later");
            var good = await it.BackUpAsync();
            await it.ReplaceAsync(Blanked, "damaged", "later");
            await it.DeleteAsync("cleared");
            await it.RunAsync("state delete-all --type sender --prefix deleted --yes", 0);
            var revert = $"state revert --to {good} --bad {await it.BackUpAsync()} --type sender";
            await it.DeleteAsync("later");

            await it.RunAsync($"{revert} --keep-deleted --dry-run", 0, "deleted\tsender/cleared", "deleted\tsender/deleted");
            await it.RunAsync($"{revert} --keep-deleted --yes", 0, "Put back 1 entries", "3 stay deleted");
            await it.RequireStreetsAsync(("damaged", "High Street"), ("cleared", null), ("deleted", null), ("later", null));
            await it.RunAsync($"{revert} --skip-changed --yes", 1, "Put back 2 entries", "changed\tsender/later");
        });

    [Scenario]
    public static async Task No_write_beside_the_revert_of_a_member_is_lost_also_when_a_silo_dies(Simulation sim)
    {
        var cluster = await SenderCluster.StartAsync(sim, SenderRules.None);
        var it = new MemberUndos(cluster, sim.Pick(Senders.Types));
        string[] keys = ["a", "b", "c", "d"];
        var revert = await it.DamageAsync(Good, Blanked, keys) + " --member Home.Street --yes";
        var isOver = false;
        var paying = Task.WhenAll(keys.Select(PayAsync));
        var reverting = cluster.Terminal.RequireAsync(revert);
        await sim.Delay(Ms(sim.Between(20, 60)));
        sim.Spawn(cluster.Silos[2].StartAsync);
        await reverting;
        isOver = true;

        foreach (var (key, (acknowledged, tried)) in keys.Zip(await paying))
        {
            await cluster.Deployment.WaitForAsync(cluster.Silos, "ready");
            var state = await it.ReadAsync(key);
            sim.Require(state.Attempts >= acknowledged && state.Attempts <= tried && state.Home == Good.Home, $"{acknowledged} of {tried}: {state}");
        }

        async Task<(int Acknowledged, int Tried)> PayAsync(string key)
        {
            int acknowledged = 0, tried = 0;
            for (; !isOver; tried++, await sim.Delay(Ms(sim.Between(1, 30))))
                acknowledged += await cluster.Deployment.TryCallAsync(services => it.In(services, key).Count()) is null ? 1 : 0;
            return (acknowledged, tried);
        }
    }

    [Scenario]
    public static async Task A_binary_record_with_a_member_of_a_later_build_is_left_alone(Simulation sim)
    {
        var it = await DeviceCluster.StartAsync(sim, settings => settings with { Silos = 1 }, stores: false);
        var (good, bad) = (it.Terminal.NewFile(), it.Terminal.NewFile());
        await it.ResetAsync();
        await it.Terminal.RequireAsync($"backup {good}");
        await it.RequireStartAsync(it.Silos[0], it.With(typeof(DeviceBuilds.WithLevel)));
        await it.ActivateAsync();
        await it.RequireStartAsync(it.Silos[0], it.With(typeof(DeviceBuilds.First)));
        await it.Terminal.RequireAsync($"backup {bad}");
        var revert = $"state revert --to {good} --bad {bad} --member Status --yes";

        var reply = await it.Terminal.RunAsync(revert);
        sim.Require(reply.ExitCode == 1 && reply.Says("not exact\tdevice/a") && reply.Says("this build lacks"), $"{reply}");
        await it.RequireActiveAsync();

        await it.RequireStartAsync(it.Silos[0], it.With(typeof(DeviceBuilds.WithLevel)));
        reply = await it.Terminal.RunAsync(revert);
        sim.Require(reply.IsDone && reply.Says("members of 1 entries"), $"{reply}");
    }

    private static async Task RunAsync(Simulation sim, string type, bool isBinary, Func<MemberUndos, Task> run) => await run(
        new(await SenderCluster.StartAsync(sim, SenderRules.None, settings => settings with { Silos = 1, StoresBinary = isBinary }), type));

    private async Task RepairStreetsAsync()
    {
        var shared = Good with { Billing = Good.Home };
        await ReplaceAsync(Good, "paid", "moved", "erased", "erased-later", "healed", "untouched", "homeless");
        await ReplaceAsync(shared, "shared");
        var good = await BackUpAsync();
        await ReplaceAsync(Blanked with { Attempts = 1 }, "paid", "moved", "erased-later", "healed", "new");
        await ReplaceAsync(Good with { Attempts = 1 }, "untouched");
        await ReplaceAsync(Good with { Home = null }, "homeless");
        await ReplaceAsync(Blanked with { Billing = Blanked.Home }, "shared");
        await DeleteAsync("erased");
        var revert = $"state revert --to {good} --bad {await BackUpAsync()} --member Home.Street";
        await ReplaceAsync(Blanked with { Attempts = 2, Home = new(null, "Leeds") }, "paid");
        await ReplaceAsync(Good with { Home = new("New Road", "York") }, "moved");
        await ReplaceAsync(Good, "healed");
        await DeleteAsync("erased-later");

        var lines = (await RunAsync($"{revert} --dry-run --json", 1)).Output.Trim().Split('\n').SkipLast(1).Select(line => JsonNode.Parse(line)!);
        var steps = string.Join(' ', lines.Select(line => $"{$"{line["grain"]}".Split('/')[1]}:{line["step"]}").Order(StringComparer.Ordinal));
        Sim.Require(steps == "erased-later:deleted healed:done homeless:notExact moved:changed paid:putBack shared:notExact", steps);
        await RunAsync($"{revert} --yes", 1, "members of 1 entries", "several members share", "object around it is missing");

        var paid = await ReadAsync("paid");
        Sim.Require(paid is { Attempts: 2, Home.City: "Leeds", Outbox.Length: 2, Prices.Count: 2 }, $"{paid}");
        await RequireStreetsAsync(("paid", "High Street"), ("moved", "New Road"), ("shared", null), ("new", null));
        foreach (var key in (string[])["erased", "erased-later"])
            Sim.Require(await ReadAsync(key) is { Home: null, Outbox: [] }, $"'{key}' has come back.");
        await RunAsync($"{revert} --yes", 1, "2 have their former values already", "Nothing was written");
    }

    private async Task RepairCollectionsAsync()
    {
        var damaged = new Sender { Billing = new("Wrong", "Hull"), Outbox = [new(9)], Prices = new() { ["tea"] = 0, ["new"] = 1 } };
        var revert = await DamageAsync(Good, damaged, "a");
        await ReplaceAsync(damaged with { Prices = new(damaged.Prices) { ["later"] = 7 } }, "a");

        await RunAsync($"{revert} --member Outbox[0] --yes", 2, "a list goes back whole");
        await RunAsync($"{revert} --member Home --member Home.City --member Outbox --member Prices.tea --member Prices[\"a.b\"] "
            + "--member Prices[new] --yes", 0, "members of 1 entries");

        var state = await ReadAsync("a");
        var prices = string.Join(' ', state.Prices.Select(price => $"{price.Key}={price.Value}").Order(StringComparer.Ordinal));
        Sim.Require(prices == "a.b=4 later=7 tea=3", prices);
        Sim.Require(state.Home == Good.Home && state.Billing == damaged.Billing && state.Outbox.SequenceEqual(Good.Outbox), $"{state}");
    }

    /// <returns>The command that names the backups from before and after.</returns>
    private async Task<string> DamageAsync(Sender good, Sender bad, params string[] keys)
    {
        await ReplaceAsync(good, keys);
        var before = await BackUpAsync();
        await ReplaceAsync(bad, keys);
        return $"state revert --to {before} --bad {await BackUpAsync()} --type {type}";
    }

    private ISender In(IServiceProvider services, string key) => Senders.In(services, GrainId.Create(type, key));

    private Task<Sender> ReadAsync(string key) => cluster.Deployment.CallAsync(services => In(services, key).Read());

    private async Task ReplaceAsync(Sender state, params string[] keys)
    {
        foreach (var key in keys)
        {
            var error = await cluster.Deployment.TryCallAsync(services => In(services, key).Replace(state));
            Sim.Require(error is null, $"{error}");
        }
    }

    private async Task DeleteAsync(string key)
    {
        var line = JsonNode.Parse((await RunAsync($"state get {type}/{key}", 0)).Output)!;
        await RunAsync($"state delete {type}/{key} --etag {line["etag"]}", 0);
    }

    private async Task RequireStreetsAsync(params (string Key, string? Street)[] expected)
    {
        foreach (var (key, street) in expected)
        {
            var found = (await ReadAsync(key)).Home?.Street;
            Sim.Require(found == street, $"'{key}' has the street '{found}'.");
        }
    }

    private async Task<string> BackUpAsync()
    {
        var file = cluster.Terminal.NewFile();
        await cluster.Terminal.RequireAsync($"backup {file}");
        return file;
    }

    private async Task<string> SaveAsync(string text, Encoding encoding)
    {
        var file = cluster.Terminal.NewFile();
        await File.WriteAllTextAsync(file, text, encoding);
        return file;
    }

    private async Task<Reply> RunAsync(string command, int exitCode, params string[] texts)
    {
        var reply = await cluster.Terminal.RunAsync(command);
        Sim.Require(reply.ExitCode == exitCode && texts.All(reply.Says), $"{command}: {reply}");
        return reply;
    }
}
