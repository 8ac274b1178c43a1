using System.Security.Cryptography;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Raft.Tests.Cluster;
using Orleans.Replication.Raft.Upkeep;

namespace Orleans.Replication.Raft.Tests.Disk;

public sealed class EarlyMergeTests : IDisposable
{
    private const int Files = Database.FilesBeforeMerge - 1;

    private static readonly byte[] Table = StateKeys.Table("kv");

    private readonly string _folder = Directory.CreateTempSubdirectory("merge-").FullName;

    public void Dispose() => Directory.Delete(_folder, recursive: true);

    [Fact]
    public async Task Short_scans_that_read_many_files_make_them_merge_and_a_long_scan_does_not_count()
    {
        using var state = StateStore.Open(_folder);
        var database = state.Acquire();
        for (var file = 1; file <= Files; file++)
        {
            var batch = new StateBatch();
            for (var key = 0; key < 256; key++)
                batch.Set([.. Table, (byte)key, (byte)file], StateRecordFormat.Encode(file, RandomNumberGenerator.GetBytes(200)));
            state.Commit(batch, new AppliedPosition(file, 1, file, default));
            state.Acquire().Release();
            database.Flush();
        }

        var wasted = 0L;
        state.ReadInVain = bytes => wasted += bytes;
        Assert.Equal(Files, state.Scan((byte[])[.. Table, 128]).Count());
        Assert.True(wasted > 0);
        wasted = 0;
        Assert.Equal(256 * Files, state.Scan(Table).Count());
        Assert.Equal((0, Files), (wasted, database.ListFiles().Count));

        using var stop = new CancellationTokenSource();
        var running = new EarlyMerge(state, TimeProvider.System).RunAsync(stop.Token);
        state.ReadInVain(16 << 20);
        await Eventually.TrueAsync("the merge", () => database.ListFiles().Count == 1);
        await stop.CancelAsync();
        await running.ConfigureAwait(
            ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
        database.Release();
    }
}
