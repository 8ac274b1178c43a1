using System.Collections.Concurrent;
using Orleans.Replication.Groups;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Providers.Transactions;

/// <summary>
/// This silo's writes of transactional states whose outcome is unknown. Orleans aborts a transaction whose commit it
/// does not find with the next load. So no such write may take effect after that load. Thread-safe.
/// </summary>
internal sealed class WritesInDoubt
{
    private readonly ConcurrentDictionary<byte[], Command> _writes = new(ByteKeyComparer.Instance);

    /// <summary>Proposes a command that expects a version, and keeps it if its outcome is unknown.</summary>
    public async ValueTask<CommandResult> ProposeAsync(IGroupClient group, byte[] key, Command command)
    {
        try
        {
            return await group.ProposeAsync(command, CancellationToken.None).ConfigureAwait(false);
        }
        catch (ReplicationOutcomeUnknownException)
        {
            _writes[key] = command;
            throw;
        }
    }

    /// <summary>Repeats the kept write of a state. After any result, the first attempt can change nothing any more.</summary>
    /// <exception cref="ReplicationException">The outcome is still unknown.</exception>
    public async ValueTask SettleAsync(IGroupClient group, byte[] key)
    {
        if (!_writes.TryGetValue(key, out var command))
            return;
        try
        {
            await group.ProposeAsync(command, CancellationToken.None).ConfigureAwait(false);
        }
        catch (Exception error) when (error is OperationRejectedException or ArgumentException)
        {
            // The group takes no such command. Waiting for it would stop the grain for good.
        }

        _writes.TryRemove(KeyValuePair.Create(key, command));
    }
}
