using System.Buffers;
using System.Security.Cryptography;
using System.Text;
using CsCheck;
using Orleans.Replication.Raft.Tests.Cluster;
using Orleans.Replication.Raft.Tests.Disk;
using Orleans.Replication.Raft.Tests.Divergence;

namespace Orleans.Replication.Raft.Tests.State;

/// <summary>Changes of log entries wait in memory before they are written to the database. Readers must not notice this.</summary>
public sealed class StateStoreTests
{
    private const int Keys = 6;

    private static readonly byte[] Prefix = StateKeys.Table("t");

    private enum Step
    {
        Commit,
        Get,
        Scan,
        Snapshot,
        Checkpoint,
        Install,
        Reopen,
    }

    /// <summary>Compares with a dictionary. Every read must return the state after the last entry. A copy or a snapshot must return the state at its creation.</summary>
    [Fact]
    [Trait("Takes", "long")]
    public void All_kinds_of_reads_return_the_state_after_the_last_entry() =>
        Gen.Select(
            Gen.Frequency((12, Gen.Const(Step.Commit)), (3, Gen.Const(Step.Get)), (1, Gen.Enum<Step>())),
            Gen.Select(Gen.Int[0, Keys - 1], Gen.Frequency((8, Gen.Int[0, 40]), (1, Gen.Int[900_000, 1_200_000]), (2, Gen.Const(-1)))).Array[1, 3]).Array[1, 90].Sample(
            steps =>
            {
                using var folder = new TemporaryState();
                var model = new SortedDictionary<int, byte[]>();
                var index = 0L;
                var copies = 0;
                foreach (var (step, changes) in steps)
                {
                    switch (step)
                    {
                        case Step.Commit:
                            Commit(folder.State, ++index, changes, model);
                            break;
                        case Step.Get:
                            var key = changes[0].Item1;
                            var exists = new TableReader(folder.State, Prefix).TryGet([(byte)key], out var record);
                            Assert.Equal(model.GetValueOrDefault(key), exists ? RecordOf(record) : null);
                            Assert.Equal(record.Value.ToArray(), record.Pieces.ToArray());
                            break;
                        case Step.Scan:
                            RequireEqual(model, folder.State.Scan(Prefix).Select(row => row.Value));
                            break;
                        case Step.Snapshot:
                            using (var snapshot = new TableSnapshot(folder.State.Acquire(), Prefix))
                            {
                                var then = new SortedDictionary<int, byte[]>(model);
                                Commit(folder.State, ++index, changes, model);
                                RequireEqual(then, snapshot.Scan(default).Select(row => RecordOf(row.Value)));
                            }

                            break;
                        case Step.Checkpoint or Step.Install:
                            var copy = Path.Combine(folder.Folder, "copy-" + copies++);
                            Assert.Equal(index, folder.State.Checkpoint(copy).Index);
                            var copied = new SortedDictionary<int, byte[]>(model);
                            if (step == Step.Install)
                            {
                                Commit(folder.State, ++index, changes, model);
                                folder.State.Install(copy);
                                (model, index) = (copied, folder.State.Position.Index);
                            }

                            break;
                        default:
                            folder.Reopen();
                            break;
                    }

                    Assert.Equal(index, folder.State.Position.Index);
                }

                RequireEqual(model, folder.State.Scan(Prefix).Select(row => row.Value));
            },
            iter: 40);

    /// <summary>A scan writes the waiting changes, so results are deleted both before and after they reach the database.</summary>
    [Fact]
    public void Results_are_stored_until_their_deletion()
    {
        using var folder = new TemporaryState();
        var (random, model) = (new Random(1), new SortedSet<ulong>());
        for (var index = 1; index <= 600; index++)
        {
            var (sequence, isDeletion, batch) = ((ulong)random.Next(8), random.Next(2) == 0, new StateBatch());
            batch.Set(StateKeys.Result(1, sequence), isDeletion ? null : new byte[StoredResult.HeaderBytes]);
            _ = isDeletion ? model.Remove(sequence) : model.Add(sequence);
            folder.State.Commit(batch, new AppliedPosition(index, 1, index, default));
            if (index % 250 == 0)
                folder.Reopen();
            if (random.Next(10) == 0)
                Assert.Equal(model, folder.State.Scan(StateKeys.Results.ToArray()).Select(row => StateKeys.SequenceOf(row.Key)));
            for (var other = 0UL; other < 8; other++)
                Assert.Equal(model.Contains(other), folder.State.Get(StateKeys.Result(1, other)) is not null);
        }
    }

