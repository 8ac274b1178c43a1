using System.Text.Json.Nodes;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>docs/repair/undo.md, with the accounts of docs/build/transfers.md.</summary>
internal sealed class Undos(Simulation sim, ApplicationWorld world, PointStore store)
{
    private Terminal Terminal => world.Terminal;

    private ApplicationWorld World => world;

    private PointStore Store => store;

    [Scenario]
    public static async Task The_minute_is_found_the_damage_undone_and_each_repeated_transfer_counts_once(Simulation sim)
    {
        var it = await StartAsync(sim);
        await it.AddAsync("ann", 100);
        await it.PayAsync(0, "ann", "cy", keepSeconds: 100);
        for (var id = 1; id <= 4; id++)
        {
            await it.PayAsync(id, "ann", "bob", lost: id > 2 ? 3 : 0);
            await sim.Delay(Seconds(15));
        }

        // The id of the first transfer expires after the last change of the balances.
        await sim.Delay(Seconds(90));
        var changes = await it.HistoryAsync("purse/bob --since 2h");
        var cents = changes.ConvertAll(change => (long)change["value"]!["Cents"]!);
        sim.Require(cents is [10, 20, 27, 34], string.Join('\n', changes));
        var good = await it.MergeAsync($"{changes[2]["after"]}");
        var revert = $"state revert --to {good} --bad {await it.MergeAsync($"{changes[3]["time"]}")} --yes";
        await it.RunAsync(revert, 1, "changed\tpurse/ann\toutcomes", "--by-value", "Nothing was written");
        await it.RunAsync($"{revert} --by-value --whole-grains", 0, "Put back 3 entries");
        await sim.Delay(Seconds(30));
        await it.RunAsync($"{revert} --by-value", 0, "3 have their former value");

        for (var id = 1; id <= 4; id++)
            await it.PayAsync(id, "ann", "bob");
        await it.RequireBalancesAsync(("ann", 50), ("bob", 40), ("cy", 10));
    }

    [Scenario]
    public static async Task A_grain_that_keeps_its_balance_keeps_the_id_of_its_transfer(Simulation sim)
    {
        var it = await StartAsync(sim);
        await it.AddAsync("ann", 100);
        var good = await it.BackUpAsync();
        await it.PayAsync(1, "ann", "bob");
        await it.AddAsync("cy", 5);
        var revert = $"state revert --to {good} --bad {await it.BackUpAsync()} --skip-changed --yes";
        await it.AddAsync("ann", 1);
        await it.AddAsync("bob", 1);

        await it.RunAsync($"{revert} --whole-grains false --dry-run", 1, "splits purse/ann", "--whole-grains");
        await it.RunAsync($"{revert} --by-value", 1, "kept\tpurse/ann\toutcomes", "0 entries, and deleted 1");

        await it.PayAsync(1, "ann", "bob");
        await it.RequireBalancesAsync(("ann", 91), ("bob", 11), ("cy", 0));
    }

    [Scenario]
    public static async Task A_write_during_a_revert_by_value_stays_and_its_grain_is_whole_or_named(Simulation sim)
    {
        var it = await StartAsync(sim);
        List<string> keys = [.. Enumerable.Range(0, 30).Select(key => $"w{key}")];
        await Task.WhenAll(keys.Select(key => it.AddAsync(key, 100)));

        // Half of the dictionaries are put back, and the others deleted.
        await Task.WhenAll(keys.Where((_, order) => order % 2 == 0).Select(key => it.PayAsync(0, key, key)));
        var good = await it.BackUpAsync();
        await Task.WhenAll(keys.Select(key => it.PayAsync(1, key, "shop")));
        var bad = await it.BackUpAsync();
        await Task.WhenAll(keys.Select(key => it.AddAsync(key, 5)));
        await Task.WhenAll(keys.Select(key => it.AddAsync(key, -5)));

        // A write begins every 50 ms and takes 300 ms, so some are under way at each step of the command.
        foreach (var silo in it.World.Deployment.Silos)
            silo.Machine.Disk.FlushTime = Ms(300);
        var paying = Task.WhenAll(keys.Select(async (key, order) =>
        {
            await sim.Delay(Ms(50 * order));
            await it.AddAsync(key, 1);
        }));
        await sim.Delay(Ms(100));
        var reply = await it.RunAsync(
            $"state revert --to {good} --bad {bad} --by-value --whole-grains --skip-changed --yes", 1, "Kept with its grain");
        await paying;

        await Task.WhenAll(keys.Select(key => it.PayAsync(1, key, "shop")));
        await it.RequireBalancesAsync([.. keys.Select(key => (key, reply.Says($"has split purse/{key}:") ? 81L : 91))]);
    }

