using System.Buffers;
using System.Runtime.CompilerServices;
using System.Text;
using CsCheck;
using Orleans.Replication.Raft.Tests.Cluster;
using Orleans.Replication.Raft.Tests.Divergence;

namespace Orleans.Replication.Raft.Tests.Apply;

/// <summary>A small log entry can describe gigabytes of records. Neither the leader nor a replica needs that much memory.</summary>
public sealed class EntryCostTests : IDisposable
{
    private const int RecordBytes = 40_000;

    private readonly Member _leader = new(long.MaxValue);

    /// <summary>Keeps one record of an entry in memory, and defers the others.</summary>
    private readonly Member _small = new(1);
    private ulong _sequence;

    public EntryCostTests()
    {
        var evaluator = _leader.Begin();
        evaluator.Run(CommandFormat.Decode(CommandFormat.EncodeOpenSession(1)));
        ApplyOnBoth(evaluator.TakeEntry());
    }

    public void Dispose()
    {
        _leader.State.Dispose();
        _small.State.Dispose();
    }

    [Fact]
    public void An_entry_with_small_changes_of_a_large_record_is_full_early()
    {
        ApplyOnBoth(Evaluate(Put("key", 'a')));
        var evaluator = _leader.Begin(maxBuiltBytes: 10 * RecordBytes);
        var commands = 0;
        for (; !evaluator.IsFull; commands++)
            evaluator.Run(Of(Put("key", (char)('b' + (commands % 2)))));
        Assert.Equal(10, commands);
        Assert.InRange(evaluator.TakeEntry().Length, 1, RecordBytes / 4);
    }

    [Fact]
    [Trait("Takes", "medium")]
    public void Deferred_records_give_the_same_state_changes_and_hash()
    {
        var values = Enumerable.Range(0, 4).Select(_ => new string('x', RecordBytes)).ToArray();
        var edits = Gen.Select(Gen.Int[0, 3], Gen.Int[0, 11], Gen.Int[0, RecordBytes], Gen.Int[0, 300], Gen.String[Gen.Char['a', 'c'], 0, 300]);
        edits.Array[1, 20].Sample(
            entry =>
            {
                ApplyOnBoth(Evaluate([.. entry.Select(Edit)]));
                Assert.Equal(_leader.Table.Changes, _small.Table.Changes);
                Assert.Equal(_leader.Describe(), _small.Describe());
            },
            threads: 1,
            iter: 25);
        _small.State.Reopen();
        Assert.Equal(_leader.Describe(), _small.Describe());

        Command Edit((int Key, int Kind, int At, int Removed, string Inserted) edit)
        {
            if (edit.Kind == 0)
                return KeyValueTable.Delete("key" + edit.Key);
            var old = edit.Kind == 1 ? new string((char)('d' + (edit.At % 20)), RecordBytes) : values[edit.Key];
            var at = Math.Min(edit.At, old.Length);
            values[edit.Key] = old.Remove(at, Math.Min(edit.Removed, old.Length - at)).Insert(at, edit.Inserted);
            return KeyValueTable.Put("key" + edit.Key, values[edit.Key]);
        }
    }

    [Fact]
    public async Task A_replica_keeps_few_records_of_a_large_entry_in_memory_and_signals_the_watches_of_all()
    {
        var entry = ChangeManyRecords();
        using var watch = _small.State.State.Watches.Add([.. StateKeys.Table("kv"), .. "key19"u8]);
        var alive = 0;
        _small.Table.Changing = () => alive = CountAlive(_small.Table.Values);
        _small.Table.Values.Clear();
        _small.Apply(entry);
        Assert.InRange(alive, 1, 3);
        await watch.WaitAsync(CancellationToken.None).AsTask().WaitAsync(TimeSpan.FromSeconds(30));
    }

    [Fact]
    public void A_large_entry_that_cannot_be_written_changes_nothing()
    {
        var entry = ChangeManyRecords();
        var before = _small.Describe();
        var obstacle = Directory.CreateDirectory(Path.Combine(_small.State.Folder, "state", "entry.tmp"));
        Assert.Equal(FaultKind.Disk, FaultKinds.Of(Record.Exception(() => _small.Apply(entry))));
        obstacle.Delete();
        _small.State.Reopen();
        Assert.Equal(before, _small.Describe());
    }

    [Fact]
    public void The_leader_keeps_no_results_in_memory_and_still_repeats_them()
    {
        var evaluator = _leader.Begin();
        var command = Of(KeyValueTable.Add("n"));
        evaluator.Run(command);
        _leader.Apply(evaluator.TakeEntry());
        Assert.Single(_leader.Table.Results);
        Assert.Equal(0, CountAlive(_leader.Table.Results));

        evaluator.Begin(DateTimeOffset.UnixEpoch);
        evaluator.Run(command);
        var cursor = new SpanCursor(evaluator.TakeEntry());
        EntryFormat.ReadHeader(ref cursor, "default"u8);
        var repeated = EffectFormat.Read(ref cursor);
        Assert.Equal((1, 0UL), (BitConverter.ToInt64(StoredResult.Decode(repeated.StoredResult).Payload.Span), repeated.Changes));
    }

