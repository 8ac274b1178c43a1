using System.IO.Hashing;
using Google.Protobuf;

namespace Orleans.Replication.Raft.Tests.Disk;

/// <summary>A failed flush is reported, and is not repeated (SAFETY 9). On Linux, the null device accepts writes and fails each flush.</summary>
public sealed class CheckedFlushTests : IDisposable
{
    private readonly string _folder = Directory.CreateTempSubdirectory("raft-flush-").FullName;

    public void Dispose() => Directory.Delete(_folder, recursive: true);

    [Fact]
    public void A_failed_flush_is_an_error_that_names_the_file()
    {
        var path = Unflushable("file");
        Assert.Contains(path, Assert.Throws<IOException>(() => DurableFile.SyncFile(path)).Message, StringComparison.Ordinal);
    }

    [Fact]
    public void A_disk_that_cannot_flush_fails_the_probe()
    {
        Unflushable("probe");
        Assert.Contains("could not be flushed", DiskProbe.Try(_folder, 100), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_file_of_a_snapshot_is_received_again_after_a_failed_flush()
    {
        byte[] content = [1, 2, 3];
        var chunk = new SnapshotChunk { Content = ByteString.CopyFrom(content), Checksum = XxHash64.HashToUInt64(content) };
        using var arriving = new ArrivingSnapshot(_folder);
        arriving.Begin(new SnapshotBegin { Index = 1, Files = { new SnapshotFile { Name = "000001.sst", Length = content.Length } } });
        var path = Unflushable("000001.sst");

        await Assert.ThrowsAsync<IOException>(() => arriving.WriteAsync(chunk, CancellationToken.None).AsTask());
        Assert.False(arriving.IsComplete);
        Assert.Equal(0, arriving.Wanted.Offset);

        Assert.Null(await arriving.WriteAsync(chunk, CancellationToken.None));
        Assert.True(arriving.IsComplete);
        Assert.Equal(content, await File.ReadAllBytesAsync(path));
    }

    private string Unflushable(string name)
    {
        Assert.SkipUnless(OperatingSystem.IsLinux(), "Needs a device that fails each flush.");
        return File.CreateSymbolicLink(Path.Combine(_folder, name), "/dev/null").FullName;
    }
}
