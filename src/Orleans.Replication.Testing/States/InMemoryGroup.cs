using System.Runtime.CompilerServices;
using Orleans.Configuration;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Providers.States;
using Orleans.Replication.Providers.States.Collections;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Testing.States;

/// <summary>A group in memory. It runs the real tables of states and collections, one command at a time.</summary>
internal sealed class InMemoryGroup : IGroupClient, IOtherTables
{
    private static readonly int MaxCommandBytes = new RaftReplicationOptions().MaxCommandBytes;

    private readonly Lock _gate = new();
    private readonly StatesTable _table;
    private readonly TimeProvider _time;
    private readonly CollectionsTable _collections;
    private readonly MemoryTable _states;
    private readonly MemoryTable _items;
    private readonly JournalFeed _feed = new();
    private long _commands;
    private DateTimeOffset _now;

    /// <summary>Completes at the next command.</summary>
    private TaskCompletionSource _changed = new(TaskCreationOptions.RunContinuationsAsynchronously);

    public InMemoryGroup(string name, OperationRunner operations, TimeProvider time)
    {
        (Name, _table, _time) = (name, new StatesTable(operations), time);
        _collections = new(operations, _feed);
        (_states, _items) = (new(_table), new(_collections));
        _table.Applied(0);
        _collections.Applied(0);
    }

    public string Name { get; }

    public string PeerId => "in-memory";

    public bool HasReplica => true;

    public bool HasLeader => true;

    public bool TakesBatches => false;

    public string? Fault => null;

    public string? Incarnation => null;

    public string Members => PeerId;

    public Task WaitForLeaderAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public ValueTask<CommandResult> ProposeAsync(Command command, CancellationToken cancellationToken)
    {
        cancellationToken.ThrowIfCancellationRequested();
        if (command.Key.Length + command.Payload.Length is var bytes && bytes > MaxCommandBytes)
            throw new ArgumentException($"The command has {TooMany(bytes)}", nameof(command));
        lock (_gate)
            return new(Run(command));
    }

    public bool TryReadReplica(byte[] state, out StateRecord record)
    {
        lock (_gate)
            record = _states.Get(state);
        return true;
    }

    public ValueTask<StateRecord> ReadStateAsync(
        byte[] state, ReadConsistency consistency, TimeSpan? maxStaleness, CancellationToken cancellationToken)
    {
        BeginRead(consistency, cancellationToken);
        lock (_gate)
            return new(_states.Get(state));
    }

    public ValueTask<ReadOnlyMemory<byte>> QueryAsync(CollectionQuery query, CancellationToken cancellationToken)
    {
        BeginRead(query.Consistency, cancellationToken);
        lock (_gate)
        {
            Sweep();
            return new(_collections.Answer(query, new(_items, _commands, _now)));
        }
    }

    /// <summary>Returns all states whose keys start with a prefix.</summary>
    public List<KeyValuePair<ReadOnlyMemory<byte>, StateRecord>> ReadStates(byte[] prefix)
    {
        lock (_gate)
            return [.. _states.Scan(prefix)];
    }

    public IStateTransaction Open(string table) => _items;

    public ValueTask<RecordedChange> ReadStateAtAsync(byte[] state, GroupVersion version, CancellationToken cancellationToken)
    {
        lock (_gate)
            return new(HistoryReader.ReadAt(_table.History, _states, state, version.Number).Require(Name, version.Number));
    }

    public IAsyncEnumerable<IReadOnlyList<RecordedChange>> WatchStates(byte[]? state, GroupVersion? fromVersion) =>
        WatchAsync(state ?? throw Unsupported(), fromVersion?.Number);

    public ValueTask<StateRecord?> FindAsync(string table, ReadOnlyMemory<byte> key, CancellationToken cancellationToken) =>
        throw Unsupported();

    public ValueTask<IStateSnapshot> ReadAsync(string table, IReadOnlyList<RecordRange> ranges, CancellationToken cancellationToken) =>
        throw Unsupported();

