using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.ProviderSupport;
using Orleans.Replication.Raft;
using Orleans.Replication.Serialization.Binary;
using Orleans.Replication.Serialization.Kept;
using Orleans.Replication.Serialization.Values;
using Orleans.Runtime;
using Orleans.Serialization;
using Orleans.Storage;
using Orleans.Transactions;
using Orleans.Transactions.Abstractions;

namespace Orleans.Replication.Providers.Transactions;

/// <summary>
/// One transactional state in a Raft group. <see cref="Store"/> proposes one command, which expects the version of the header that the caller knows. This version is the etag. Nothing is cached: after a
/// failed <see cref="Store"/>, <see cref="Load"/> reads the state from the group.
/// </summary>
/// <typeparam name="TState">The type of the state.</typeparam>
/// <param name="name">The description of the state in error messages.</param>
/// <param name="key">The key of the state's header.</param>
/// <param name="group">Returns the group.</param>
/// <param name="states">Serializes the states.</param>
/// <param name="serializer">Serializes the metadata of the transaction protocol.</param>
internal sealed class RaftTransactionalStateStorage<TState>(
    string name, byte[] key, Func<IGroupClient> group, ProviderValues states, Serializer serializer) : ITransactionalStateStorage<TState>
    where TState : class, new()
{
    private readonly RecordRange[] _all =
    [
        RecordRange.Key(key), RecordRange.Key(TransactionStateTable.Committed(key)), new(TransactionStateTable.Prepared(key, 0), TransactionStateTable.EndOfPrepared(key)),
    ];

    // The version that this instance wrote last, and its etag. Null while a write may be under way.
    private (long Version, string? ETag)? _own;

    // The version of the blank header that a missing etag stands for, or 0. Null before the first load.
    private long? _blank;

    // The unknown members of the versions that this instance has loaded or stored.
    private KeptVersions _kept;

    /// <summary>Null outside a silo, and for a serializer of the application.</summary>
    public ValueKeeper? Keeper { get; init; }

    /// <summary>The grain and the name under which the members of the state are noted; default for none.</summary>
    public (GrainId Grain, string Name) Noted { get; init; }

    /// <summary>Throws if a blank state has its data elsewhere.</summary>
    public Func<Task>? RequireNew { get; init; }

    /// <summary>Null outside a silo.</summary>
    public IBuildGate? Gate { get; init; }

    /// <summary>What the activation knows of the state.</summary>
    public TransactionalCopy Copy
    {
        get => field ??= new(() => group().FindAsync(TransactionStateTable.TableName, key, CancellationToken.None));
        set;
    }

    /// <summary>Reads the state. No write that began earlier, on any silo, can take effect afterwards.</summary>
    /// <remarks>
    /// Orleans aborts a transaction whose commit it does not find here. So a load is a fence: it writes the header
    /// unchanged, and the new version refuses late writes. A new state gets a blank header, but no etag.
    /// The fence also deletes the <see cref="AbortedStates"/> above the last live one. After its commit, they would look live.
    /// </remarks>
    /// <exception cref="UnreadableRecordException">The state exists, but cannot be deserialized.</exception>
    /// <exception cref="ReplicationException">The group did not answer. Orleans loads again with the next call.</exception>
    public async Task<TransactionalStorageLoadResponse<TState>> Load()
    {
        if (Gate is not null)
            await Gate.BeforeUseAsync(Noted.Grain.Type, CancellationToken.None).ConfigureAwait(false);
        for (var attempt = 0; attempt < LoadFence.MaxAttempts; attempt++)
        {
            var (state, version, metadata, kept) = await ReadAllAsync().ConfigureAwait(false);
            if (_blank is null && IsBlank(state) && RequireNew is not null)
                await RequireNew().ConfigureAwait(false);
            var live = state.PendingStates.ToList();
            var abortAfter = AbortedStates.Remove(live);
            if (_own is not { } own || own.Version != version || abortAfter is not null)
            {
                var fence = CommandOf(new(metadata, [], null, abortAfter), version);
                var fencing = Copy.WriteAsync(() => LoadFence.TryWriteAsync(group(), fence, CancellationToken.None), next => next);
                if (await fencing.ConfigureAwait(false) is not { } fenced)
                    continue;
                _own = own = (fenced, IsBlank(state) ? null : VersionETag.Format(fenced));
            }

            _kept = kept.Between(first: null, abortAfter);
            _blank = own.ETag is null ? own.Version : 0;
            return new(own.ETag, state.CommittedState, state.CommittedSequenceId, state.Metadata, live);
        }

        throw new ReplicationUnavailableException($"Cannot load {name}: another activation keeps changing it. Retry later.");
    }

    /// <summary>Makes all changes, atomically.</summary>
    /// <returns>The new etag.</returns>
    /// <exception cref="InconsistentStateException">The state has another etag. Nothing was changed.</exception>
    /// <exception cref="InvalidOperationException">The state to commit was never prepared. Nothing was changed.</exception>
    /// <exception cref="ReplicationUnavailableException">Nothing was changed.</exception>
    /// <exception cref="ReplicationOutcomeUnknownException">The changes may have been made. Call <see cref="Load"/> to find out.</exception>
    public async Task<string> Store(
        string? expectedETag, TransactionalStateMetaData metadata, List<PendingTransactionState<TState>>? statesToPrepare, long? commitUpTo, long? abortAfter)
    {
        var expected = _blank ?? 0;
        if (expectedETag is not null && (!VersionETag.TryParse(expectedETag, out expected) || expected == 0))
            throw Conflict(expectedETag, null);

        // Must be encoded before the first await, because the caller may change its metadata afterwards.
        var change = new TransactionalChange(serializer.SerializeToArray(metadata), [.. (statesToPrepare ?? []).Select(ToPrepared)], commitUpTo, abortAfter);
        var kept = _kept.Between(first: null, abortAfter);
        var prepared = change.Prepare.ToArray();
        for (var i = 0; i < prepared.Length; i++)
        {
            var record = kept.Before(prepared[i].Sequence) is { } former
                ? await Keeper!.AddToAsync(prepared[i].State, start: 0, statesToPrepare![i].State, former, StateOrigin.DeepCopy)
                    .ConfigureAwait(false)
                : new(prepared[i].State, Kept: null);
            prepared[i] = prepared[i] with { State = record.Bytes };
            kept = kept.With(prepared[i].Sequence, record.Kept);
        }

        change = change with { Prepare = prepared };
        var result = await WriteAsync(change, expected).ConfigureAwait(false);

        // Orleans loads before it stores. Other callers may have loaded a new state through another instance.
        if (result.Status == CommandStatus.VersionMismatch && expectedETag is null && _blank is null
            && await ReadAllAsync().ConfigureAwait(false) is var found && IsBlank(found.State))
            result = await WriteAsync(change, found.Version).ConfigureAwait(false);
        if (result.Status == CommandStatus.Ok)
            _kept = kept.Between(commitUpTo, last: null);
        return result.Status switch
        {
            CommandStatus.Ok => VersionETag.Format(result.Version),
            CommandStatus.VersionMismatch => throw Conflict(expectedETag, result.Version == 0 ? null : VersionETag.Format(result.Version)),
            _ => throw new InvalidOperationException($"Cannot commit {name} up to {commitUpTo}: no state with this sequence number was prepared."),
        };
    }

    private static bool IsBlank(TransactionalStorageLoadResponse<TState> state) =>
        state is { CommittedSequenceId: 0, PendingStates.Count: 0, Metadata: { TimeStamp.Ticks: 0, CommitRecords.Count: 0 } };

    private Command CommandOf(TransactionalChange change, long expected) =>
        new(TransactionStateTable.TableName, key, change.Encode(), expected);

    private Task<CommandResult> WriteAsync(TransactionalChange change, long expected) => Copy.WriteAsync(
        () => ProposeAsync(change, expected), result => result.Status == CommandStatus.Ok ? result.Version : null);

    private async Task<CommandResult> ProposeAsync(TransactionalChange change, long expected)
    {
        (var before, _own) = (_own, null);
        var command = CommandOf(change, expected);
        CommandResult result;
        try
        {
            result = await group().ProposeAsync(command, CancellationToken.None).ConfigureAwait(false);
        }
        catch (ReplicationDiskFullException)
        {
            // A transactional state has no deletion. Writing a smaller state is the only way to free its space.
            var (stored, _, _, _) = await ReadAllAsync().ConfigureAwait(false);
            var largest = stored.PendingStates.Select(one => one.State).Append(stored.CommittedState).Max(state => Encode(state).Length);
            if (change.Prepare.Any(prepared => prepared.State.Length > largest))
                throw;
            result = await group().ProposeAsync(command with { AddsNoData = true }, CancellationToken.None).ConfigureAwait(false);
        }

        _own = result.Status == CommandStatus.Ok ? (result.Version, VersionETag.Format(result.Version)) : before;
        return result;
    }

    /// <summary>Reads the state, linearizably, from one snapshot of a replica.</summary>
    private async Task<(TransactionalStorageLoadResponse<TState> State, long Version, byte[] Metadata, KeptVersions Kept)> ReadAllAsync()
    {
        using var snapshot = await group().ReadAsync(TransactionStateTable.TableName, _all, CancellationToken.None).ConfigureAwait(false);
        if (!snapshot.TryGet(key, out var record))
            return (new(), 0, serializer.SerializeToArray(new TransactionalStateMetaData()), default);

        var header = TransactionalHeader.Decode(record.Value);
        var committed = snapshot.TryGet(TransactionStateTable.Committed(key), out var stored)
            ? await ReadAsync(FieldReader.Record(stored.Value).Rest()).ConfigureAwait(false)
            : new TState();
        var kept = default(KeptVersions);
        if (!stored.Value.IsEmpty)
            kept = await AddKeptAsync(kept, header.Committed, FieldReader.Record(stored.Value).Rest(), committed).ConfigureAwait(false);
        var metadata = BinaryDecoder.Decode<TransactionalStateMetaData>(serializer.SessionPool, header.Metadata)
            ?? throw new InvalidDataException($"The metadata of {name} is null.");
        var pending = new List<PendingTransactionState<TState>>();
        foreach (var prepared in snapshot.ScanRange(TransactionStateTable.Prepared(key, header.Committed), TransactionStateTable.EndOfPrepared(key)))
        {
            var next = await ToPendingAsync(prepared).ConfigureAwait(false);
            pending.Add(next);
            kept = await AddKeptAsync(kept, next.SequenceId, PreparedState.Decode(prepared.Value.Value).State, next.State).ConfigureAwait(false);
        }

        return (new(null, committed, header.Committed, metadata, pending), record.Version, header.Metadata.ToArray(), kept);
    }

    private async ValueTask<KeptVersions> AddKeptAsync(KeptVersions kept, long sequence, ReadOnlyMemory<byte> record, TState state) =>
        Keeper is null ? kept : kept.With(sequence, await Keeper.FindAsync(record, state, Noted, CancellationToken.None).ConfigureAwait(false));

    private PreparedState ToPrepared(PendingTransactionState<TState> pending) => new(
        pending.SequenceId,
        serializer.SerializeToArray(new PreparedTransaction(pending.TransactionId, pending.TimeStamp, pending.TransactionManager)),
        Encode(pending.State));

    private ReadOnlyMemory<byte> Encode(TState state) => states.Write(state, "The state", Noted);

    private async ValueTask<PendingTransactionState<TState>> ToPendingAsync(KeyValuePair<ReadOnlyMemory<byte>, StateRecord> pair)
    {
        var prepared = PreparedState.Decode(pair.Value.Value);
        var transaction = BinaryDecoder.Decode<PreparedTransaction>(serializer.SessionPool, prepared.Transaction)
            ?? throw new InvalidDataException($"A prepared state of {name} does not contain its transaction.");
        return new()
        {
            SequenceId = prepared.Sequence,
            TransactionId = transaction.TransactionId,
            TimeStamp = transaction.TimeStamp,
            TransactionManager = transaction.TransactionManager,
            State = await ReadAsync(prepared.State).ConfigureAwait(false),
        };
    }

    private async ValueTask<TState> ReadAsync(ReadOnlyMemory<byte> state)
    {
        try
        {
            return await states.ReadAsync<TState>(state, Noted).ConfigureAwait(false)
                ?? throw new InvalidDataException("The state is null.");
        }
        catch (Exception error) when (error is not (OutOfMemoryException or ReplicationUnavailableException))
        {
            throw new UnreadableRecordException(name, null, error);
        }
    }

    private InconsistentStateException Conflict(string? expected, string? stored) => new(
        $"Cannot store {name}: it has etag {stored ?? "(unknown or none)"}, but the activation has {expected ?? "(none)"}. Another activation has changed the state.",
        stored,
        expected);
}

