namespace Orleans.Replication.Simulator.Applications;

/// <summary>Orders of acts that have lost data, or have stopped a cluster.</summary>
internal static class Procedures
{
    [Scenario]
    public static async Task A_new_silo_is_ready_only_when_it_has_the_vote_of_the_removed_one(Simulation sim)
    {
        var world = new ApplicationWorld(sim, Settings.Default(sim), [Kind.Named("replicated")]);
        await world.StartAsync();
        foreach (var silo in world.Deployment.Silos)
        {
            var lost = silo.PeerId;
            silo.Wipe();
            await world.Terminal.RequireAsync($"members remove {lost}");
            await silo.StartAsync();
            await world.Deployment.WaitForAsync([silo], "ready");
        }

        await world.Users.CheckAsync(wakesAll: true);
    }

    [Scenario]
    public static async Task A_restore_after_quick_moves_repeats_no_version(Simulation sim)
    {
        var world = new ApplicationWorld(sim, Settings.Default(sim) with { Silos = 1 }, [Kind.Named("stored")]);
        await world.StartAsync();
        var backup = world.Terminal.NewFile();
        var contents = await world.Users.CopyAsync(() => world.Terminal.RequireAsync($"backup {backup}"));
        await RestoreAsync();
        foreach (var target in (string[])["--shards 1", "--to default", "--shards 1", "--to default"])
            await world.Terminal.RequireAsync($"move storage/Default {target} --yes");
        await world.Users.CheckAsync(wakesAll: true);
        await RestoreAsync();
        await world.Users.CheckAsync(wakesAll: true);

        Task RestoreAsync()
        {
            foreach (var (row, content) in contents)
            {
                row.BeginReplacing(content);
                row.EndReplacing(isDone: true);
            }

            return world.Deployment.ReplaceAllAsync(world.Settings with { RestoreFrom = backup });
        }
    }

    [Scenario]
    public static async Task The_set_of_a_move_that_was_cancelled_at_once_does_not_stop_a_rollout(Simulation sim)
    {
        var world = new ApplicationWorld(sim, Settings.Default(sim), [Kind.Named("stored")]);
        await world.StartAsync();
        await world.Terminal.RequireAsync("move storage/Default --shards 2 --yes --no-wait");
        await world.Terminal.RequireAsync("move storage/Default --cancel --no-wait");
        await sim.Delay(Seconds(15));
        foreach (var silo in world.Deployment.Silos)
        {
            await silo.StopAsync();
            await silo.StartAsync();
            await world.Deployment.WaitForAsync(world.Deployment.Silos, "ready", "shards");
        }
    }
}
