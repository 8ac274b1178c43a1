namespace Orleans.Replication.Raft.Tests.State;

[Trait("Takes", "long")]
public sealed class DatabaseTests
{
    /// <summary>RocksDB uses the options of a read in native code. If they are garbage-collected during the read, it returns wrong data, fails or crashes.</summary>
    [Fact]
    public async Task Reads_of_a_snapshot_are_correct_during_garbage_collection()
    {
        const int Readers = 32;
        const int Reads = 50_000;
        var folder = Directory.CreateTempSubdirectory("raft-database-");
        var database = Database.Open(folder.FullName);
        try
        {
            // Many readers use two snapshots. So freed options of one reader may be reused by another.
            Put(database, Value(0));
            using var first = database.CreateSnapshot();
            Put(database, Value(1));
            using var second = database.CreateSnapshot();
            using var stop = new CancellationTokenSource();
            var collecting = Task.Factory.StartNew(() => Collect(stop.Token), TaskCreationOptions.LongRunning);

            var reading = Enumerable.Range(0, Readers).Select(reader => Task.Factory.StartNew(
                () =>
                {
                    for (var i = 0; i < Reads; i++)
                        Assert.Equal(reader % 2, database.Get("key"u8, reader % 2 == 0 ? first : second)![0]);
                },
                TaskCreationOptions.LongRunning));
            await Task.WhenAll(reading);
            await stop.CancelAsync();
            await collecting;
        }
        finally
        {
            database.Release();
            folder.Delete(recursive: true);
        }
    }

    private static byte[] Value(byte first) => [first, .. new byte[1 << 10]];

    private static void Put(Database database, ReadOnlySpan<byte> value)
    {
        using var batch = new RocksDbSharp.WriteBatch();
        batch.Put("key"u8, value);
        database.Write(batch);
    }

    private static void Collect(CancellationToken stop)
    {
        while (!stop.IsCancellationRequested)
        {
            GC.Collect(0);
            GC.WaitForPendingFinalizers();
        }
    }
}
