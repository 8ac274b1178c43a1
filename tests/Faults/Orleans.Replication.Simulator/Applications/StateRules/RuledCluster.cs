using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups;
using Orleans.Replication.Providers.StateRules.Indexes;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Three silos and a client with <see cref="VisitorGrain"/>, for scenarios of indexes and expiry.</summary>
internal sealed class RuledCluster
{
    private readonly Simulation _sim;

    private RuledCluster(Simulation sim, Settings settings) => (_sim, World) = (sim, new(sim, settings, []));

    public ApplicationWorld World { get; }

    public IReadOnlyList<Node> Silos => World.Deployment.Silos;

    public Node Client => World.Deployment.Nodes[^1];

    public static async Task<RuledCluster> StartAsync(Simulation sim, Func<Settings, Settings> change)
    {
        var it = new RuledCluster(
            sim, change(Settings.Default(sim) with { HasClient = true, StreamPlace = ReplicationGroups.Default }));
        await it.World.StartAsync();
        sim.Network.RoundTrip = Ms(1);
        foreach (var machine in sim.Machines)
            machine.Disk.FlushTime = Ms(1);
        return it;
    }

    public static IVisitor GrainIn(IServiceProvider services, string key) => VisitorGrain.In(services, key);

    public Task RollOutAsync(TimeSpan? expiry, params Node[] only) =>
        World.Deployment.RollOutAsync(World.Settings with { Expiry = expiry }, only.Length > 0 ? only : Silos);

    /// <summary>Restarts the silos with a move in. It needs a reminder too, or it would doubt the old store.</summary>
    public async Task BeginMoveInAsync()
    {
        await new Row(World.Deployment, World.Findings, Kind.Named("reminded"), "a").CheckAsync();
        await World.Deployment.RestartAsync(World.Settings with { Store = StorePhase.MovingIn });
    }

    public Task WriteAsync(string key, bool isReplicated, params string[] tags) => Silos[0].CallAsync(async services =>
    {
        await GrainIn(services, key).Write(isReplicated, new() { Number = 1, Tags = tags });
        return true;
    });

    public Task<bool> ExistsAsync(string key, bool isReplicated) =>
        Silos[0].CallAsync(async services => await GrainIn(services, key).Read(isReplicated) > 0);

    public Task<IndexPage<string>> QueryAsync(bool isReplicated, IndexQuery<string>? query = null) => Client.CallAsync(
        services => services.GetRequiredService<IStateIndexes>().QueryAsync(
            VisitorGrain.IndexOf(isReplicated), query ?? new()));

    /// <summary>Returns the hits as <c>tag:grain</c>, or the message of the error.</summary>
    public async Task<string> ShowAsync(bool isReplicated, IndexQuery<string>? query = null) =>
        await Task.WhenAny(QueryAsync(isReplicated, query)) is var done && done.IsCompletedSuccessfully
            ? string.Join(' ', (await done).Hits.Select(hit => $"{hit.Key}:{hit.Grain.Key}"))
            : $"{done.Exception!.InnerException!.GetType().Name}: {done.Exception.InnerException.Message}";

    /// <summary>Waits until an index answers, and requires that its first answer has exactly these hits.</summary>
    public async Task RequireHitsAsync(bool isReplicated, string expected)
    {
        var shown = "";
        await Patience.RetryAsync(_sim, async () =>
            (shown = await ShowAsync(isReplicated)).StartsWith(
                nameof(ReplicationUnavailableException), StringComparison.Ordinal) ? shown : null);
        _sim.Require(shown == expected, $"The index has '{shown}' instead of '{expected}'.");
    }

    /// <summary>Requires that a text appears soon.</summary>
    public async Task RequireAsync(Func<Task<string?>> read, string expected)
    {
        var last = await Patience.RetryAsync(
            _sim, async () => await read() is var text && text?.Contains(expected, StringComparison.Ordinal) == true
            ? null
            : text ?? "nothing");
        _sim.Require(last is null, $"'{expected}' is not in: {last}");
    }

    public async Task<string?> FindAlarmAsync() =>
        string.Concat(await Task.WhenAll(Silos.Select(silo => silo.FindAlarmAsync("rules")))) is [_, ..] text
            ? text : "no alarm";

    public async Task<string?> RunAsync(string command) => $"{await World.Terminal.RunAsync(command)}";

    /// <summary>Returns the versions of all records of a table in the group <c>default</c>.</summary>
    public Task<List<long>> ReadVersionsAsync(string table = IndexTable.TableName) => Silos[0].CallAsync(services =>
        services.GetRequiredService<DataRoutes>().ClientOf(ReplicationGroups.Default).ScanAsync(new(table), default)
            .SelectMany(page => page.Records).Select(record => record.Version).ToListAsync().AsTask());
}
