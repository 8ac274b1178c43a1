using System.Text;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.StateMachine;

/// <summary>Prefetches the record of a command's key, and the records that its <see cref="IPrefetchedTable"/> names.</summary>
internal sealed class CommandPrefetch(IEnumerable<IReplicatedTable> tables, StateStore store, TimeProvider time)
{
    /// <summary>
    /// After this time the command runs anyway. A read that hangs would otherwise stop all writes, and only a write or a running
    /// command shows that the leader is stuck.
    /// </summary>
    public static readonly TimeSpan MaxTime = TimeSpan.FromSeconds(1);

    /// <summary>
    /// A header can lead to an item, and that to its entry in an index. Earlier commands may change them meanwhile.
    /// </summary>
    private const int MaxPasses = 4;

    private readonly Dictionary<byte[], IPrefetchedTable?>.AlternateLookup<ReadOnlySpan<byte>> _tables = tables.Append(new LoadTable())
        .ToDictionary(table => Encoding.UTF8.GetBytes(table.Name), table => table as IPrefetchedTable, ByteKeyComparer.Instance)
        .GetAlternateLookup<ReadOnlySpan<byte>>();

    private readonly Dictionary<byte[], ICompanionTable[]>.AlternateLookup<ReadOnlySpan<byte>> _companions =
        tables.ToDictionary(
        table => Encoding.UTF8.GetBytes(table.Name),
        table => tables.OfType<ICompanionTable>().Where(other => other.Accompanies(table.Name)).ToArray(),
        ByteKeyComparer.Instance).GetAlternateLookup<ReadOnlySpan<byte>>();

    private volatile Limit? _limit;

    /// <inheritdoc cref="Prefetcher.MaxRecords"/>
    public int MaxRecords => store.Prefetcher.MaxRecords;

    /// <summary>Starts the reads for an encoded command. Does not wait for the disk.</summary>
    /// <returns>A task that ends when the command should run, and the number of reads that have started.</returns>
    public (Task Done, int Records) Start(ReadOnlyMemory<byte> command)
    {
        var cold = new ColdKeys(store);
        return Collect(command, cold) is > 0 and var records ? (ReadAsync(command, cold), records) : (Task.CompletedTask, 0);
    }

    private async Task ReadAsync(ReadOnlyMemory<byte> command, ColdKeys cold)
    {
        for (var pass = 1; ; pass++)
        {
            var reading = cold.ReadAsync();
            await reading.WaitAsync(NextLimit()).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (!reading.IsCompleted || pass == MaxPasses || !cold.WasLookedInto || Collect(command, cold, withOwnKey: false) == 0)
                return;
        }
    }

    /// <summary>Reads that start at about the same time share one timer. So a burst of commands adds no timers.</summary>
    private CancellationToken NextLimit()
    {
        if (_limit is not { } limit || time.GetElapsedTime(limit.Began) > MaxTime / 8)
            _limit = limit = new(time.GetTimestamp(), new(MaxTime, time));
        return limit.Source.Token;
    }

    private int Collect(ReadOnlyMemory<byte> encoded, ColdKeys cold, bool withOwnKey = true)
    {
        try
        {
            var command = CommandFormat.Decode(encoded);
            if (!_tables.TryGetValue(command.Table.Span, out var table))
                return 0;
            if (withOwnKey)
                Add(command.Table.Span, command.Key.Span, cold);
            table?.NameRecords(command.Key.Span, command.Payload, new Needed(this, store, cold, command.Table));
        }
        catch (Exception)
        {
            // The command or a record is malformed. The caller gets that error when the command runs.
        }

        return cold.Unread;
    }

    private void Add(ReadOnlySpan<byte> table, ReadOnlySpan<byte> key, ColdKeys cold)
    {
        cold.Check(StateKeys.Record(table, key));
        foreach (var companion in _companions.TryGetValue(table, out var companions) ? companions : [])
        {
            if (companion.RecordsOf(key) is not { } records)
                continue;
            foreach (var record in records)
                cold.Check(StateKeys.Record(Encoding.UTF8.GetBytes(companion.Name), record));
        }
    }

    /// <summary>Needs no disposal, because its timer always fires.</summary>
    private sealed record Limit(long Began, CancellationTokenSource Source);

    private sealed class Needed(CommandPrefetch owner, StateStore store, ColdKeys cold, ReadOnlyMemory<byte> name)
        : INeededRecords
    {
        public void Add(ReadOnlySpan<byte> key) => owner.Add(name.Span, key, cold);

        public INeededRecords Of(string table) => new Needed(owner, store, cold, Encoding.UTF8.GetBytes(table));

        public bool TryGet(ReadOnlySpan<byte> key, out StateRecord record)
        {
            var full = StateKeys.Record(name.Span, key);
            cold.WasLookedInto = true;
            var found = cold.Check(full) ? store.Get(full) : null;
            record = found is null ? default : new(found);
            return found is not null;
        }

        public IEnumerable<KeyValuePair<ReadOnlyMemory<byte>, StateRecord>> Scan(ReadOnlyMemory<byte> prefix) => [];

        public IEnumerable<KeyValuePair<ReadOnlyMemory<byte>, StateRecord>> ScanRange(
            ReadOnlyMemory<byte> first, ReadOnlyMemory<byte>? end) => [];
    }
}
