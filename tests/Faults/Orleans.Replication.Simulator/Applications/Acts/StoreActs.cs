namespace Orleans.Replication.Simulator.Applications;

/// <summary>The steps of a move in from another store, and of a move out. Other acts come between them.</summary>
internal sealed class StoreActs(ApplicationWorld world, DataActs data)
{
    private static readonly string[] Providers = ["storage/Default", "reminders"];

    private readonly Deployment _deployment = world.Deployment;
    private readonly Terminal _terminal = world.Terminal;

    public IEnumerable<Act> All =>
    [
        new("move in", In(StorePhase.Before, 100), () => _deployment.RestartAsync(With(StorePhase.MovingIn))),
        new("delete the old store", In(StorePhase.MovingIn, 16), FinishMoveInAsync),
        new("move out", In(StorePhase.Here, 1), () => _deployment.RollOutAsync(With(StorePhase.MovingOut))),
        new("give up the move out", In(StorePhase.MovingOut, 3), GiveUpAsync),
        new("leave", In(StorePhase.MovingOut, 12), LeaveAsync),
    ];

    private int In(StorePhase phase, int weight) => world.Settings.Store == phase ? weight : 0;

    private Settings With(StorePhase phase) => world.Settings with { Store = phase };

    /// <summary>
    /// Follows the manual. The earliest backup that <c>verify</c> calls complete must then work without the old store.
    /// </summary>
    private async Task FinishMoveInAsync()
    {
        var restores = world.Sim.Chance(0.6);
        if (restores)
            await data.BackUpAsync();
        await CompleteAsync("move-in", compares: true);
        if (restores)
            await data.BackUpAsync();
        await _deployment.RollOutAsync(With(StorePhase.Here));
        world.Settings.OldStore.Erase();
        if (!restores)
            return;
        await data.RestoreAsync(await FindCompleteBackupAsync());
        world.Sim.Count("restores without the old store");
        await _terminal.RequireAsync("stores --check");
    }

    private async Task<DataActs.Backup> FindCompleteBackupAsync()
    {
        foreach (var backup in data.Backups.Where(backup => backup.Settings.StreamPlace == world.Settings.StreamPlace))
        {
            if (!(await _terminal.RequireAsync($"verify {backup.File}")).Says("needs the old store"))
                return backup;
        }

        throw new FindingException(
            new(ApplicationRules.Complete, "verify", "The backup after the move still needs the old store."));
    }

    private async Task GiveUpAsync()
    {
        await _deployment.RollOutAsync(With(StorePhase.Here));
        foreach (var provider in Providers)
            await _terminal.RequireAsync($"catalog forget move-out/{provider}", "has no");
    }

    private async Task LeaveAsync()
    {
        await CompleteAsync("move-out", compares: false);
        await _deployment.RestartAsync(With(StorePhase.Left));
    }

    /// <summary>Waits until the tool calls the moves complete. Decides conflicts for the cluster.</summary>
    private async Task CompleteAsync(string direction, bool compares)
    {
        var failed = await Patience.RetryAsync(world.Sim, async () =>
        {
            foreach (var provider in Providers.Where(_ => compares))
                await _terminal.RunAsync($"stores compare {direction}/{provider}");
            var reply = await _terminal.RunAsync("stores --check");
            compares = reply.Says("needs attention");
            foreach (var provider in Providers.Where(_ => compares && reply.Says("stores accept")))
                await _terminal.RunAsync($"stores accept {direction}/{provider}");

            // The row of a dormant grain waits for its first call if its key fits several grains.
            if (reply.Says("Call that grain once"))
            {
                await world.Healed;
                await world.Users.CheckAsync(wakesAll: true);
            }

            return reply.IsDone ? null : reply;
        });
        if (failed is not null)
            throw new FindingException(new(ApplicationRules.Commands, "stores --check", $"{failed}"));
    }
}
