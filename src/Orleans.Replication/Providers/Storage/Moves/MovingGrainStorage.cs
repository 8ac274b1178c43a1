using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Orleans.Replication.Cluster.Catalog;
using Orleans.Replication.Cluster.Stores;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.ProviderSupport;
using Orleans.Runtime;
using Orleans.Runtime.Hosting;
using Orleans.Storage;

namespace Orleans.Replication.Providers.Storage.Moves;

/// <summary>
/// The layer that moves put around <see cref="RaftGrainStorage"/>. A state without a record gets its row from the old
/// store, and each change also goes to the target. Without a move, it only passes the calls on.
/// </summary>
internal sealed class MovingGrainStorage(
    RaftGrainStorage plain, StateMoves moves, OldRowGuard guard, BackgroundReviews reviews, ProviderProbe probe,
    LoadedStates? loaded) : IGrainStorage
{
    private readonly StateFinder _find = plain.FindAsync;

    private string Provider => moves.Provider;

    private bool IsIdle => moves is { Routes.View.IsConfirmed: true, HasMoveIn: false, HasMoveOut: false };

    /// <inheritdoc cref="StateMoves.IsMoving"/>
    public bool IsMoving => moves.IsMoving;

    /// <summary>Adds the provider with a name.</summary>
    public static void AddTo(IServiceCollection services, string name)
    {
        services.TryAddKeyedSingleton(name, (provider, _) => new StateMoves(provider, name));
        services.TryAddKeyedSingleton<IRemovalNotes>(DataNames.Of(DataNames.Storage, name), (provider, _) => StateMoves.Of(provider, name));
        services.TryAddSingleton<OldRowGuard>();
        services.TryAddSingleton<IOldRowGuard>(provider => provider.GetRequiredService<OldRowGuard>());
        services.TryAddSingleton<BackgroundReviews>();
        services.TryAddSingleton<IRowReviews>(provider => provider.GetRequiredService<BackgroundReviews>());
        services.TryAddKeyedSingleton(name, (provider, _) => new MovingGrainStorage(
            RaftGrainStorage.Create(provider, name),
            StateMoves.Of(provider, name),
            provider.GetRequiredService<OldRowGuard>(),
            provider.GetRequiredService<BackgroundReviews>(),
            ProviderProbe.Of(provider, DataNames.Of(DataNames.Storage, name)),
            provider.GetService<LoadedStates>()));
        services.AddGrainStorage(name, (provider, _) => provider.GetRequiredKeyedService<MovingGrainStorage>(name));
        ProviderProbe.Add<IGrainStorage>(
            services,
            DataNames.Of(DataNames.Storage, name),
            storage => storage is MovingGrainStorage own && own.Provider == DataNames.Of(DataNames.Storage, name),
            (storage, grain, entry) => storage.ReadStateAsync(entry, grain, new GrainState<Dictionary<string, string>>([])));
    }

    public Task ReadStateAsync<T>(string stateName, GrainId grainId, IGrainState<T> grainState) =>
        ReadStateAsync(stateName, grainId, grainState, CancellationToken.None);

    public Task WriteStateAsync<T>(string stateName, GrainId grainId, IGrainState<T> grainState) =>
        WriteStateAsync(stateName, grainId, grainState, CancellationToken.None);

    public Task ClearStateAsync<T>(string stateName, GrainId grainId, IGrainState<T> grainState) =>
        ClearStateAsync(stateName, grainId, grainState, CancellationToken.None);

    public Task ReadStateAsync<T>(string stateName, GrainId grainId, IGrainState<T> grainState, CancellationToken cancellationToken)
    {
        if (probe.NoteRead(grainId, stateName))
            return Task.CompletedTask;
        var read = IsIdle && !guard.IsAnyMovingIn
            ? plain.ReadStateAsync(stateName, grainId, grainState, cancellationToken)
            : ReadAsync(new(grainId, stateName), grainState, cancellationToken);
        return LoadedFor<T>()?.NoteRead(_find, grainId, stateName, grainState, read) ?? read;
    }

    public Task WriteStateAsync<T>(string stateName, GrainId grainId, IGrainState<T> grainState, CancellationToken cancellationToken) =>
        Note(stateName, grainId, grainState, grainState.ETag, IsIdle
            ? plain.WriteStateAsync(stateName, grainId, grainState, cancellationToken)
            : ChangeAsync(new(grainId, stateName), grainState, isClear: false, cancellationToken));

    public Task ClearStateAsync<T>(string stateName, GrainId grainId, IGrainState<T> grainState, CancellationToken cancellationToken) =>
        Note(stateName, grainId, grainState, grainState.ETag, IsIdle && !plain.DeletesOnClear && !guard.IsAnyMovingIn
            ? plain.ClearStateAsync(stateName, grainId, grainState, cancellationToken)
            : ChangeAsync(new(grainId, stateName), grainState, isClear: true, cancellationToken));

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
        await plain.ChangeAsync("clear", state.Name, state.Grain, record, etag, CancellationToken.None).ConfigureAwait(false);
        if (hasRow)
            await DropPayloadAsync(state, CancellationToken.None).ConfigureAwait(false);
    }

    private Task Note<T>(string stateName, GrainId grainId, IGrainState<T> grainState, string? formerETag, Task change) =>
        LoadedFor<T>()?.NoteChange(_find, grainId, stateName, grainState, formerETag, change) ?? change;

    /// <summary>Null for a transactional state, which Orleans writes outside the turns of its grain.</summary>
    private LoadedStates? LoadedFor<T>() => loaded is null || TransactionFence.Guards(typeof(T)) ? null : loaded;

    private async Task ReadAsync<T>(StateId state, IGrainState<T> grainState, CancellationToken cancellationToken)
    {
        try
        {
            var fenced = plain.CopyToFence<T>(state.Grain, state.Name);
            var record = await plain.FindAsync(state.Grain, state.Name, cancellationToken).ConfigureAwait(false);
            var isBlank = record is null || (TransactionFence.Guards(typeof(T)) && MovedRow.HashOf(record) == 0);
            if (isBlank && await AdoptAsync(state, typeof(T), cancellationToken).ConfigureAwait(false))
            {
                record = await plain.FindAsync(state.Grain, state.Name, cancellationToken).ConfigureAwait(false);
                if (record is not null && moves.Out is { } target)
                {
                    await target.DoubtKeysAsync(cancellationToken).ConfigureAwait(false);
                    await target.FollowAsync<T>(state, isNew: false, cancellationToken).ConfigureAwait(false);
                }
            }

            await plain.LoadAsync(state.Name, state.Grain, record, fenced, grainState, cancellationToken).ConfigureAwait(false);
        }
        catch (Exception e) when (e is not (UnreadableRecordException or OperationCanceledException))
        {
            throw plain.Failed("read", state.Name, state.Grain, e);
        }
    }

    private async Task ChangeAsync<T>(StateId state, IGrainState<T> grainState, bool isClear, CancellationToken cancellationToken)
    {
        var operation = isClear ? "clear" : "write";
        try
        {
            var fresh = isClear ? plain.CreateState<T>() : default;
            var record = isClear ? plain.Cleared
                : await plain.EncodeAsync(state.Name, state.Grain, grainState.State, cancellationToken).ConfigureAwait(false);
            await moves.InMark.ConfirmAsync(isWrite: true, cancellationToken).ConfigureAwait(false);
            await (moves.Out?.BeginAsync(cancellationToken) ?? Task.CompletedTask).ConfigureAwait(false);

            // A write without a read must conflict with a row of the old store, as it would have there.
            if (grainState.ETag is null)
                await AdoptAsync(state, typeof(T), cancellationToken).ConfigureAwait(false);
            if (isClear && await NeedsTombstoneAsync(state, cancellationToken).ConfigureAwait(false))
                record = GrainRecord.Tombstone;
            else if (isClear && plain.DeletesOnClear)
                await moves.Clears.NoteAsync(cancellationToken).ConfigureAwait(false);
            if (!grainState.RecordExists && moves.Out is { } target)
                await target.RequireFreeRowAsync<T>(state, cancellationToken).ConfigureAwait(false);
            var etag = await (isClear
                ? plain.ChangeAsync(operation, state.Name, state.Grain, record, grainState.ETag, cancellationToken)
                : plain.WriteAsync(state.Name, state.Grain, record, grainState, cancellationToken)).ConfigureAwait(false);
            await (moves.Out?.FollowAsync<T>(state, !grainState.RecordExists, cancellationToken) ?? Task.CompletedTask)
                .ConfigureAwait(false);
            if (isClear)
            {
                await DropPayloadAsync(state, cancellationToken).ConfigureAwait(false);
                grainState.State = fresh;
            }

            (grainState.ETag, grainState.RecordExists) = (etag, !isClear);
        }
        catch (Exception e) when (e is not (InconsistentStateException or OperationCanceledException))
        {
            throw plain.Failed(operation, state.Name, state.Grain, e);
        }
    }

    /// <returns>False if the state is new.</returns>
    private async Task<bool> AdoptAsync(StateId state, Type type, CancellationToken cancellationToken)
    {
        var row = await moves.AdoptAsync(state, type, cancellationToken).ConfigureAwait(false);
        if (moves.InMark is { IsUnchecked: true, KeyFormat: { } format } && (row is null
            ? OldKeys.Mistaken(format, state) is { } key && await moves.Rows.FindAsync(key, cancellationToken).ConfigureAwait(false) is not null
            : row.Payload is null && row.Owner != state))
        {
            await reviews.RequireRecoveredAsync(moves, cancellationToken).ConfigureAwait(false);
            row = await moves.AdoptAsync(state, type, cancellationToken).ConfigureAwait(false);
        }

        if (row is null)
            await guard.RequireNoRowAsync(moves, state, cancellationToken).ConfigureAwait(false);
        return row is not null;
    }

    /// <inheritdoc cref="StateMoves.NeedsTombstoneAsync(StateId, CancellationToken)"/>
    public Task<bool> NeedsTombstoneAsync(StateId state, CancellationToken cancellationToken) =>
        moves.NeedsTombstoneAsync(state, cancellationToken);

    private Task DropPayloadAsync(StateId state, CancellationToken cancellationToken) =>
        moves.DropCopiesAsync(state.Grain, state.Name, cancellationToken);
}
