using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Raft;
using Orleans.Storage;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>A build with a unique index has reached the writer, but not the leader.</summary>
internal static class UniqueRollouts
{
    public enum Way
    {
        Storage,
        StorageOnWorker,
        ReplicatedState,
        Transaction,
    }

    [Scenario]
    public static async Task A_leader_without_the_index_gives_no_key_twice(Simulation sim, Way way)
    {
        var it = await SenderCluster.StartAsync(sim, SenderRules.None, settings => settings with { HasWorker = way == Way.StorageOnWorker });
        var writer = way == Way.StorageOnWorker ? it.Deployment.Nodes[^1] : await FindFollowerAsync(it);
        await it.RollOutAsync(SenderRules.Unique, writer);

        var error = await TryWriteAsync(writer, way, "ann", new() { Address = "x" });
        var refusal = error as ReplicationUnavailableException ?? error?.InnerException as ReplicationUnavailableException;
        sim.Require(refusal?.Message.Contains("The leader does not declare it", StringComparison.Ordinal) == true, $"ann: {error}");

        await it.RollOutAsync(SenderRules.Unique);
        sim.Require(await TryWriteAsync(writer, way, "ann", new() { Address = "x" }) is null, "The key is refused after the rollout.");
        sim.Require(await TryWriteAsync(writer, way, "bob", new() { Address = "x" }) is DuplicateKeyException, "The key has two owners.");
    }

    [Scenario]
    public static async Task A_leader_whose_index_is_not_unique_checks_the_key_at_once(Simulation sim, Way way)
    {
        var it = await SenderCluster.StartAsync(
            sim, SenderRules.None, settings => settings with { HasWorker = way == Way.StorageOnWorker, More = DeclarePlain });
        await it.RequireOutputAsync("indexes find sender-address", "exit code 0");
        var writer = way == Way.StorageOnWorker ? it.Deployment.Nodes[^1] : await FindFollowerAsync(it);
        await it.Deployment.RollOutAsync(it.World.Settings with { SenderRules = SenderRules.Unique, More = null }, [writer]);

        sim.Require(await TryWriteAsync(writer, way, "ann", new() { Address = "x" }) is null, "A free key is refused.");
        sim.Require(await TryWriteAsync(writer, way, "bob", new() { Address = "x" }) is DuplicateKeyException, "The key has two owners.");

        static void DeclarePlain(ISiloBuilder silo)
        {
            foreach (var type in Senders.Types)
                silo.AddStateIndex(new StateIndex<Sender, string>($"{type}-address", type, Senders.State, state => state.Address));
        }
    }

    [Scenario]
    public static async Task A_leader_without_the_index_takes_the_writes_that_add_no_key(Simulation sim)
    {
        var it = await SenderCluster.StartAsync(sim, SenderRules.None);
        var writer = await FindFollowerAsync(it);
        await RequireWrittenAsync(Way.Storage, "ann", new() { Address = "x" });
        await RequireWrittenAsync(Way.ReplicatedState, "ann", new() { Address = "x" });
        await it.RollOutAsync(SenderRules.Unique, writer);

        await RequireWrittenAsync(Way.Storage, "ann", new() { Address = "x", Attempts = 1 });
        await RequireWrittenAsync(Way.Storage, "ann", state: null);
        await RequireWrittenAsync(Way.Storage, "bob", new() { Attempts = 1 });
        await RequireWrittenAsync(Way.ReplicatedState, "ann", state: null);

        async Task RequireWrittenAsync(Way way, string key, Sender? state)
        {
            var error = await TryWriteAsync(writer, way, key, state);
            sim.Require(error is null, $"{way} of {key}: {error}");
        }
    }

    internal static async Task<Node> FindFollowerAsync(SenderCluster it)
    {
        var role = await it.Silos[0].CallAsync(
            services => Task.FromResult(services.GetRequiredService<IReplicationHost>().GetGroup(ReplicationGroups.Default).Role));
        return it.Silos[role == RaftRole.Leader ? 1 : 0];
    }

    /// <summary>Writes without a grain, which could be placed on a silo of the former build.</summary>
    /// <param name="state">Null to clear the state.</param>
    private static Task<Exception?> TryWriteAsync(Node writer, Way way, string key, Sender? state) => writer.Deployment.TryCallAsync(
        services => way is Way.Storage or Way.StorageOnWorker
            ? StoreAsync(services.GetRequiredService<IGrainStorage>(), GrainId.Create(Senders.Stored, key), state)
            : ReplicateAsync(services.GetRequiredService<IReplicationGroup>(), way, GrainId.Create(Senders.Replicated, key), state),
        writer);

    private static async Task StoreAsync(IGrainStorage storage, GrainId grain, Sender? state)
    {
        var stored = new GrainState<Sender>(new());
        await storage.ReadStateAsync(Senders.State, grain, stored);
        stored.State = state ?? new();
        await (state is null ? storage.ClearStateAsync(Senders.State, grain, stored) : storage.WriteStateAsync(Senders.State, grain, stored));
    }

    private static async Task ReplicateAsync(IReplicationGroup group, Way way, GrainId grain, Sender? state)
    {
        var reference = new StateReference<Sender>(grain, Senders.State);
        if (state is null)
            await group.GetState(reference).ClearAsync();
        else if (way == Way.Transaction)
            await group.TransactAsync(new GroupTransaction().Write(reference, state));
        else
            await group.GetState(reference).WriteAsync(state);
    }
}
