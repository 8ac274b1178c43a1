using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Orleans.Replication.Cluster.Migrations;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.ProviderSupport;
using Orleans.Replication.Raft;
using Orleans.Runtime;
using Orleans.Storage;

namespace Orleans.Replication.Providers.Storage.Migrations;

/// <summary>
/// What a migration adds to the reads and changes of <see cref="RaftGrainStorage"/>. A state without a record gets its
/// row from the old store, and each change also goes to the target.
/// </summary>
internal sealed class MigrationSteps(StateRecords records, StateMigrations moves, OldRowGuard guard, BackgroundReviews reviews)
{
    /// <inheritdoc cref="StateMigrations.IsMoving"/>
    public bool IsMoving => moves.IsMoving;

    /// <summary>Ask before the record is read: a migration may end during the read.</summary>
    public bool ConcernsReads => !IsIdle || guard.IsAnyMovingIn;

    private bool IsIdle => moves is { Routes.View.IsConfirmed: true, HasMoveIn: false, HasMoveOut: false };

    /// <summary>Adds the steps of the provider with a name. Each provider has them, because any silo may begin a migration.</summary>
    public static void AddTo(IServiceCollection services, string name)
    {
        var catalogName = DataNames.Of(DataNames.Storage, name);
        services.TryAddKeyedSingleton(name, (provider, _) => new StateMigrations(provider, name));
        services.TryAddKeyedSingleton<IRemovalNotes>(catalogName, (provider, _) => StateMigrations.Of(provider, name));
        services.TryAddSingleton<OldRowGuard>();
        services.TryAddSingleton<IOldRowGuard>(provider => provider.GetRequiredService<OldRowGuard>());
        services.TryAddSingleton<BackgroundReviews>();
        services.TryAddSingleton<IRowReviews>(provider => provider.GetRequiredService<BackgroundReviews>());
        services.TryAddKeyedSingleton(name, (provider, _) => new MigrationSteps(
            provider.GetRequiredKeyedService<StateRecords>(name),
            StateMigrations.Of(provider, name),
            provider.GetRequiredService<OldRowGuard>(),
            provider.GetRequiredService<BackgroundReviews>()));
    }

    /// <summary>False if a change needs no steps. A deletion always does: a later migration must not bring the state back.</summary>
    public bool ConcernsChange(bool isClear) => !IsIdle || (isClear && (records.DeletesOnClear || guard.IsAnyMovingIn));

    /// <summary>Returns the record that was read, or the one that the state gets from its old row.</summary>
    public async Task<StateRecord?> AfterReadAsync<T>(StateId state, StateRecord? record, CancellationToken cancellationToken)
    {
        var isBlank = record is null || (TransactionFence.Guards(typeof(T)) && MigratedRow.HashOf(record) == 0);
        if (!isBlank || !await AdoptAsync(state, typeof(T), cancellationToken).ConfigureAwait(false))
            return record;
        var adopted = await records.FindAsync(state.Grain, state.Name, cancellationToken).ConfigureAwait(false);
        if (adopted is not null && moves.Out is { } target)
        {
            await target.DoubtKeysAsync(cancellationToken).ConfigureAwait(false);
            await target.FollowAsync<T>(state, isNew: false, cancellationToken).ConfigureAwait(false);
        }

        return adopted;
    }

    /// <returns>The record to store. It is a tombstone if a deletion could bring back the row of another store.</returns>
    public async Task<ReadOnlyMemory<byte>> BeforeChangeAsync<T>(
        StateId state, IGrainState<T> value, ReadOnlyMemory<byte> record, bool isClear, CancellationToken cancellationToken)
    {
        await moves.InMark.ConfirmAsync(isWrite: true, cancellationToken).ConfigureAwait(false);
        await (moves.Out?.BeginAsync(cancellationToken) ?? Task.CompletedTask).ConfigureAwait(false);

        // A write without a read must conflict with a row of the old store, as it would have there.
        if (value.ETag is null)
            await AdoptAsync(state, typeof(T), cancellationToken).ConfigureAwait(false);
        var needsTombstone = isClear && await NeedsTombstoneAsync(state, cancellationToken).ConfigureAwait(false);
        if (isClear && !needsTombstone && records.DeletesOnClear)
            await moves.Clears.NoteAsync(cancellationToken).ConfigureAwait(false);
        if (!value.RecordExists && moves.Out is { } target)
            await target.RequireFreeRowAsync<T>(state, cancellationToken).ConfigureAwait(false);
        return needsTombstone ? GrainRecord.Tombstone : record;
    }

    /// <summary>Copies a stored change to the target. After a clear, removes the value that a migration in has kept.</summary>
    public async Task AfterChangeAsync<T>(StateId state, bool isNew, bool isClear)
    {
        await (moves.Out?.FollowAsync<T>(state, isNew, CancellationToken.None) ?? Task.CompletedTask).ConfigureAwait(false);
        if (isClear)
            await DropPayloadAsync(state).ConfigureAwait(false);
    }

    /// <summary>
    /// Deletes a record that holds nothing of value, whatever the option <c>DeleteStateOnClear</c> says. A later move
    /// in may bring a row for it. Only the row of a finished move makes it leave a tombstone.
    /// </summary>
    /// <exception cref="InconsistentStateException">The record has another version.</exception>
    public async Task RemoveAsync(StateId state, long version)
    {
        await moves.InMark.ConfirmAsync(isWrite: true, CancellationToken.None).ConfigureAwait(false);
        if (IsMoving)
            throw new ReplicationUnavailableException($"Nothing was removed, because '{moves.Provider}' is being moved.");
        var hasRow = await NeedsTombstoneAsync(state, CancellationToken.None).ConfigureAwait(false);
        var record = hasRow ? GrainRecord.Tombstone : GrainRecord.Deletion;
        var etag = VersionETag.Format(version);
        await records.ChangeAsync("clear", state, record, etag).ConfigureAwait(false);
        if (hasRow)
            await DropPayloadAsync(state).ConfigureAwait(false);
    }

    /// <returns>False if the state is new.</returns>
    private async Task<bool> AdoptAsync(StateId state, Type type, CancellationToken cancellationToken)
    {
        var row = await moves.AdoptAsync(state, type, cancellationToken).ConfigureAwait(false);
        if (await moves.Unchecked.MayBeRecoveredAsync(state, row, cancellationToken).ConfigureAwait(false))
        {
            await reviews.RequireRecoveredAsync(moves, cancellationToken).ConfigureAwait(false);
            row = await moves.AdoptAsync(state, type, cancellationToken).ConfigureAwait(false);
        }

        if (row is null)
            await guard.RequireNoRowAsync(moves, state, cancellationToken).ConfigureAwait(false);
        return row is not null;
    }

    public async Task<bool> HasVersionAsync(StateId state, long version) =>
        (await records.FindAsync(state.Grain, state.Name, CancellationToken.None).ConfigureAwait(false))?.Version == version;

    /// <inheritdoc cref="StateMigrations.NeedsTombstoneAsync(StateId, CancellationToken)"/>
    public Task<bool> NeedsTombstoneAsync(StateId state, CancellationToken cancellationToken) =>
        moves.NeedsTombstoneAsync(state, cancellationToken);

    private Task DropPayloadAsync(StateId state) => moves.DropCopiesAsync(state.Grain, state.Name, CancellationToken.None);
}
