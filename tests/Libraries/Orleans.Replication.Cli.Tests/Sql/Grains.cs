using Orleans.Runtime;

namespace Orleans.Replication.Cli.Tests.Sql;

public interface IHolder<T> : IGrain
{
    Task Put(T value);

    Task Clear();
}

public abstract class Holder<T>(IPersistentState<T> state) : Grain, IHolder<T>
{
    public Task Put(T value)
    {
        state.State = value;
        return state.WriteStateAsync();
    }

    public Task Clear() => state.ClearStateAsync();
}

public interface ITicketGrain : IHolder<Ticket>, IGrainWithStringKey;

public sealed class TicketGrain([PersistentState("ticket")] IPersistentState<Ticket> state) : Holder<Ticket>(state), ITicketGrain;

public interface IShardedGrain : IHolder<Ticket>, IGrainWithStringKey;

public sealed class ShardedGrain([PersistentState("part", "sharded")] IPersistentState<Ticket> state) : Holder<Ticket>(state), IShardedGrain;

public interface IAgentGrain : IHolder<Agent>, IGrainWithIntegerKey;

public sealed class AgentGrain([PersistentState("profile", "binary")] IPersistentState<Agent> state) : Holder<Agent>(state), IAgentGrain;

public interface IOddGrain : IHolder<Odd>, IGrainWithIntegerCompoundKey;

public sealed class OddGrain([PersistentState("odd", "binary")] IPersistentState<Odd> state) : Holder<Odd>(state), IOddGrain;

public interface INodeGrain : IHolder<Node>, IGrainWithStringKey;

public sealed class NodeGrain([PersistentState("node", "binary")] IPersistentState<Node> state) : Holder<Node>(state), INodeGrain;

public interface IDrawingGrain : IHolder<Shape>, IGrainWithStringKey;

/// <summary>Its state is abstract, so no grain can start without a record. The tests write it through the provider.</summary>
public sealed class DrawingGrain([PersistentState("shape", "binary")] IPersistentState<Shape> state) : Holder<Shape>(state), IDrawingGrain;

/// <summary>Its grain type is a keyword of SQL, and its state is no class.</summary>
public interface IOrderGrain : IHolder<List<int>>, IGrainWithGuidKey;

public sealed class OrderGrain([PersistentState("lines")] IPersistentState<List<int>> state) : Holder<List<int>>(state), IOrderGrain;

public interface IEverythingGrain : IGrainWithStringKey
{
    Task Fill();
}

public sealed class EverythingGrain(
    [PersistentState("text")] IPersistentState<Everything> json,
    [PersistentState("bytes", "binary")] IPersistentState<Everything> binary,
    [ReplicatedState("replicated")] IReplicatedState<Everything> replicated,
    [ReplicatedState("count")] IReplicatedState<int> count,
    [ReplicatedState("items")] IReplicatedDictionary<string, int> items) : Grain, IEverythingGrain
{
    public async Task Fill()
    {
        json.State = Everything.Create();
        await json.WriteStateAsync();
        binary.State = Everything.Create();
        await binary.WriteStateAsync();
        await replicated.ApplyAsync(new FillEverything());
        await count.ApplyAsync(new SetCount());
        await items.SetAsync("a", 1);
    }
}

[GenerateSerializer]
[Immutable]
public sealed record FillEverything : IReplicatedOperation<Everything, bool>
{
    public OperationResult<Everything, bool> Apply(Everything state, in OperationContext context) => (Everything.Create(), true);
}

[GenerateSerializer]
[Immutable]
public sealed record SetCount : IReplicatedOperation<int, bool>
{
    public OperationResult<int, bool> Apply(int state, in OperationContext context) => (5, true);
}