    [Scenario]
    public static async Task Expired_items_are_no_change_by_value_but_a_removed_one_is(Simulation sim)
    {
        var it = await StartAsync(sim);
        await it.AddAsync("ann", 100);
        string[] keys = ["expired", "trimmed"];
        foreach (var key in keys)
            await UseAsync(key, log => log.SetLimitsAsync(new() { MaxAge = Seconds(100) }).AsTask());
        await AppendAsync(1);
        await sim.Delay(Seconds(60));
        await AppendAsync(2);
        var good = await it.BackUpAsync();
        await AppendAsync(3);
        await it.PayAsync(1, "ann", "bob", keepSeconds: 20);
        var revert = $"state revert --to {good} --bad {await it.BackUpAsync()} --skip-changed --yes";
        await sim.Delay(Seconds(60));
        await UseAsync("trimmed", log => log.DequeueManyAsync(1).AsTask());

        await it.RunAsync($"{revert} --dry-run", 1, "changed\tjobs/expired");
        await it.RunAsync($"{revert} --by-value", 1, "changed\tjobs/trimmed", "after the second backup: 1.");

        await UseAsync("expired", async log => sim.Require(await log.DequeueManyAsync(9) is [{ Value: 2 }], "The queue differs."));
        await it.RequireBalancesAsync(("ann", 100), ("bob", 0));

        Task AppendAsync(int item) => Task.WhenAll(keys.Select(key => UseAsync(key, log => log.EnqueueAsync(item).AsTask())));

        Task UseAsync(string key, Func<IReplicatedQueue<int>, Task> use) => it.World.Deployment.Silos[0].CallAsync(async services =>
        {
            var group = services.GetRequiredService<IReplicationGroup>();
            await use(group.GetQueue(new LogReference<int>(GrainId.Create("jobs", key), "queue")));
            return true;
        });
    }

    [Scenario]
    public static async Task A_history_goes_across_backups_moves_and_a_gap(Simulation sim)
    {
        var it = await StartAsync(sim, schedule: "* * * * *");
        await it.AddAsync("ann", 100);
        await it.PayAsync(1, "ann", "bob");
        await sim.Delay(Seconds(15));
        await it.Terminal.RequireAsync($"backup {it.Store.Folder}/by-hand.backup");
        await it.Terminal.RequireAsync("move states/default --shards 2 --yes");
        await sim.Delay(Seconds(70));
        await it.AddAsync("ann", 1);
        await sim.Delay(Seconds(70));
        await it.Terminal.RequireAsync("state delete-all --type purse --name outcomes --yes");
        await sim.Delay(Seconds(70));
        it.Store.IsDown = true;

        var changes = await it.HistoryAsync("purse/ann --since 1d");
        sim.Require(Describe(changes) == "created account 90, created outcomes 1, changed account 91, deleted outcomes", Describe(changes));
        var newest = await it.HistoryAsync("purse/ann");
        sim.Require(Describe(newest) == "first account 91", Describe(newest));
        var older = await it.HistoryAsync($"purse/ann account --since {changes[0]["point"]} --until {changes[2]["after"]}");
        sim.Require(Describe(older) == "first account 90", Describe(older));

        var lost = it.Store.Files.GetAt(1).Key;
        File.Delete(Path.Combine(it.Store.Folder, lost));
        await it.RunAsync($"state history purse/ann --from {it.Store.Folder} --since 1d", 3, $"GAP: {lost}", "Cents: 90 -> 91");

        static string Describe(List<JsonNode> lines) => string.Join(
            ", ", lines.Select(line => $"{line["change"]} {line["name"]} {line["items"] ?? line["value"]?["Cents"]}".Trim()));
    }

    private static async Task<Undos> StartAsync(Simulation sim, string schedule = "17 4 29 2 *")
    {
        var store = new PointStore(sim);
        var settings = Settings.Default(sim) with
        {
            Points = store,
            More = silo => silo.Services.PostConfigure<RaftReplicationOptions>(options =>
            {
                options.Backups.Schedule = schedule;
                options.Backups.KeepLast = 20;
            }),
        };
        var world = new ApplicationWorld(sim, settings, []);
        await world.StartAsync();
        await world.Points!.MergeNextAsync();
        return new(sim, world, store);
    }

    private Task<T> CallAsync<T>(string key, Func<IPurse, Task<T>> call) =>
        world.Deployment.CallAsync(services => call(services.GetRequiredService<IGrainFactory>().GetGrain<IPurse>(key)));

    private Task<bool> AddAsync(string key, long cents) => CallAsync(key, purse => purse.Add(cents));

    /// <summary>Transfers 10 cents.</summary>
    private async Task PayAsync(int id, string from, string to, long lost = 0, int keepSeconds = 100_000) => sim.Require(
        await CallAsync(from, purse => purse.Transfer(id, to, 10, lost, Seconds(keepSeconds))), $"Transfer {id} was refused.");

    private async Task RequireBalancesAsync(params (string Key, long Cents)[] expected)
    {
        foreach (var (key, cents) in expected)
        {
            var found = await CallAsync(key, purse => purse.Balance());
            sim.Require(found == cents, $"{key} has {found}, and should have {cents}.");
        }
    }

    private async Task<Reply> RunAsync(string command, int exitCode, params string[] texts)
    {
        var reply = await Terminal.RunAsync(command);
        sim.Require(reply.ExitCode == exitCode && texts.All(reply.Says), $"{command}: {reply}");
        return reply;
    }

    private async Task<List<JsonNode>> HistoryAsync(string arguments)
    {
        var reply = await RunAsync($"state history {arguments} --from {store.Folder} --json", 0);
        return [.. reply.Output.Trim().Split('\n').Select(line => JsonNode.Parse(line)!)];
    }

    private async Task<string> MergeAsync(string until)
    {
        var file = Terminal.NewFile();
        await RunAsync($"merge {store.Folder} {file} --until {until}", 0);
        return file;
    }

    private async Task<string> BackUpAsync()
    {
        var file = Terminal.NewFile();
        await Terminal.RequireAsync($"backup {file}");
        return file;
    }
}
