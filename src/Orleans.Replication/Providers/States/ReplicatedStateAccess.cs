using Orleans.Replication.Data;
using Orleans.Replication.Raft;
using Orleans.Replication.Serialization.States;

namespace Orleans.Replication.Providers.States;

/// <summary>Reads replicated states for indexes and expiry.</summary>
internal sealed class ReplicatedStateAccess<TState>(StateSerializer<TState> states) : StateAccess
{
    public override string? ExpiryObstacle =>
        typeof(TState).IsAssignableTo(typeof(IHasTokens)) || typeof(TState).IsAssignableTo(typeof(IDeletedWhenEmpty))
            ? "It belongs to a recipe, whose tokens and versions must never start again."
            : null;

    public override bool TryRead(ReadOnlySpan<byte> key, in StateRecord record, out object? state)
    {
        state = states.Deserialize(record.Pieces, key);
        return true;
    }
}
