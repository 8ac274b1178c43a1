namespace Orleans.Replication.Simulator.Applications;

/// <summary>Moves between groups and shard sets, and changes of the catalog.</summary>
internal sealed class PlaceActs(ApplicationWorld world)
{
    private static readonly string[] Movable =
    [
        "states/default", "storage/Default", "storage/PubSubStore", "journals/Default", "durable-journals/Default",
        "transactions/Default", "reminders",
    ];

    private readonly Simulation _sim = world.Sim;
    private readonly Terminal _terminal = world.Terminal;

    /// <summary>The names that this run has moved. The others are where the settings say.</summary>
    private readonly List<string> _moved = [];

    public IEnumerable<Act> All =>
    [
        new("move", 6, MoveAsync) { KeepsStates = true },
        new("remove a set", _moved.Count > 0 ? 4 : 0, RemoveSetAsync) { KeepsStates = true },
        new("wrong place", 1, SetAndUndoAsync),
        new("new place for streams", world.Settings is { HasStateChanges: false } ? 3 : 0, SetStreamsAsync),
    ];

    private string HomeOf(string name) => name == "states/default" ? ReplicationGroups.Default : world.Settings.Place;

    private async Task MoveAsync()
    {
        var names = Movable.Where(name => _sim.Chance(_moved.Contains(name) || name == Movable[0] ? 0.7 : 0.3)).ToList();
        foreach (var name in names)
        {
            var target = _moved.Contains(name) ? _sim.Pick($"--to {HomeOf(name)}", "--shards 1", "--shards 2") : "--shards 2";
            _moved.Add(name);
            await _terminal.RequireAsync($"move {name} {target} --yes --no-wait");
            if (_sim.Chance(0.15))
                await _terminal.RunAsync($"move {name} --cancel --no-wait");
        }

        foreach (var name in names)
            await _terminal.RequireAsync($"move {name}", "cancelled", "never been moved");
    }

    /// <summary>Moves all data back, and removes the set that it has left.</summary>
    private async Task RemoveSetAsync()
    {
        const string Set = "default-2";
        foreach (var name in _moved.Distinct())
            await _terminal.RequireAsync($"move {name} --to {HomeOf(name)} --yes");
        if (!(await _terminal.RunAsync($"catalog forget group/{Set}")).IsDone)
            return;
        await world.Deployment.RollOutAsync(world.Settings);
        var groups = world.Deployment.Silos.Select(silo => Path.Combine(silo.Machine.Folder, "groups"));
        foreach (var folder in groups.SelectMany(path => Directory.GetDirectories(path, $"{Set}.*")))
            Directory.Delete(folder, recursive: true);
    }

    /// <summary>Points a name to an empty place by mistake, and back. No call may succeed there.</summary>
    private async Task SetAndUndoAsync()
    {
        if (Movable.Skip(1).Except(_moved).ToList() is not [_, ..] names)
            return;

        // No silo could start meanwhile, and the command needs one.
        await world.Healed;
        await world.Deployment.WaitForAsync(world.Deployment.Nodes, "ready");
        var (name, home) = (_sim.Pick(names), world.Settings.Place);
        await _terminal.RequireAsync($"catalog set {name} {(home == Settings.Group ? ReplicationGroups.Default : Settings.Group)}");
        await _sim.Delay(Seconds(_sim.Between(0.5, 8)));
        await _terminal.RequireAsync($"catalog set {name} {home}");
    }

    private async Task SetStreamsAsync()
    {
        await world.Healed;
        await world.Users.CheckAsync();
        string[] places = [ReplicationGroups.Default, Settings.Group, world.Settings.Place];
        var place = _sim.Pick(places.Except([world.Settings.StreamPlace]).ToList());
        var reply = await _terminal.RequireAsync($"catalog set streams/{Settings.Streams} {place}");
        world.Users.Start();
        if (reply.IsDone)
            await world.Deployment.RollOutAsync(world.Settings with { StreamPlace = place });
    }
}
