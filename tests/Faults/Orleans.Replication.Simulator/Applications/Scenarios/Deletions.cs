using Microsoft.Extensions.DependencyInjection;

namespace Orleans.Replication.Simulator.Applications;

/// <summary><c>state delete-all</c> removes what a grain type has stored.</summary>
internal static class Deletions
{
    [Scenario]
    public static async Task An_interrupted_deletion_by_type_is_repeated_on_nearly_full_disks(Simulation sim)
    {
        const string Command = "state delete-all --type gone --prefix a --yes";
        const string Reminder = """{"startAt":"2100-01-01T00:00:00Z","period":"1.00:00:00"}""";
        var settings = Settings.Default(sim) with { Silos = 4, HasShards = true, Place = Settings.Set };
        var world = new ApplicationWorld(sim, settings, [Kind.Named("stored"), Kind.Named("reminded")]);
        await world.StartAsync();
        var (silos, file) = (world.Deployment.Silos, world.Terminal.NewFile());
        string[] spared = ["gone/b1", "gone/ba", "gone2/a1", "gon/ea1"];
        var grains = Enumerable.Range(0, 30).Select(key => $"gone/a{key}").Concat(spared);
        await File.WriteAllLinesAsync(file, grains.SelectMany(grain => (string[])
        [
            $$"""{"provider":"storage/Default","grain":"{{grain}}","name":"x","value":{} }""",
            $$"""{"provider":"reminders","grain":"{{grain}}","name":"x","value":{{Reminder}} }""",
        ]));
        await world.Terminal.RequireAsync($"import {file}");

        // Slow disks leave time for the interruption.
        foreach (var silo in silos)
            silo.Machine.Disk.FlushTime = Ms(200);
        var deleting = world.Terminal.RunAsync(Command);
        while ((await ListAsync(world, "gon")).Count == 68 && !deleting.IsCompleted)
            await sim.Delay(Ms(20));
        foreach (var silo in silos)
            silo.Machine.Kill();
        var reply = await deleting;
        sim.Require(!reply.IsDone && reply.Says("storage/Default: 30") && reply.Says("Repeat the command"), $"{reply}");
        world.Heal();
        await world.Deployment.WaitForAsync(silos, "ready", "shards");
        var left = (await ListAsync(world, "gon")).Count - 8;
        sim.Require(left is > 0 and < 60, $"The interruption has left {left} of 60 entries.");

        foreach (var silo in silos)
            silo.Machine.Disk.Fault = DiskFault.NearlyFull;
        await sim.Delay(Seconds(10));
        sim.Require(!await world.Users.Rows[0].AddAsync(), "The disks still accept writes.");
        reply = await world.Terminal.RunAsync(Command);
        sim.Require(reply.IsDone && reply.Says($"Deleted {left} entries") && !reply.Says("did not answer"), $"{reply}");
        var kept = await ListAsync(world, "gon");
        sim.Require(kept.Order().SequenceEqual(spared.Concat(spared).Order()), $"[{string.Join(' ', kept)}] are left.");
        world.Heal();
        await world.Users.CheckAsync(wakesAll: true);
    }

    [Scenario]
    public static async Task What_is_deleted_by_type_does_not_return_from_the_old_store(Simulation sim)
    {
        var settings = Settings.Default(sim) with { Silos = 1, Store = StorePhase.Before, DeletesOnClear = true };
        var world = new ApplicationWorld(sim, settings, [Kind.Named("stored"), Kind.Named("reminded"), Kind.Named("placed")]);
        await world.StartAsync();

        // With a slash in its key, a row waits for its grain.
        var waiting = new Row(world.Deployment, world.Findings, Kind.Named("stored"), "north/1");
        await waiting.CheckAsync();
        await world.Deployment.RestartAsync(settings with { Store = StorePhase.MovingIn });
        await world.Terminal.RequireAsync("stores --check");

        foreach (var same in world.Users.Rows.Append(waiting).GroupBy(row => row.Kind.Type).Where(same => same.Key != "placed"))
        {
            var reply = await world.Terminal.RunAsync($"state delete-all --type {same.Key} --yes");
            sim.Require(reply.IsDone && reply.Says("wait in rows") == (same.Key == "stored"), $"{reply}");
            foreach (var row in same)
            {
                row.BeginReplacing(Content.Empty);
                row.EndReplacing(isDone: true);
            }
        }

        await world.Terminal.RequireAsync("stores compare move-in/storage/Default");
        await world.Terminal.RequireAsync("stores compare move-in/reminders");
        await world.Terminal.RequireAsync("stores --check");
        await world.Users.CheckAsync(wakesAll: true);
        await waiting.CheckAsync();
    }

    /// <summary>Returns the grain of each entry whose type starts with a text.</summary>
    private static Task<List<string>> ListAsync(ApplicationWorld world, string start) => world.Deployment.CallAsync(services =>
        services.GetRequiredService<IStateListing>().ListAsync(new StateFilter()).Select(state => state.Grain.ToString())
            .Where(grain => grain.StartsWith(start, StringComparison.Ordinal)).ToListAsync().AsTask());
}
