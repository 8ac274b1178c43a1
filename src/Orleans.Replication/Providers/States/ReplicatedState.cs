using System.Diagnostics.CodeAnalysis;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Runtime;
using Orleans.Serialization;

namespace Orleans.Replication.Providers.States;

/// <summary>The state of one grain, as used by one activation, or by code outside of grains. Thread-safe.</summary>
/// <param name="group">The group that stores the state.</param>
/// <param name="reference">The reference of the state.</param>
/// <param name="holder">The grain that is recorded as the origin of changes; null for none.</param>
/// <param name="services">Contains the serializers.</param>
/// <param name="consistency">The consistency of reads that do not specify one.</param>
/// <param name="maxStaleness">Maximum age of the replica's data, for <see cref="ReadConsistency.Stale"/> reads that do not specify a consistency; null for no limit.</param>
/// <param name="isReplicatedGrain">
/// True for the state of a <see cref="ReplicatedAttribute">replicated grain</see>. It is only activated on silos with a replica, so <see cref="Value"/> is the state in the replica also for a shard. For
/// another user of a shard, that would depend on the silo, so it is always the last state that was read or written.
/// </param>
internal sealed class ReplicatedState<TState>(
    IGroupClient group,
    StateReference<TState> reference,
    GrainId? holder,
    IServiceProvider services,
    ReadConsistency consistency = ReadConsistency.Linearizable,
    TimeSpan? maxStaleness = null,
    bool isReplicatedGrain = false) : IReplicatedState<TState>
{
    private readonly byte[] _key = StateKey.Encode(reference.Grain, reference.StateName);
    private readonly byte[] _origin = OriginFormat.Encode(new(group.PeerId, holder));
    private readonly StateSerializer<TState> _states = services.GetRequiredService<StateSerializer<TState>>();
    private readonly Serializer _serializer = services.GetRequiredService<Serializer>();

    // The last object that was read, with its version. A version always has the same content, so the object is valid as long as the record has this version. Without a replica, Value returns this
    // object. Object and version are replaced together, because any thread may read them.
    private Known? _last;

    /// <inheritdoc/>
    public StateReference<TState> Reference => reference;

    private Serializer<object> Operations => field ??= _serializer.GetSerializer<object>();

    /// <inheritdoc/>
    public async ValueTask<TResult> ApplyAsync<TResult>(IReplicatedOperation<TState, TResult> operation, CancellationToken cancellationToken)
    {
        ArgumentNullException.ThrowIfNull(operation);
        var payload = StateCommand.Begin(StateCommandKind.Apply, _origin);
        try
        {
            Nesting.Serialize(Operations, operation, payload, "An operation on", _key);
        }
        catch (CodecNotFoundException error)
        {
            throw MissingSerializer.ToError(error);
        }

        var result = await group.ProposeAsync(new Command(StatesTable.TableName, _key, payload.WrittenMemory), cancellationToken).ConfigureAwait(false);
        End(payload, result);
        return _serializer.Deserialize<TResult>(result.Payload)!;
    }

    /// <inheritdoc/>
    public async ValueTask<long> WriteAsync(TState state, long? expectedVersion, CancellationToken cancellationToken)
    {
        var payload = StateCommand.Begin(StateCommandKind.Write, _origin);
        try
        {
            _states.Serialize(state, payload, _key);
        }
        catch (CodecNotFoundException error)
        {
            throw MissingSerializer.ToError(error);
        }

        var result = await group.ProposeAsync(new Command(StatesTable.TableName, _key, payload.WrittenMemory, expectedVersion), cancellationToken).ConfigureAwait(false);
        End(payload, result, expectedVersion);
        if (!group.HasReplica)
            Remember(new(state, result.Version));
        return result.Version;
    }

    /// <inheritdoc/>
    public ValueTask<bool> ClearAsync(CancellationToken cancellationToken) => ClearAsync(null, cancellationToken);

    /// <inheritdoc/>
    public async ValueTask<bool> ClearAsync(long? expectedVersion, CancellationToken cancellationToken)
    {
        var payload = StateCommand.Begin(StateCommandKind.Clear, _origin);
        var result = await group.ProposeAsync(new Command(StatesTable.TableName, _key, payload.WrittenMemory, expectedVersion), cancellationToken).ConfigureAwait(false);
        End(payload, result, expectedVersion);
        if (!group.HasReplica)
            Remember(new(_states.CreateInitial(), 0));
        return result.Payload.Span is [1, ..];
    }

    /// <inheritdoc/>
    public IAsyncEnumerable<StateChange<TState>> WatchAsync(long? fromVersion, CancellationToken cancellationToken) => fromVersion < 0
        ? throw new ArgumentOutOfRangeException(nameof(fromVersion), fromVersion, "A version cannot be negative.")
        : ChangeReader.ToStateChangesAsync(group.WatchStates(_key, fromVersion), _states, cancellationToken);

    /// <summary>
    /// Returns the memory of a payload to the pool, and throws when the command was refused. Must not be called when the proposal threw an exception, because the payload may still be in use.
    /// </summary>
    private static void End(FieldWriter payload, in CommandResult result, long? expectedVersion = null)
    {
        payload.Dispose();
        if (result.Status == CommandStatus.VersionMismatch)
            throw new VersionMismatchException(expectedVersion ?? 0, result.Version);
        if (result.Status != CommandStatus.Ok)
            throw Rejection.Decode(result.Payload);
    }

    /// <inheritdoc/>
    public TState Value => Current.Value;

    /// <inheritdoc/>
    public long Version => Current.Version;

    private Known Current => (group.HasReplica || isReplicatedGrain) && group.TryReadReplica(_key, out var record) ? Decode(record) : _last ?? Decode(default);

    /// <summary>Reads the state during the activation. If the state is unreadable, the activation fails, instead of the first call.</summary>
    public async Task LoadAsync(CancellationToken cancellationToken) => await ReadAsync(ReadConsistency.Stale, limit: null, cancellationToken).ConfigureAwait(false);

    /// <inheritdoc/>
    public async ValueTask<TState> ReadAsync(ReadConsistency? consistency, CancellationToken cancellationToken) =>
        (await ReadKnownAsync(consistency, cancellationToken).ConfigureAwait(false)).Value;

    /// <inheritdoc/>
    [SuppressMessage("Reliability", "CA2007", Justification = "The projection is the caller's code, and must run on the caller's scheduler.")]
    public async ValueTask<TResult> ReadAsync<TResult>(Func<TState, TResult> projection, ReadConsistency? consistency, CancellationToken cancellationToken)
    {
        ArgumentNullException.ThrowIfNull(projection);
        return projection((await ReadKnownAsync(consistency, cancellationToken)).Value);
    }

    /// <inheritdoc/>
    public ValueTask<VersionedState<TState>> ReadStaleAsync(TimeSpan maxStaleness, CancellationToken cancellationToken)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(maxStaleness, TimeSpan.Zero);
        cancellationToken.ThrowIfCancellationRequested();
        return ToVersionedAsync(ReadAsync(ReadConsistency.Stale, maxStaleness, cancellationToken));
    }

    /// <inheritdoc/>
    public ValueTask<VersionedState<TState>> ReadVersionedAsync(ReadConsistency? consistency, CancellationToken cancellationToken) =>
        ToVersionedAsync(ReadKnownAsync(consistency, cancellationToken));

    /// <inheritdoc/>
    public async ValueTask<StateChange<TState>> ReadAtAsync(long version, CancellationToken cancellationToken)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(version, 1);
        var change = await group.ReadStateAtAsync(_key, version, cancellationToken).ConfigureAwait(false);
        try
        {
            return ChangeReader.ToStateChange(change, _states);
        }
        catch (Exception error) when (RaftErrors.OfRead(error, group.Name) is { } translated)
        {
            throw translated;
        }
    }

    private static async ValueTask<VersionedState<TState>> ToVersionedAsync(ValueTask<Known> reading)
    {
        var read = await reading.ConfigureAwait(false);
        return new(read.Value, read.Version);
    }

    private ValueTask<Known> ReadKnownAsync(ReadConsistency? asked, CancellationToken cancellationToken) =>
        ReadAsync(asked ?? consistency, asked is null ? maxStaleness : null, cancellationToken);

    private async ValueTask<Known> ReadAsync(ReadConsistency asked, TimeSpan? limit, CancellationToken cancellationToken) =>
        Decode(await group.ReadStateAsync(_key, asked, limit, cancellationToken).ConfigureAwait(false));

    private Known Decode(in StateRecord record)
    {
        if (_last is { } last && last.Version == record.Version)
            return last;
        try
        {
            return Remember(new(record.Version == 0 ? _states.CreateInitial() : _states.Deserialize(record.Pieces), record.Version));
        }
        catch (Exception error) when (RaftErrors.OfRead(error, group.Name) is { } translated)
        {
            throw translated;
        }
    }

    /// <summary>Stores a state that was read or written, unless a newer version is already stored. The answers of several silos may arrive out of order.</summary>
    private Known Remember(Known known)
    {
        for (var last = _last; last is null || known.Version == 0 || known.Version > last.Version;)
        {
            var found = Interlocked.CompareExchange(ref _last, known, last);
            if (ReferenceEquals(found, last))
                break;
            last = found;
        }

        return known;
    }

    private sealed record Known(TState Value, long Version);
}
