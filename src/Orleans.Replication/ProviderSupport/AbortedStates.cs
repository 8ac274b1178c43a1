using Orleans.Transactions;
using Orleans.Transactions.Abstractions;

namespace Orleans.Replication.ProviderSupport;

/// <summary>Removes the prepared states that a cascading abort has left behind from a loaded transactional state.</summary>
/// <remarks>
/// Orleans does not tell the storage about such an abort, and a later transaction can reuse a lower sequence number. After
/// a load, Orleans queues the states by their time. It cancels the aborted one and all behind it, also a committed one.
/// In Orleans' queue, time never falls while the numbers rise. So a state that is older than one with a lower number
/// has left the queue without a commit.
/// </remarks>
internal static class AbortedStates
{
    private interface IRemover
    {
        void RemoveFrom(object record);
    }

    /// <param name="pending">The prepared states, in the order of their sequence numbers.</param>
    /// <returns>The last remaining sequence number, if states above it were removed; otherwise null.</returns>
    public static long? Remove<TState>(List<PendingTransactionState<TState>> pending)
        where TState : class, new()
    {
        long? abortAfter = null;
        var next = 1;
        while (next < pending.Count)
        {
            var live = pending[next - 1];
            if (pending[next].TimeStamp < live.TimeStamp)
            {
                pending.RemoveAt(next);
                abortAfter = live.SequenceId;
            }
            else
            {
                next++;
                abortAfter = null;
            }
        }

        return abortAfter;
    }

    /// <summary>For a <see cref="TransactionalStateRecord{TState}"/>. Its next write stores the shorter list.</summary>
    public static void RemoveFromRecord(object record)
    {
        var type = typeof(Remover<>).MakeGenericType(record.GetType().GenericTypeArguments);
        var remover = (IRemover)Activator.CreateInstance(type)!;
        remover.RemoveFrom(record);
    }

    private sealed class Remover<TState> : IRemover
        where TState : class, new()
    {
        public void RemoveFrom(object record) => Remove(((TransactionalStateRecord<TState>)record).PendingStates ?? []);
    }
}