    public ValueTask<IStateSnapshot> ReadAgainAsync(string table, IReadOnlyList<RecordRange> ranges, CancellationToken cancellationToken) =>
        throw Unsupported();

    public IDisposable WatchJournal(ReadOnlySpan<byte> journal, Action<long> changed) => _feed.Subscribe(journal, changed);

    private static NotSupportedException Unsupported() => new("A group in memory has only states and collections, which are used one by one.");

    private static void BeginRead(ReadConsistency consistency, CancellationToken cancellationToken)
    {
        if (!Enum.IsDefined(consistency))
            throw new ArgumentOutOfRangeException(nameof(consistency), consistency, "Unknown consistency.");

        // A stale read does not wait, so there is nothing to cancel.
        if (consistency != ReadConsistency.Stale)
            cancellationToken.ThrowIfCancellationRequested();
    }

    private static string TooMany(long bytes) =>
        $"{bytes} bytes; {MaxCommandBytes} are allowed ({nameof(RaftOptions.MaxCommandBytes)}).";

    private DateTimeOffset Tick() => _now = _time.GetUtcNow() is var now && now > _now ? now : _now;

    private CommandResult Run(in Command command)
    {
        var (index, records) = (++_commands, command.Table == StatesTable.TableName ? _states : _items);
        _states.Index = _items.Index = index;
        try
        {
            if (command.ExpectedVersion is { } expected && records.Get(command.Key.Span).Version is var before && expected != before)
                return new(CommandStatus.VersionMismatch, before, default);
            var context = new CommandContext
            {
                Index = index,
                Timestamp = Tick(),
                Seed = (ulong)Random.Shared.NextInt64(),
                Key = command.Key.Span,
                Payload = command.Payload,
                OtherTables = this,
            };
            using var onLeader = new EmptyRequestContext();
            var outcome = records.Table.Apply(context, records);
            if (outcome.Accepted)
                Commit(outcome.Note);
            records.Undo();
            return new(outcome.Accepted ? CommandStatus.Ok : CommandStatus.Rejected, records.Get(command.Key.Span).Version, outcome.Payload);
        }
        finally
        {
            _states.Undo();
            _items.Undo();
            _table.Applied(index);
            _collections.Applied(index);
        }
    }

    private void Commit(ReadOnlyMemory<byte> note)
    {
        // A real group limits the bytes that a command changes. At least the growth of the records is changed.
        if (_states.Growth + _items.Growth is var growth && growth > MaxCommandBytes)
            throw new OperationRejectedException($"The command changes {TooMany(growth)} Nothing was written.");
        _states.Commit(_now, note);
        _items.Commit(_now, note);
        _changed.SetResult();
        _changed = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }

    /// <summary>Does what the leader of a real group does in the background.</summary>
    private void Sweep()
    {
        while (_collections.Due.Take(Tick().UtcTicks) is [_, ..] due)
        {
            foreach (var header in due)
            {
                if (Run(CollectionSweeper.Sweep(header, MaxCommandBytes)) is { Status: CommandStatus.Ok, Payload: var next })
                    _collections.Due.Add(header, FieldReader.Body(next).Int64(), _now.UtcTicks);
            }
        }
    }

    private async IAsyncEnumerable<IReadOnlyList<RecordedChange>> WatchAsync(
        byte[] state, long? fromVersion, [EnumeratorCancellation] CancellationToken cancellationToken = default)
    {
        for (var last = fromVersion ?? _table.History.Published; ;)
        {
            cancellationToken.ThrowIfCancellationRequested();
            IReadOnlyList<RecordedChange> changes;
            Task next;
            lock (_gate)
                (changes, next) = (HistoryReader.Read(_table.History, _states, state, last), _changed.Task);
            if (changes.Count == 0)
            {
                await next.WaitAsync(cancellationToken).ConfigureAwait(false);
                continue;
            }

            yield return changes;
            last = changes[^1].Version;
        }
    }
}