    /// <summary>The waiting changes are written to the database during reads. No reader may get an older value than before.</summary>
    [Theory]
    [InlineData(0)]
    [InlineData(LargeRecords.MinBytes)]
    [Trait("Takes", "medium")]
    public async Task A_read_never_returns_an_older_value_than_before(int padding)
    {
        using var folder = new TemporaryState();
        var state = folder.State;
        var committed = 0L;
        using var stop = new CancellationTokenSource();
        var readers = Enumerable.Range(0, 3).Select(reader => Task.Run(
            () =>
            {
                var last = 0L;
                while (!stop.IsCancellationRequested)
                {
                    var atLeast = Math.Max(last, Volatile.Read(ref committed));
                    last = reader == 0 ? ReadSnapshot(state) : ToNumber(state.Get(KeyOf(0)));
                    Assert.True(last >= atLeast, $"{last} was read after {atLeast}.");
                }
            },
            TestContext.Current.CancellationToken)).ToArray();
        for (var index = 1L; index <= 20_000; index++)
        {
            var batch = new StateBatch();
            batch.Set(KeyOf(0), StateRecordFormat.Encode(index, [.. BitConverter.GetBytes(index), .. new byte[padding]]));
            state.Commit(batch, new AppliedPosition(index, 1, index, default));
            Volatile.Write(ref committed, index);
        }

        await stop.CancelAsync();
        await Task.WhenAll(readers);
    }

    [Fact]
    public void A_large_record_is_read_from_disk_once_and_a_replaced_state_is_deleted()
    {
        using var folder = new TemporaryState();
        var (state, copy) = (folder.State, Path.Combine(folder.Folder, "copy"));
        state.Checkpoint(copy);
        Commit(state, 1, [(0, 100_000)], []);
        using (new PinnedState(state.Acquire()))
        {
            Assert.Same(state.Get(KeyOf(0)), state.Get(KeyOf(0)));
            state.Install(copy);
            Assert.Null(state.Get(KeyOf(0)));
            Assert.Equal(2, CountDatabases());
        }

        Assert.Equal(1, CountDatabases());

        int CountDatabases() => Directory.GetFiles(folder.Folder, "LOCK", SearchOption.AllDirectories)
            .Count(path => !path.StartsWith(copy, StringComparison.Ordinal));
    }

    /// <summary>A record that changes often is written to the database only once for several entries. A large change is written at once.</summary>
    [Fact]
    [Trait("Takes", "medium")]
    public void The_waiting_changes_are_limited_in_entries_and_bytes()
    {
        var pending = new PendingChanges();
        for (var entry = 1; entry <= PendingChanges.MaxEntries; entry++)
        {
            Assert.False(pending.IsFull);
            pending.Add(new() { [KeyOf(0)] = new byte[PendingChanges.MaxBytes / 2] });
        }

        Assert.True(pending.IsFull);
        pending.Clear();
        Assert.False(pending.Any);
        pending.Add(new() { [KeyOf(0)] = new byte[PendingChanges.MaxBytes / 2] });
        pending.Add(new() { [KeyOf(0)] = null });
        pending.Add(new() { [KeyOf(1)] = new byte[PendingChanges.MaxBytes / 2] });
        Assert.False(pending.IsFull);
        pending.Add(new() { [KeyOf(2)] = new byte[PendingChanges.MaxBytes / 2] });
        Assert.True(pending.IsFull);
    }

    /// <summary>After a merge without enough space, RocksDB stops merging files. Then deletions would not free disk space.</summary>
    [Fact]
    [Trait("Takes", "long")]
    public async Task Merging_continues_when_there_is_enough_space_again()
    {
        using var disk = SmallDisk.TryMount(96 << 20);
        Assert.SkipUnless(disk is not null, "This process may not mount a file system.");
        using var state = StateStore.Open(Path.Combine(disk.Folder, "state"));
        var values = LargeValues();
        await FailMergeAsync(state, disk, values);
        disk.Empty();
        state.ResumeMerging();
        Assert.False(HasStoppedMerging(state));
        await Eventually.TrueAsync("the files to be merged", () => Directory.GetFiles(disk.Folder, "*.sst", SearchOption.AllDirectories).Length < values.Count);
        Assert.Equal(values, Enumerable.Range(1, values.Count).Select(file => state.Get(KeyOf(file))!.Whole().ToArray()));
    }

