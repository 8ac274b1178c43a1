namespace Orleans.Replication.Raft.Tests.Log;

/// <summary>Tests the log that all groups of a node share.</summary>
public sealed class NodeLogTests
{
    private const int SegmentBytes = 64 << 10;

    [Fact]
    public void Waiting_appends_of_several_groups_need_one_write_and_one_flush()
    {
        var disk = new SimulatedDisk(new Random(1));
        using var log = NodeLog.Open(disk, SegmentBytes, hasWriter: false);
        disk.StepsLeft = 1_000_000;
        for (var group = 1; group <= 32; group++)
            Append(log, group, 1, 100);
        Assert.True(log.WriteWaiting());
        Assert.False(log.WriteWaiting());

        // The batch, its flush, and the flushed length in the next file. The flushed length itself is not flushed.
        Assert.Equal(3, 1_000_000 - disk.StepsLeft);
    }

    /// <summary>The group's records are copied before their file is reused.</summary>
    [Fact]
    public void An_unused_group_does_not_block_the_reuse_of_files()
    {
        var disk = new SimulatedDisk(new Random(1));
        using (var log = NodeLog.Open(disk, SegmentBytes, hasWriter: false))
        {
            Append(log, group: 1, index: 1, bytes: 100);
            for (var index = 1; index <= 2000; index++)
            {
                Append(log, group: 2, index, bytes: 1000);
                log.WriteWaiting();
                lock (log.Gate)
                    log.Find(2).DropThrough(index - 10);
                Assert.InRange(log.SegmentCount, 2, 8);
            }
        }

        var found = LogRecovery.Read(disk);
        Assert.Null(found.Problem);
        Assert.Equal(1, Assert.Single(found.Groups[1].Entries).Index);
        Assert.Equal(2000, found.Groups[2].Entries[^1].Index);
    }

    /// <summary>On a full disk, only a few small writes follow the snapshot.</summary>
    [Fact]
    public void Small_records_in_every_file_do_not_keep_the_space_after_a_snapshot()
    {
        const int Files = 100;
        var disk = new SimulatedDisk(new Random(1));
        using (var log = NodeLog.Open(disk, SegmentBytes, hasWriter: false))
        {
            for (var index = 1; index <= Files + 2; index++)
            {
                Append(log, group: 1, index, bytes: 100);
                if (index <= Files)
                    Append(log, group: 2, index, bytes: SegmentBytes * 3 / 4);
                log.WriteWaiting();
                lock (log.Gate)
                    log.Find(2).DropThrough(index == Files ? Files : 0);
            }

            Assert.InRange(log.SegmentCount, 2, 13);
        }

        var found = LogRecovery.Read(disk);
        Assert.Null(found.Problem);
        Assert.Equal(Enumerable.Range(1, Files + 2), found.Groups[1].Entries.Select(entry => (int)entry.Index));
    }

    /// <summary>With a wrong count, a file is either reused with its entry, or is never reused.</summary>
    [Theory]
    [InlineData(100)]
    [InlineData(300)]
    public void Entries_that_were_cut_before_a_restart_do_not_count_against_the_needed_ones(int cutBytes)
    {
        var disk = new SimulatedDisk(new Random(1));
        using (var log = NodeLog.Open(disk, SegmentBytes, hasWriter: false))
        {
            Append(log, group: 1, index: 1, bytes: 100);
            Append(log, group: 1, index: 2, cutBytes);
            Append(log, group: 1, index: 2, bytes: 0, kind: LogRecordKind.Cut);
        }

        using (var log = NodeLog.Open(disk, SegmentBytes, hasWriter: false))
        {
            for (var index = 1; index <= 1000; index++)
            {
                Append(log, group: 2, index, bytes: 1000);
                log.WriteWaiting();
                lock (log.Gate)
                    log.Find(2).DropThrough(index - 10);
                Assert.InRange(log.SegmentCount, 2, 8);
            }
        }

        Assert.Equal(1, Assert.Single(LogRecovery.Read(disk).Groups[1].Entries).Index);
    }

    [Fact]
    public void The_records_of_a_deleted_group_are_removed()
    {
        using var log = NodeLog.Open(new SimulatedDisk(new Random(1)), SegmentBytes, hasWriter: false);
        Append(log, 1, 1, 100);
        Append(log, 2, 1, 100);
        log.Keep(new HashSet<long> { 2 });
        Assert.Empty(log.Find(1).Entries);
        Assert.Single(log.Find(2).Entries);
    }

