using Orleans.Replication.Serialization.Values;
using Orleans.Transactions;

namespace Orleans.Replication.Providers.Storage;

/// <summary>
/// A transactional state has no deletion, and even a read writes its record. So a nearly full disk must accept each write
/// in which the state does not grow. The record's size does not show that: it has both states until the commit.
/// </summary>
internal abstract class TransactionalSizes
{
    /// <summary>True if a record of a transactional state has a larger state than all in the stored record.</summary>
    public static bool Grows<TRecord>(ProviderValues values, TRecord? stored, TRecord? next)
    {
        var sizes = (TransactionalSizes)Activator.CreateInstance(typeof(Of<>).MakeGenericType(typeof(TRecord).GenericTypeArguments))!;
        return sizes.Largest(values, next) > sizes.Largest(values, stored);
    }

    /// <summary>Returns the size of the largest state in a record, in bytes.</summary>
    protected abstract int Largest(ProviderValues values, object? record);

    private sealed class Of<TState> : TransactionalSizes
        where TState : class, new()
    {
        protected override int Largest(ProviderValues values, object? record)
        {
            var states = (TransactionalStateRecord<TState>?)record ?? new();
            return states.PendingStates.Select(pending => pending.State).Append(states.CommittedState)
                .Max(state => values.BytesOf(state).Length);
        }
    }
}
