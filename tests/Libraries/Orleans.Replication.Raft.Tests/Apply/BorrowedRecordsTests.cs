using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using Orleans.Replication.Raft.Tests.Divergence;

namespace Orleans.Replication.Raft.Tests.Apply;

/// <summary>The large records of an <see cref="IBorrowingTable"/> point into their log entry, but not for long.</summary>
public sealed class BorrowedRecordsTests : IDisposable
{
    private const int RecordBytes = 20_000;

    private readonly TemporaryState _state = new();
    private readonly CommandEvaluator _evaluator;
    private readonly EntryApplier _applier;
    private readonly TableReader _reader;
    private ulong _sequence;

    public BorrowedRecordsTests()
    {
        var (settings, options) = (new SettingsTable(), new RaftGroupOptions { Voters = [], Tables = [new BlobTable()] });
        _applier = new(options, settings, new VersionTable(options), _state.State);
        _evaluator = new(options, settings, new VersionTable(options), _state.State);
        _reader = new(_state.State, StateKeys.Table("blobs"));
        Apply([CommandFormat.EncodeOpenSession(1)]);
    }

    public void Dispose() => _state.Dispose();

    [Fact]
    public void A_record_is_not_copied_and_is_the_same_after_a_restart()
    {
        var entry = Apply([Put(key: 1, fill: 7)]);

        Assert.True(_reader.TryGet([1], out var record));
        Assert.True(MemoryMarshal.TryGetArray(record.Value, out var array));
        Assert.Same(entry.Target, array.Array);
        Assert.Equal(ValueOf(7), record.Value.ToArray());
        _state.Reopen();
        Assert.True(new TableReader(_state.State, StateKeys.Table("blobs")).TryGet([1], out var stored));
        Assert.Equal(record.Version, stored.Version);
        Assert.Equal(ValueOf(7), stored.Value.ToArray());
    }

    [Fact]
    public void Records_that_outlive_the_rest_of_their_entries_keep_only_a_few_entries_in_memory()
    {
        // Each entry has half a megabyte, and only its last record stays. That one is read often enough to be cached.
        List<WeakReference> entries = [];
        for (var round = 0; round < 2; round++)
        {
            for (var key = 0; key < 20; key++)
            {
                entries.Add(Apply([.. Enumerable.Range(0, 25).Select(fill => Put((byte)key, (byte)fill))]));
                ReadAll(key);
            }
        }

        GC.Collect();
        Assert.InRange(entries.Count(entry => entry.IsAlive), 0, 5);
    }

    private static byte[] ValueOf(byte fill) => [.. Enumerable.Repeat(fill, RecordBytes)];

    private byte[] Put(byte key, byte fill) =>
        CommandFormat.EncodeApply(1, ++_sequence, floor: 1, new("blobs", new[] { key }, ValueOf(fill)));

    [MethodImpl(MethodImplOptions.NoInlining)]
    private void ReadAll(int lastKey)
    {
        for (var key = 0; key <= lastKey; key++)
            Assert.True(_reader.TryGet([(byte)key], out var record) && record.Value.Span.SequenceEqual(ValueOf(24)));
    }

    [MethodImpl(MethodImplOptions.NoInlining)]
    private WeakReference Apply(byte[][] commands)
    {
        _evaluator.Begin(DateTimeOffset.UnixEpoch);
        foreach (var command in commands)
            _evaluator.Run(CommandFormat.Decode(command));
        var entry = _evaluator.TakeEntry();
        _applier.Apply(_state.State.Position.Index + 1, 1, entry);
        return new(entry);
    }

    private sealed class BlobTable : IReplicatedTable, IBorrowingTable
    {
        public string Name => "blobs";

        public CommandOutcome Apply(in CommandContext context, IStateTransaction state)
        {
            state.Put(context.Key, context.Payload.Span);
            return CommandOutcome.Ok();
        }
    }
}
