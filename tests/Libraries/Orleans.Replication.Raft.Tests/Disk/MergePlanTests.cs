using RocksDbSharp;

namespace Orleans.Replication.Raft.Tests.Disk;

public sealed class MergePlanTests : IDisposable
{
    private const int StepBytes = 512 << 10;
    private const int FileBytes = StepBytes / 4;
    private const int DataBytes = 8 * StepBytes;

    private readonly string _folder = Directory.CreateTempSubdirectory("raft-merge-").FullName;

    /// <param name="valueBytes">With large values, one block of deletions spans all files.</param>
    /// <param name="level">The level of the first half of the data; 0 if no file was ever merged.</param>
    [Theory]
    [InlineData(256, 0)]
    [InlineData(256, 6)]
    [InlineData(64 << 10, 0)]
    [InlineData(64 << 10, 1)]
    [Trait("Takes", "long")]
    public void Small_steps_free_the_space_of_deletions_in_all_files(int valueBytes, int level)
    {
        var random = new Random(valueBytes);
        var records = Enumerable.Range(0, DataBytes / valueBytes).Select(_ => (Key: Draw(12), Value: Draw(valueBytes))).ToArray();
        var deleted = records.Length * 4 / 10;
        var database = Database.Open(_folder, mayCompact: false);
        try
        {
            foreach (var (number, file) in records.Chunk(records.Length / 16).Index())
            {
                Write(file, (batch, key, value) => batch.Put(key, value));
                if (number == 8 && level > 0)
                    database.TryMerge(new(database.ListFiles(), level, FileBytes));
            }

            Write(records[..deleted], (batch, key, _) => batch.Delete(key));
            var (plan, written, before) = (new MergePlan(database.ListFiles(), FileBytes), 0L, database.FileBytes);
            while (plan.Next(database.ListFiles(), StepBytes) is { } step)
            {
                Assert.InRange(step.Bytes, 1, StepBytes);
                Assert.InRange(written += step.Bytes, 1, 12 * DataBytes);
                Assert.True(database.TryMerge(step));
                Assert.False(database.TryMerge(step), "A step whose files are gone must change nothing.");
            }

            Assert.InRange(database.FileBytes, before * 0.55, before * 0.65);
            Assert.All(records, (record, i) => Assert.Equal(i < deleted ? null : record.Value, database.Get(record.Key)));
        }
        finally
        {
            database.Release();
        }

        byte[] Draw(int length)
        {
            var bytes = new byte[length];
            random.NextBytes(bytes);
            return bytes;
        }

        void Write((byte[] Key, byte[] Value)[] some, Action<WriteBatch, byte[], byte[]> change)
        {
            using var batch = new WriteBatch();
            Array.ForEach(some, record => change(batch, record.Key, record.Value));
            database.Write(batch);
            database.Flush();
        }
    }

    /// <param name="maxBytes">With 1, the file is too large for a step.</param>
    [Theory]
    [InlineData(false, StepBytes)]
    [InlineData(false, 1)]
    [InlineData(true, 1)]
    public void An_erasure_rewrites_a_file_of_the_last_level_that_kept_a_value_for_a_reader(bool deletes, int maxBytes)
    {
        byte[] key = [1];
        var secret = Guid.NewGuid().ToByteArray();
        var database = Database.Open(_folder, mayCompact: false);
        try
        {
            Write(batch => batch.Put(key, secret));
            using (database.CreateSnapshot())
            {
                Write(batch => _ = deletes ? batch.Delete(key) : batch.Put(key, key));
                Assert.True(database.TryMerge(new(database.ListFiles(), MergePlan.LastLevel, FileBytes)));
            }

            Assert.True(HasSecret());
            var plan = new MergePlan(database.ListFiles(), FileBytes, erases: true);
            while (plan.Next(database.ListFiles(), maxBytes) is { } step)
                Assert.True(database.TryMerge(step));

            Assert.False(HasSecret());
            Assert.Null(new MergePlan(database.ListFiles(), FileBytes, erases: true).Next(database.ListFiles(), maxBytes));
        }
        finally
        {
            database.Release();
        }

        bool HasSecret() => database.ListFiles()
            .Any(file => File.ReadAllBytes(Path.Combine(_folder, Path.GetFileName(file.Name))).AsSpan().IndexOf(secret) >= 0);

        void Write(Action<WriteBatch> change)
        {
            using var batch = new WriteBatch();
            change(batch);
            database.Write(batch);
            database.Flush();
        }
    }

    [Theory]
    [InlineData(1L << 20, 1L << 38)]
    [InlineData(64L << 20, 1L << 41)]
    public void State_on_a_large_disk_with_a_small_reserve_fits_into_a_snapshot(long reserveBytes, long diskBytes) =>
        Assert.InRange(diskBytes / new MergeLimits(reserveBytes, diskBytes).FileBytes, 1, SnapshotReceiver.MaxFiles / 2);

    public void Dispose() => Directory.Delete(_folder, recursive: true);
}
