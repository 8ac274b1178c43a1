using RocksDbSharp;

namespace Orleans.Replication.Raft.Tests.State;

/// <summary>The checkpoint for file systems without hard links.</summary>
public sealed class DatabaseCopyTests
{
    [Fact]
    public async Task A_copy_is_consistent_while_the_database_writes_and_merges()
    {
        var folder = Directory.CreateTempSubdirectory("raft-copy-").FullName;
        var database = Database.Open(Path.Combine(folder, "state"));
        var flushed = 0;
        WriteNext();
        var writing = Task.Run(() =>
        {
            while (flushed < 40)
                WriteNext();
        });
        try
        {
            for (var round = 0; round < 3 || !writing.IsCompleted; round++)
            {
                var (copy, before) = (Path.Combine(folder, $"copy{round}"), Volatile.Read(ref flushed));
                database.CopyFlushed(copy);
                List<byte> values = [];
                Database.ReadAll(copy, (_, value) => values.Add(value[0]));
                Assert.Equal(100, values.Count);
                Assert.InRange(Assert.Single(values.Distinct()), before, 40);
            }
        }
        finally
        {
            await writing;
            database.Release();
            Directory.Delete(folder, recursive: true);
        }

        void WriteNext()
        {
            using var batch = new WriteBatch();
            for (byte key = 0; key < 100; key++)
                batch.Put(new[] { key }, new[] { (byte)(flushed + 1) });
            database.Write(batch);
            database.Flush();
            Interlocked.Increment(ref flushed);
        }
    }
}