/// <summary>A named provider. Creates the storage of transactional states.</summary>
internal sealed class RaftTransactionalStateStorageFactory(
    string name, ProviderValues states, Func<GrainId, IGroupClient> group, Serializer serializer) : ITransactionalStateStorageFactory
{
    public IOldRowGuard? OldRows { get; init; }

    public IGrainContextAccessor? Contexts { get; init; }

    public IBuildGate? Gate { get; init; }

    public ValueKeeper? Keeper { get; init; }

    /// <summary>Creates the provider with a name.</summary>
    public static RaftTransactionalStateStorageFactory Create(IServiceProvider services, string name)
    {
        var options = services.GetRequiredService<IOptionsMonitor<RaftTransactionalStateOptions>>().Get(name);
        return new(
            name,
            ProviderValues.Of(services, DataNames.Transactions, name),
            services.GetRoute(DataNames.Transactions, name, options.Group).For,
            services.GetRequiredService<Serializer>())
        {
            OldRows = services.GetService<IOldRowGuard>(),
            Contexts = services.GetService<IGrainContextAccessor>(),
            Gate = services.GetService<IBuildGate>(),
            Keeper = ValueKeeper.Create(
                services, ProviderValues.Of(services, DataNames.Transactions, name), DataNames.Of(DataNames.Transactions, name)),
        };
    }

    /// <inheritdoc/>
    public ITransactionalStateStorage<TState> Create<TState>(string stateName, IGrainContext context)
        where TState : class, new()
    {
        ArgumentNullException.ThrowIfNull(context);
        var storage = Create<TState>(stateName, context.GrainId);

        // A tool or a test can pass a context that is no running activation.
        if (ReferenceEquals(Contexts?.GrainContext, context))
            storage.Copy = TransactionGuard.GetOrAdd(context, this, stateName, storage.Copy);
        return storage;
    }

    /// <summary>Creates the storage of a grain's state.</summary>
    public RaftTransactionalStateStorage<TState> Create<TState>(string stateName, GrainId grainId)
        where TState : class, new()
        => new(
            $"transactional state '{stateName}' of grain {grainId} in storage '{name}'",
            TransactionStateTable.Header(name, grainId, stateName),
            () => group(grainId),
            states,
            serializer)
        {
            Noted = (grainId, stateName),
            Gate = Gate,
            Keeper = Keeper,
            RequireNew = OldRows is null ? null : () => OldRows.RequireNoRowAsync(grainId, stateName),
        };
}

/// <summary>The transaction that prepared a state. Stored on disk.</summary>
[GenerateSerializer, Immutable, Alias("Orleans.Replication.PreparedTransaction")]
internal sealed record PreparedTransaction(
    [property: Id(0)] string TransactionId, [property: Id(1)] DateTime TimeStamp, [property: Id(2)] ParticipantId TransactionManager);