    [Fact]
    public async Task A_log_accepts_no_writes_after_a_failure()
    {
        var disk = new SimulatedDisk(new Random(1));
        using var log = NodeLog.Open(disk, SegmentBytes, hasWriter: false);
        disk.StepsLeft = 1;
        var record = Append(log, 1, 1, 100);
        var flushed = record.Flushed;
        Assert.False(log.WriteWaiting());
        await Assert.ThrowsAsync<MachineStoppedException>(() => flushed);
        disk.Restart();
        Assert.Throws<IOException>(() => Append(log, 1, 2, 100));
    }

    /// <summary>Regression: after a crash at this moment, the log contained entries of two leaders, and the members' logs could differ.</summary>
    [Fact]
    [Trait("Takes", "medium")]
    public void A_crash_during_a_conflict_leaves_the_old_log_or_the_new_one()
    {
        var found = new HashSet<string>();
        for (var seed = 0; seed < 1000; seed++)
        {
            var disk = new SimulatedDisk(new Random(seed));
            using (var log = NodeLog.Open(disk, SegmentBytes, hasWriter: false))
            {
                for (var index = 1; index <= 6; index++)
                    Append(log, 1, index, 700);
                log.WriteWaiting();
                Append(log, 1, 3, 0, term: 2, LogRecordKind.Cut);
                Append(log, 1, 3, 700, term: 2);
                disk.StepsLeft = 1 + (seed % 4);
                log.WriteWaiting();
            }

            disk.Restart();
            found.Add(string.Join(' ', LogRecovery.Read(disk).Groups[1].Entries.Select(entry => entry.Term)));
        }

        Assert.Equal(["1 1 1 1 1 1", "1 1 2"], found.Order(StringComparer.Ordinal));
    }

    /// <summary>Such a batch needs several writes.</summary>
    [Fact]
    public void A_crash_during_a_large_batch_leaves_all_of_it_or_nothing()
    {
        int[] sizes = [100, 300_000, 300_001, 7, 200_000, 200_000, 100];
        var found = new SortedSet<int>();
        for (var steps = 1; steps <= 9; steps++)
        {
            var disk = new SimulatedDisk(new Random(steps));
            using (var log = NodeLog.Open(disk, 2 << 20, hasWriter: false))
            {
                Append(log, 1, 1, 100);
                log.WriteWaiting();
                for (var i = 0; i < sizes.Length; i++)
                    Append(log, 1, 2 + i, sizes[i]);
                disk.StepsLeft = steps;
                log.WriteWaiting();
            }

            disk.Restart();
            var recovery = LogRecovery.Read(disk);
            Assert.Null(recovery.Problem);
            Assert.All(recovery.Groups[1].Entries, entry => Assert.NotNull(entry.ReadPayload()));
            found.Add(recovery.Groups[1].Entries.Count);
        }

        Assert.Equal([1, 1 + sizes.Length], found);
    }

    [Fact]
    public void Files_for_large_batches_are_only_reserved_and_are_read_again()
    {
        const int Entries = 12;
        var folder = Directory.CreateTempSubdirectory().FullName;
        try
        {
            using (var log = NodeLog.Open(new LogDisk(folder), 1 << 20, hasWriter: false))
            {
                for (var index = 1; index <= Entries; index++)
                {
                    Append(log, 1, index, 400_000);
                    Assert.True(log.WriteWaiting());
                }
            }

            var found = LogRecovery.Read(new LogDisk(folder));
            found.Close();
            Assert.Null(found.Problem);
            Assert.NotNull(found.Spare);
            Assert.Equal(Entries, found.Groups[1].Entries.Count(entry => !entry.IsDamaged));
        }
        finally
        {
            Directory.Delete(folder, recursive: true);
        }
    }

    private static LogRecord Append(NodeLog log, long group, long index, int bytes, long term = 1, LogRecordKind kind = LogRecordKind.Entry)
    {
        var record = new LogRecord(kind, group, index, term, 0, Enumerable.Repeat((byte)index, bytes).ToArray());
        lock (log.Gate)
            log.Append(log.Find(group), record);
        return record;
    }
}
