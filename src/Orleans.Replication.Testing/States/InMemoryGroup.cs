using System.Runtime.CompilerServices;
using Orleans.Configuration;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Providers.States;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Testing.States;

/// <summary>A group with a single state, in memory. It runs the real table of states, one command at a time.</summary>
internal sealed class InMemoryGroup : IGroupClient
{
    private static readonly int MaxCommandBytes = new RaftReplicationOptions().MaxCommandBytes;

    private readonly Lock _gate = new();
    private readonly StatesTable _table;
    private readonly TimeProvider _time;
    private StateRecord _record;
    private long _commands;
    private DateTimeOffset _now;

    /// <summary>Completes at the next change.</summary>
    private TaskCompletionSource _changed = new(TaskCreationOptions.RunContinuationsAsynchronously);

    public InMemoryGroup(string name, OperationRunner operations, TimeProvider time)
    {
        (Name, _table, _time) = (name, new StatesTable(operations), time);
        _table.Applied(0);
    }

    public string Name { get; }

    public string PeerId => "in-memory";

    public bool HasReplica => true;

    public bool HasLeader => true;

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
            record = _record;
        return true;
    }

    public ValueTask<StateRecord> ReadStateAsync(
        byte[] state, ReadConsistency consistency, TimeSpan? maxStaleness, CancellationToken cancellationToken)
    {
        if (!Enum.IsDefined(consistency))
            throw new ArgumentOutOfRangeException(nameof(consistency), consistency, "Unknown consistency.");

        // A stale read does not wait, so there is nothing to cancel.
        if (consistency != ReadConsistency.Stale)
            cancellationToken.ThrowIfCancellationRequested();
        lock (_gate)
            return new(_record);
    }

    public ValueTask<RecordedChange> ReadStateAtAsync(byte[] state, GroupVersion version, CancellationToken cancellationToken)
    {
        lock (_gate)
            return new(HistoryReader.ReadAt(_table.History, new OneRecord(_record), state, version.Number).Require(Name, version.Number));
    }

    public IAsyncEnumerable<IReadOnlyList<RecordedChange>> WatchStates(byte[]? state, GroupVersion? fromVersion) =>
        WatchAsync(state ?? throw OnlyOneState(), fromVersion?.Number);

    public ValueTask<StateRecord?> FindAsync(string table, ReadOnlyMemory<byte> key, CancellationToken cancellationToken) =>
        throw OnlyOneState();

    public ValueTask<IStateSnapshot> ReadAsync(string table, IReadOnlyList<RecordRange> ranges, CancellationToken cancellationToken) =>
        throw OnlyOneState();

    public ValueTask<IStateSnapshot> ReadAgainAsync(string table, IReadOnlyList<RecordRange> ranges, CancellationToken cancellationToken) =>
        throw OnlyOneState();

    public IDisposable WatchJournal(ReadOnlySpan<byte> journal, Action<long> changed) => throw OnlyOneState();

    private static NotSupportedException OnlyOneState() => new("A group in memory has only one state, and no other tables.");

    private static string TooMany(long bytes) =>
        $"{bytes} bytes; {MaxCommandBytes} are allowed ({nameof(RaftOptions.MaxCommandBytes)}).";

    private CommandResult Run(in Command command)
    {
        var (index, before) = (++_commands, _record.Version);
        _now = _time.GetUtcNow() is var now && now > _now ? now : _now;
        try
        {
            if (command.ExpectedVersion is { } expected && expected != before)
                return new(CommandStatus.VersionMismatch, before, default);
            var changed = new OneRecord(_record, index);
            var seed = (ulong)Random.Shared.NextInt64();
            var outcome = _table.Apply(
                new CommandContext { Index = index, Timestamp = _now, Seed = seed, Key = command.Key.Span, Payload = command.Payload },
                changed);
            if (outcome.Accepted && changed.Record.Version != before)
                Commit(command.Key.Span, changed.Record, outcome.Note);
            return new(outcome.Accepted ? CommandStatus.Ok : CommandStatus.Rejected, _record.Version, outcome.Payload);
        }
        finally
        {
            _table.Applied(index);
        }
    }

    private void Commit(ReadOnlySpan<byte> key, StateRecord record, ReadOnlyMemory<byte> note)
    {
        // A real group limits the bytes that a command changes. At least the growth of the record is changed.
        if (record.Value.Length - _record.Value.Length is var growth && growth > MaxCommandBytes)
            throw new OperationRejectedException($"The command changes {TooMany(growth)} Nothing was written.");
        _table.Changed(new RecordChange
        {
            Key = key,
            Value = record.Version == 0 ? null : record.Pieces,
            Version = _commands,
            PreviousVersion = _record.Version,
            Timestamp = _now,
            Note = note,
        });
        _record = record;
        _changed.SetResult();
        _changed = new(TaskCreationOptions.RunContinuationsAsynchronously);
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
                (changes, next) = (HistoryReader.Read(_table.History, new OneRecord(_record), state, last), _changed.Task);
            if (changes.Count == 0)
            {
                await next.WaitAsync(cancellationToken).ConfigureAwait(false);
                continue;
            }

            yield return changes;
            last = changes[^1].Version;
        }
    }

    /// <summary>The record of the state, as a table sees it.</summary>
    /// <param name="before">The record; version 0 if it does not exist.</param>
    /// <param name="index">The index of the command that may change it.</param>
    private sealed class OneRecord(StateRecord before, long index = 0) : IStateTransaction
    {
        public StateRecord Record { get; private set; } = before;

        public bool TryGet(ReadOnlySpan<byte> key, out StateRecord record) => (record = Record).Version != 0;

        public void Put(ReadOnlySpan<byte> key, ReadOnlySpan<byte> value) => Record = new(value.ToArray(), index);

        public void Delete(ReadOnlySpan<byte> key) => Record = default;

        public IEnumerable<KeyValuePair<ReadOnlyMemory<byte>, StateRecord>> Scan(ReadOnlyMemory<byte> prefix) => throw OnlyOneState();

        public IEnumerable<KeyValuePair<ReadOnlyMemory<byte>, StateRecord>> ScanRange(
            ReadOnlyMemory<byte> first, ReadOnlyMemory<byte>? end) => throw OnlyOneState();
    }
}