    [Fact]
    public void One_command_cannot_write_more_than_fits_into_memory()
    {
        var state = new TableTransaction(_leader.State.State, new StateBatch(), StateKeys.Table("kv")) { MaxHeldBytes = 2 * RecordBytes };
        state.Put("a"u8, new byte[RecordBytes]);
        state.Put("b"u8, new byte[RecordBytes]);
        Assert.Throws<InvalidOperationException>(() => state.Put("c"u8, new byte[RecordBytes]));
        state.Begin(2);
        state.Put("c"u8, new byte[RecordBytes]);
    }

    private static Command Put(string key, char middle) =>
        KeyValueTable.Put(key, new StringBuilder(new string('x', RecordBytes)) { [RecordBytes / 2] = middle }.ToString());

    [MethodImpl(MethodImplOptions.NoInlining)]
    private static int CountAlive(List<WeakReference> objects)
    {
        GC.Collect();
        return objects.Count(one => one.IsAlive);
    }

    /// <summary>Stores 20 large records, and returns an entry with a small change of each.</summary>
    private byte[] ChangeManyRecords()
    {
        ApplyOnBoth(Evaluate([.. Enumerable.Range(0, 20).Select(i => Put("key" + i, 'a'))]));

        // An insertion at the start moves all bytes, so the new value shares no memory with the old one.
        var value = string.Concat(Enumerable.Range(0, RecordBytes / 5).Select(i => $"{i:D5}"));
        ApplyOnBoth(Evaluate([.. Enumerable.Range(0, 20).Select(i => KeyValueTable.Put("key" + i, value))]));
        return Evaluate([.. Enumerable.Range(0, 20).Select(i => KeyValueTable.Put("key" + i, "!" + value))]);
    }

    private CommandFormat Of(in Command command) => CommandFormat.Decode(CommandFormat.EncodeApply(1, ++_sequence, floor: 1, command));

    /// <summary>Puts all commands into one entry, whatever it costs, as older leaders do.</summary>
    private byte[] Evaluate(params Command[] commands)
    {
        var evaluator = _leader.Begin();
        foreach (var command in commands)
            evaluator.Run(Of(command));
        return evaluator.TakeEntry();
    }

    private void ApplyOnBoth(byte[] entry)
    {
        _leader.Apply(entry);
        _small.Apply(entry);
    }

    private sealed class Member
    {
        private readonly SettingsTable _settings = new();
        private readonly RaftGroupOptions _options;
        private readonly EntryApplier _applier;

        public Member(long maxBuiltBytes)
        {
            _options = new() { Voters = [], Tables = [Table] };
            _applier = new EntryApplier(_options, _settings, new VersionTable(_options), State.State) { MaxBuiltBytes = maxBuiltBytes };
        }

        public TemporaryState State { get; } = new();

        public RecordingTable Table { get; } = new();

        public CommandEvaluator Begin(long maxBuiltBytes = long.MaxValue)
        {
            var evaluator = new CommandEvaluator(_options, _settings, new VersionTable(_options), State.State) { MaxBuiltBytes = maxBuiltBytes };
            evaluator.Begin(DateTimeOffset.UnixEpoch);
            return evaluator;
        }

        /// <summary>Leaves gaps between the indexes, so that entries also store the hashes at earlier indexes.</summary>
        public void Apply(byte[] entry) => _applier.Apply(State.State.Position.Index + 300, 1, entry);

        /// <summary>Returns the position, the hashes, and everything in the database.</summary>
        public List<string> Describe() =>
        [
            $"{State.State.Position}",
            .. State.State.Digests.All().Select(digest => $"{digest}"),
            .. State.State.Scan(default).Select(row => $"{Convert.ToHexString(row.Key)} {Encoding.Latin1.GetString(row.Value)}"),
        ];
    }

    private sealed class RecordingTable : IReplicatedTable
    {
        private readonly KeyValueTable _table = new();

        public string Name => _table.Name;

        public List<(string Key, long Version, int Hash)> Changes { get; } = [];

        public List<WeakReference> Values { get; } = [];

        public List<WeakReference> Results { get; } = [];

        public Action? Changing { get; set; }

        public CommandOutcome Apply(in CommandContext context, IStateTransaction state)
        {
            var outcome = _table.Apply(context, state);
            var result = outcome.Payload.ToArray();
            Results.Add(new(result));
            return outcome with { Payload = result };
        }

        public void Changed(in RecordChange change)
        {
            var hash = default(HashCode);
            hash.AddBytes(change.Value?.ToArray());
            Changes.Add((Encoding.UTF8.GetString(change.Key), change.Version, hash.ToHashCode()));
            Values.Add(new(change.Value?.End.GetObject()));
            if (Values.Count == 20)
                Changing?.Invoke();
        }
    }
}
