using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Cluster.Backups.Schedule;

/// <summary>Stores backups as files that only their owner can read. A file gets its name after it was flushed.</summary>
/// <param name="folder">The full path. It is created when it is needed.</param>
/// <param name="hasRoom">Returns whether a folder has room for more bytes.</param>
internal sealed class FolderBackupStore(string folder, Func<string, long, bool> hasRoom) : IBackupStore
{
    private const int BufferBytes = 1 << 20;

    /// <summary>A single flush of a large file would delay the log, if both are on one disk.</summary>
    private const int FlushBytes = 32 << 20;

    public string Location => folder;

    public async Task WriteAsync(string name, Stream source, CancellationToken cancellationToken)
    {
        PrivateFile.CreateFolder(folder);
        var file = PrivateFile.Create(PartialPathOf(name));
        await using (file.ConfigureAwait(false))
        {
            var buffer = new byte[BufferBytes];
            while (await source.ReadAtLeastAsync(buffer, buffer.Length, false, cancellationToken).ConfigureAwait(false) is > 0 and var read)
            {
                if (!hasRoom(folder, read))
                {
                    throw new IOException($"The disk of '{folder}' is nearly full. Free some space, or keep fewer backups: "
                        + "it needs room for the kept ones, which are at least one, and for a new one.");
                }

                await file.WriteAsync(buffer.AsMemory(0, read), cancellationToken).ConfigureAwait(false);
                if (file.Position % FlushBytes == 0)
                    DiskWork.Flush(file);
            }

            DiskWork.Flush(file);
        }

        DurableFile.Publish(PartialPathOf(name), PathOf(name));
    }

    public async Task ReadAsync(string name, Stream destination, CancellationToken cancellationToken)
    {
        var file = File.OpenRead(PathOf(name));
        await using var closing = file.ConfigureAwait(false);
        await StoreRanges.CopyAsync(
            file.Length, BufferBytes, (_, range) => file.ReadExactlyAsync(range, cancellationToken).AsTask(), destination,
            cancellationToken).ConfigureAwait(false);
    }

    public Task DeleteAsync(string name, CancellationToken cancellationToken)
    {
        if (Directory.Exists(folder))
        {
            HeldFiles.Delete(PartialPathOf(name));
            HeldFiles.Delete(PathOf(name));
        }

        return Task.CompletedTask;
    }

    private string PathOf(string name) => Path.Combine(folder, Path.GetFileName(name));

    private string PartialPathOf(string name) => PathOf(name) + ".partial";
}
