using Orleans.Replication.Raft.Tests.Cluster;
using RocksDbSharp;

namespace Orleans.Replication.Raft.Tests.State;

/// <summary>All databases of a process share 256 MiB for changes that are not on disk yet.</summary>
[CollectionDefinition(nameof(WriteBufferTests), DisableParallelization = true)] // Uses up the write buffers of the whole process.
[Collection(nameof(WriteBufferTests))]
public sealed class WriteBufferTests : IDisposable
{
    private static readonly byte[] Value = new byte[64 << 10];

    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("orleans-replication-buffers-");
    private readonly List<Database> _databases = [];

    [Theory]
    [InlineData(100, 64, 16)]
    [InlineData(384, 64, 32)]
    [InlineData(768, 128, 64)]
    [InlineData(1 << 20, 256, 64)]
    public void A_small_heap_limit_lowers_the_memory_of_the_databases(long heap, uint buffers, uint cache) =>
        Assert.Equal(new(buffers << 20, cache << 20), DatabaseMemory.Beside(heap << 20));

    [Fact]
    [Trait("Takes", "long")]
    public async Task Many_databases_stay_within_one_limit_and_lose_nothing()
    {
        for (var i = 0; i < 64; i++)
            Write(Open(), mebibytes: 11);

        // RocksDB flushes only when there are writes.
        await Eventually.TrueAsync("the buffers to be within the limit", () =>
        {
            Write(_databases[0], mebibytes: 1);
            return _databases.Sum(database => database.UnwrittenBytes) <= 256 << 20;
        });
        Assert.All(_databases, database => Assert.Equal(11 * 16, database.Scan(default).Count()));
    }

    [Fact]
    public async Task Idle_databases_give_their_memory_to_a_database_that_writes()
    {
        for (var i = 0; i < 8; i++)
            Write(Open(), mebibytes: 27);
        var busy = Open();

        await Eventually.TrueAsync("an idle database to be flushed", () =>
        {
            Write(busy, mebibytes: 1);
            return _databases.Exists(database => database != busy && database.FileBytes > 0);
        });
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_database_can_be_copied_and_closed_while_others_need_its_memory()
    {
        for (var i = 0; i < 54; i++)
            Write(Open(), mebibytes: 4);

        await Task.WhenAll(Enumerable.Range(0, 6).Select(writer => Task.Factory.StartNew(() => WriteAndClose(Path.Combine(_folder.FullName, $"writer{writer}")), TaskCreationOptions.LongRunning)));

        static void WriteAndClose(string folder)
        {
            for (var round = 0; round < 10; round++)
            {
                var database = Database.Open(folder);
                Write(database, mebibytes: 8);
                database.Checkpoint($"{folder}-{round}");
                Write(database, mebibytes: 8);
                database.Release();
                Assert.Equal(Value, Database.Read($"{folder}-{round}", BitConverter.GetBytes((8 * 16) - 1)));
            }
        }
    }

    public void Dispose()
    {
        _databases.ForEach(database => database.Release());
        _folder.Delete(recursive: true);
    }

    private Database Open()
    {
        _databases.Add(Database.Open(Path.Combine(_folder.FullName, $"{_databases.Count}")));
        return _databases[^1];
    }

    private static void Write(Database database, int mebibytes)
    {
        for (var key = 0; key < mebibytes * 16; key++)
        {
            using var batch = new WriteBatch();
            database.Write(batch.Put(BitConverter.GetBytes(key), Value));
        }
    }
}
