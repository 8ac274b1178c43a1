using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Divergence;

/// <summary>Damages the state of its own replica, like faulty memory. While <paramref name="whim"/> returns a value, it replaces another value by this one.</summary>
internal sealed class WhimsicalTable(Func<StateStore?> state, Func<byte?> whim) : IReplicatedTable
{
    private readonly KeyValueTable _table = new();

    public string Name => _table.Name;

    public CommandOutcome Apply(in CommandContext context, IStateTransaction transaction) => _table.Apply(context, transaction);

    /// <summary>Runs on the thread that applies log entries, so it may write to the state.</summary>
    public void Applied(long lastCommand)
    {
        // The damage waits for the record. Otherwise it would hit a member that is behind at an earlier entry than the others.
        byte[] key = [.. StateKeys.Table(Name), .. "key"u8];
        if (state() is not { } damaged || damaged.Get(key) is null || whim() is not { } value)
            return;
        var batch = new StateBatch();
        batch.Set(key, StateRecordFormat.Encode(lastCommand, [value]));
        damaged.Commit(batch, damaged.Position);
    }
}
