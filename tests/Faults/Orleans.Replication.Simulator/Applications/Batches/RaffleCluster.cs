using Microsoft.Extensions.DependencyInjection;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Silos and a client with one stored <see cref="Raffle"/>, for scenarios.</summary>
internal sealed record RaffleCluster(ApplicationWorld World, RaffleCallers Callers)
{
    public IReadOnlyList<Node> Silos => World.Deployment.Silos;

    public IReadOnlyList<Node> Nodes => World.Deployment.Nodes;

    public static async Task<RaffleCluster> StartAsync(
        Simulation sim, Func<Settings, Settings>? change = null, string stateName = RaffleGrain.Plain)
    {
        var world = (await RuledCluster.StartAsync(sim, change ?? (settings => settings))).World;
        var callers = new RaffleCallers(world.Deployment, stateName);
        await callers.CheckAsync();

        // A client learns the cluster version from its first answer. Until then, it sends no batches.
        await world.Deployment.Nodes[^1].CallAsync(services => callers.StateIn(services).ReadAsync().AsTask());
        return new(world, callers);
    }

    public async Task<Node> FindLeaderAsync()
    {
        var leader = await Silos[0].CallAsync(services => Task.FromResult(
            services.GetRequiredService<IReplicationHost>().GetGroup(ReplicationGroups.Default).GetStatus().Leader));
        return Silos.Single(silo => silo.PeerId == leader);
    }

    public void RequireAll(IEnumerable<RaffleCall> calls, Func<RaffleCall, bool> holds)
    {
        var wrong = calls.FirstOrDefault(call => !holds(call));
        World.Sim.Require(wrong is null, $"Unexpected, after {wrong?.Took}: {wrong}");
    }

    public void RequireBatches(IEnumerable<RaffleCall> calls) =>
        World.Sim.Require(calls.Any(call => call.Answer is { IsBatched: true }), "No batch has formed.");

    /// <summary>Requires that only operations that throw have failed.</summary>
    public void RequireNoFailure() => RequireAll(Callers.History.Calls, call => call.Error is null or OperationRejectedException);

    /// <summary>Requires that each node can send batches, and checks the history.</summary>
    public async Task EndAsync()
    {
        await Callers.CheckAsync();
        foreach (var node in Nodes)
        {
            var calls = await Callers.DrawAsync(node, 8);
            RequireAll(calls, call => call.Error is null);
            RequireBatches(calls);
        }

        await Callers.CheckAsync();
    }
}