    /// <summary>RocksDB slows down writes and flushes, and then stops them, if merges are too slow. A merge that waits for space would stop the replica.</summary>
    [Fact]
    [Trait("Takes", "long")]
    public async Task Files_that_cannot_be_merged_delay_no_writes_and_no_copies()
    {
        const int Files = 50;
        using var disk = SmallDisk.TryMount(96 << 20);
        Assert.SkipUnless(disk is not null, "This process may not mount a file system.");
        using var state = StateStore.Open(Path.Combine(disk.Folder, "state"));
        var values = LargeValues();
        await FailMergeAsync(state, disk, values);
        await Task.Run(() =>
        {
            for (var file = values.Count + 1; file <= Files; file++)
                WriteFile(state, disk.Folder, file, [(byte)file]);
        }).WaitAsync(TimeSpan.FromSeconds(30));
    }

    /// <summary>As many as RocksDB needs files to start a merge.</summary>
    private static List<byte[]> LargeValues() =>
        [.. Enumerable.Range(1, Database.FilesBeforeMerge).Select(_ => RandomNumberGenerator.GetBytes(3 << 20))];

    /// <summary>Writes one file for each value. Leaves enough space for the last file, but not for a merge.</summary>
    private static async Task FailMergeAsync(StateStore state, SmallDisk disk, List<byte[]> values)
    {
        for (var file = 1; file <= values.Count; file++)
        {
            if (file == values.Count)
                disk.Fill(leave: 16 << 20);
            WriteFile(state, disk.Folder, file, values[file - 1]);
        }

        await Eventually.TrueAsync("a merge to fail", () => HasStoppedMerging(state));
        await Eventually.TrueAsync("its unfinished file to be deleted", () => DiskSpace.FreeIn(disk.Folder) > 8 << 20);
    }

    /// <summary>The keys overlap with those of the other files. Otherwise no merge would be necessary.</summary>
    private static void WriteFile(StateStore state, string folder, int number, byte[] value)
    {
        var batch = new StateBatch();
        batch.Set(KeyOf(0), new[] { (byte)number });
        batch.Set(KeyOf(number), value);
        batch.Set(KeyOf(100), new[] { (byte)number });
        state.Commit(batch, new AppliedPosition(number, 1, number, default));
        var copy = Path.Combine(folder, "copy");
        state.Checkpoint(copy);
        Directory.Delete(copy, recursive: true);
    }

    private static bool HasStoppedMerging(StateStore state)
    {
        var database = state.Acquire();
        var hasStopped = database.HasStoppedMerging;
        database.Release();
        return hasStopped;
    }

    private static long ReadSnapshot(StateStore state)
    {
        using var snapshot = new TableSnapshot(state.Acquire(), Prefix);
        return snapshot.TryGet([0], out var record) ? BitConverter.ToInt64(record.Value.Span) : 0;
    }

    private static long ToNumber(StoredValue? record) =>
        record is null ? 0 : BitConverter.ToInt64(StateRecordFormat.Decode(record.Whole()).Value.Span);

    private static byte[] KeyOf(int key) => [.. Prefix, (byte)key];

    /// <summary>Some values are large enough to be written to the database at once. -1 means a deletion.</summary>
    private static void Commit(StateStore state, long index, (int Key, int Bytes)[] changes, SortedDictionary<int, byte[]> model)
    {
        var batch = new StateBatch();
        foreach (var (key, bytes) in changes)
        {
            if (bytes < 0)
            {
                batch.Set(KeyOf(key), null);
                model.Remove(key);
                continue;
            }

            var value = Encoding.UTF8.GetBytes(new string('v', bytes));
            if (bytes > 0)
                value[index * 7_919 % bytes] = (byte)index;
            batch.Set(
                KeyOf(key),
                StateRecordFormat.Encode(index, value, model.TryGetValue(key, out var before) ? StateRecordFormat.ValueOf(before!) : default));
            model[key] = StateRecordFormat.Encode(index, value).Whole().ToArray();
        }

        state.Commit(batch, new AppliedPosition(index, 1, index, default));
    }

    private static byte[] RecordOf(StateRecord record) => StateRecordFormat.Encode(record.Version, record.Value.Span).Whole().ToArray();

    private static void RequireEqual(SortedDictionary<int, byte[]> model, IEnumerable<byte[]> records) => Assert.Equal(model.Values, records);
}
