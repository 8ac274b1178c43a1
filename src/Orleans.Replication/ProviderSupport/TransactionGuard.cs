using Microsoft.Extensions.DependencyInjection;
using Orleans.Runtime;
using Orleans.Storage;
using Orleans.Transactions;
using Orleans.Transactions.Abstractions;

namespace Orleans.Replication.ProviderSupport;

/// <summary>Stands before Orleans' two grain extensions for transactions, in one activation.</summary>
/// <remarks>
/// Orleans answers two messages from memory alone. <c>Confirm</c> takes an unknown transaction as committed, and
/// <c>Ping</c> takes it as aborted. But a second activation of a grain does not know the transactions of the first, and
/// either answer would undo half of one. So only an activation with the stored version may answer. Any other one ends,
/// and Orleans repeats the message.
/// </remarks>
[Alias("Orleans.Replication.TransactionGuard")]
internal sealed class TransactionGuard(
    IGrainContext context, Lazy<ITransactionalResourceExtension> resources, Lazy<ITransactionManagerExtension> managers)
    : ITransactionalResourceExtension, ITransactionManagerExtension
{
    private readonly Dictionary<string, (object Provider, TransactionalCopy Copy)> _states = [];

    /// <summary>Guards a state of an activation. Call it in a turn of that activation.</summary>
    /// <returns>The copy that this provider has added for the state before, or else the given one.</returns>
    public static TransactionalCopy GetOrAdd(IGrainContext context, object provider, string stateName, TransactionalCopy copy)
    {
        if (context.GetComponent<Installed>()?.Guard is not { } guard)
        {
            guard = new(context, Extension<ITransactionalResourceExtension>(), Extension<ITransactionManagerExtension>());
            context.SetComponent(new Installed(guard));
            context.SetComponent<ITransactionalResourceExtension>(guard);
            context.SetComponent<ITransactionManagerExtension>(guard);
        }

        // A wrapper can mirror a state into a second provider. The versions of the two must not be mixed.
        guard._states.TryAdd(stateName, (provider, copy));
        var first = guard._states[stateName];
        return first.Provider == provider ? first.Copy : copy;

        // Orleans' extensions can only be created after the states.
        Lazy<T> Extension<T>() => new(() => (T)context.ActivationServices.GetRequiredKeyedService<IGrainExtension>(typeof(T)));
    }

    public async Task Confirm(string resourceId, Guid transactionId, DateTime timeStamp, CancellationToken cancellationToken)
    {
        if (_states.GetValueOrDefault(resourceId).Copy is { Version: > 0 } copy)
        {
            // This call comes first, because its write saves the check a read.
            var before = copy.LastWrite;
            await resources.Value.Confirm(resourceId, transactionId, timeStamp, cancellationToken).ConfigureAwait(true);
            await RequireCurrentAsync(resourceId, copy, before).ConfigureAwait(true);
        }

        // A reload during the check may have brought the transaction.
        await resources.Value.Confirm(resourceId, transactionId, timeStamp, cancellationToken).ConfigureAwait(true);
    }

    public async Task Ping(
        string resourceId, Guid transactionId, DateTime timeStamp, ParticipantId resource, CancellationToken cancellationToken)
    {
        if (_states.GetValueOrDefault(resourceId).Copy is { Version: > 0 } copy)
        {
            await RequireCurrentAsync(resourceId, copy, copy.LastWrite).ConfigureAwait(true);

            // Orleans also calls a transaction aborted whose request to commit is still on its way, and then commits it.
            // A request with an impossible count takes its lock away. That does nothing once its commit has begun.
            await PrepareAndCommit(resourceId, transactionId, new() { Reads = -1 }, timeStamp, [], 1, cancellationToken)
                .ConfigureAwait(true);
        }

        await managers.Value.Ping(resourceId, transactionId, timeStamp, resource, cancellationToken).ConfigureAwait(true);
    }

    public Task Confirm(string resourceId, Guid transactionId, DateTime timeStamp) =>
        Confirm(resourceId, transactionId, timeStamp, CancellationToken.None);

    public Task Ping(string resourceId, Guid transactionId, DateTime timeStamp, ParticipantId resource) =>
        Ping(resourceId, transactionId, timeStamp, resource, CancellationToken.None);

    // The other messages pass unchanged.
    public Task<TransactionalStatus> CommitReadOnly(
        string resourceId, Guid transactionId, AccessCounter accessCount, DateTime timeStamp) =>
        resources.Value.CommitReadOnly(resourceId, transactionId, accessCount, timeStamp);

    public Task<TransactionalStatus> CommitReadOnly(
        string resourceId, Guid transactionId, AccessCounter accessCount, DateTime timeStamp,
        CancellationToken cancellationToken) =>
        resources.Value.CommitReadOnly(resourceId, transactionId, accessCount, timeStamp, cancellationToken);

    public Task Abort(string resourceId, Guid transactionId) => resources.Value.Abort(resourceId, transactionId);

    public Task Abort(string resourceId, Guid transactionId, CancellationToken cancellationToken) =>
        resources.Value.Abort(resourceId, transactionId, cancellationToken);

    public Task Cancel(string resourceId, Guid transactionId, DateTime timeStamp, TransactionalStatus status) =>
        resources.Value.Cancel(resourceId, transactionId, timeStamp, status);

    public Task Cancel(
        string resourceId, Guid transactionId, DateTime timeStamp, TransactionalStatus status,
        CancellationToken cancellationToken) =>
        resources.Value.Cancel(resourceId, transactionId, timeStamp, status, cancellationToken);

    public Task Prepare(
        string resourceId, Guid transactionId, AccessCounter accessCount, DateTime timeStamp,
        ParticipantId transactionManager) =>
        resources.Value.Prepare(resourceId, transactionId, accessCount, timeStamp, transactionManager);

    public Task Prepare(
        string resourceId, Guid transactionId, AccessCounter accessCount, DateTime timeStamp,
        ParticipantId transactionManager, CancellationToken cancellationToken) =>
        resources.Value.Prepare(resourceId, transactionId, accessCount, timeStamp, transactionManager, cancellationToken);

    public Task<TransactionalStatus> PrepareAndCommit(
        string resourceId, Guid transactionId, AccessCounter accessCount, DateTime timeStamp,
        List<ParticipantId> writeResources, int totalParticipants) =>
        managers.Value.PrepareAndCommit(resourceId, transactionId, accessCount, timeStamp, writeResources, totalParticipants);

    public Task<TransactionalStatus> PrepareAndCommit(
        string resourceId, Guid transactionId, AccessCounter accessCount, DateTime timeStamp,
        List<ParticipantId> writeResources, int totalParticipants, CancellationToken cancellationToken) =>
        managers.Value.PrepareAndCommit(
            resourceId, transactionId, accessCount, timeStamp, writeResources, totalParticipants, cancellationToken);

    public Task Prepared(
        string resourceId, Guid transactionId, DateTime timestamp, ParticipantId resource, TransactionalStatus status) =>
        managers.Value.Prepared(resourceId, transactionId, timestamp, resource, status);

    public Task Prepared(
        string resourceId, Guid transactionId, DateTime timestamp, ParticipantId resource, TransactionalStatus status,
        CancellationToken cancellationToken) =>
        managers.Value.Prepared(resourceId, transactionId, timestamp, resource, status, cancellationToken);

    private async Task RequireCurrentAsync(string stateName, TransactionalCopy copy, Task<bool> before)
    {
        if (await copy.IsCurrentAsync(before).ConfigureAwait(true))
            return;
        var reason = $"This activation of grain {context.GrainId} has an outdated transactional state '{stateName}', and ends.";
        context.Deactivate(new(DeactivationReasonCode.ApplicationRequested, reason));
        throw new InconsistentStateException(reason);
    }

    /// <summary>Orleans throws when it is asked for a missing extension. So the guard is found through this component.</summary>
    private sealed record Installed(TransactionGuard Guard);
}
