using System.IO.Pipelines;
using System.Runtime.ExceptionServices;
using System.Security.Cryptography;
using Orleans.Replication.Raft.Backups;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Cluster.Backups.Schedule;

/// <summary>The start of a file in the store.</summary>
/// <param name="Id">Null if the file exists, but its header is damaged, newer, or has arrived only in part.</param>
internal sealed record StoredHeader(string? Id, PointLink? Link);

/// <summary>
/// Takes one file into the store, reads it back from there, and verifies it. The memory does not grow with its size.
/// </summary>
internal sealed class BackupTaker(BackupSettings settings, IReplicationHost host)
{
    private static readonly PipeOptions Buffering = new(
        pauseWriterThreshold: 4 << 20, resumeWriterThreshold: 2 << 20, minimumSegmentSize: 64 << 10, useSynchronizationContext: false);

    /// <summary>A write ends only when all its bytes are read. So a store fetches no range that is not needed.</summary>
    private static readonly PipeOptions Unbuffered = new(
        pauseWriterThreshold: 1, resumeWriterThreshold: 1, useSynchronizationContext: false);

    /// <summary>Silos may share the <see cref="BackupSettings.ScratchFolder"/>. Windows needs a short path.</summary>
    private string Scratch => Path.Combine(settings.ScratchFolder, $"verify-{string.Concat(host.PeerId.TakeLast(12))}");

    /// <summary>Reads the header of a stored file. Returns null if the file is absent, or if the store fails.</summary>
    public static async Task<StoredHeader?> ReadHeaderAsync(
        IBackupStore store, string name, CancellationToken cancellationToken)
    {
        StoredHeader? found = null;
        Task reading = TransferAsync(
            (stream, token) => store.ReadAsync(name, stream, token), ReadAsync, cancellationToken, Unbuffered);
        await reading.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        cancellationToken.ThrowIfCancellationRequested();
        return found;

        async Task ReadAsync(Stream stream, CancellationToken token)
        {
            using var reader = new BackupReader(stream) { TakesPoint = true };
            Task parsing = reader.ReadHeaderAsync(token);
            await parsing.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            found = reader.Bytes > 0 ? new(reader.Manifest?.Id, reader.Point) : null;

            // Only a failure keeps the store from sending the rest.
            throw new OperationCanceledException();
        }
    }

    /// <param name="write">Writes the backup or the recovery point.</param>
    /// <returns>The size, and true if there was no room to unpack the backup.</returns>
    /// <exception cref="InvalidDataException">The stored backup is damaged.</exception>
    public async Task<(long Bytes, bool OnlyCompared)> TakeAsync(
        IBackupStore store, string name, Func<Stream, CancellationToken, Task<Raft.ClusterBackupInfo>> write,
        CancellationToken cancellationToken)
    {
        DeleteScratch();
        PrivateFile.CreateFolder(Scratch);
        try
        {
            Raft.ClusterBackupInfo info = null!;
            var written = await TransferAsync(
                async (stream, token) => info = await write(stream, token).ConfigureAwait(false),
                (stream, token) => store.WriteAsync(name, stream, token),
                cancellationToken).ConfigureAwait(false);
            var unpacks = settings.HasRoom(Scratch, info.Groups.Max(group => group.Bytes));
            var read = await TransferAsync(
                (stream, token) => store.ReadAsync(name, stream, token),
                (stream, token) => unpacks ? VerifyAsync(stream, token) : stream.CopyToAsync(Stream.Null, token),
                cancellationToken).ConfigureAwait(false);
            return read.AsSpan().SequenceEqual(written)
                ? (info.Groups.Sum(group => group.Bytes), !unpacks)
                : throw new InvalidDataException("The store returns other bytes than it has received.");
        }
        finally
        {
            DeleteScratch();
        }
    }

    /// <summary>Deletes what a verification has unpacked, also one that a crash has ended.</summary>
    public void DeleteScratch()
    {
        // Release 0.3.0 has the whole peer id in the name.
        string[] folders = [Scratch, Path.Combine(settings.ScratchFolder, $"verify-{host.PeerId}")];
        foreach (var folder in folders.Where(Directory.Exists))
            HeldFiles.DeleteFolder(folder);
    }

    /// <summary>Runs a producer and a consumer of bytes at the same time. The first failure cancels the other one, and is thrown.</summary>
    /// <returns>The hash of the bytes.</returns>
    private static async Task<byte[]> TransferAsync(
        Func<Stream, CancellationToken, Task> produce, Func<Stream, CancellationToken, Task> consume,
        CancellationToken cancellationToken, PipeOptions? buffering = null)
    {
        var pipe = new Pipe(buffering ?? Buffering);
        using var failed = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        using var hash = SHA256.Create();
        Exception? first = null;
        await Task.WhenAll(RunAsync(ProduceAsync, pipe.Writer.CompleteAsync), RunAsync(ConsumeAsync, pipe.Reader.CompleteAsync))
            .ConfigureAwait(false);
        if (first is not null)
            ExceptionDispatchInfo.Throw(first);
        return hash.Hash!;

        Task ConsumeAsync() => consume(pipe.Reader.AsStream(leaveOpen: true), failed.Token);

        async Task ProduceAsync()
        {
            var hashing = new CryptoStream(pipe.Writer.AsStream(leaveOpen: true), hash, CryptoStreamMode.Write);
            await produce(hashing, failed.Token).ConfigureAwait(false);
            await hashing.DisposeAsync().ConfigureAwait(false);
        }

        // The end with an error keeps a store from taking a part of a backup for all of it.
        async Task RunAsync(Func<Task> work, Func<Exception?, ValueTask> complete)
        {
            try
            {
                await Task.Run(work, failed.Token).ConfigureAwait(false);
                await complete(null).ConfigureAwait(false);
            }
            catch (Exception error)
            {
                Interlocked.CompareExchange(ref first, error, null);
                await failed.CancelAsync().ConfigureAwait(false);
                await complete(error).ConfigureAwait(false);
            }
        }
    }

    private async Task VerifyAsync(Stream backup, CancellationToken cancellationToken)
    {
        var verification = await BackupArchive.VerifyAsync(backup, Scratch, cancellationToken, takesPoint: true)
            .ConfigureAwait(false);
        if (!verification.IsWhole)
            throw new InvalidDataException($"The stored backup is damaged. {string.Join(' ', verification.Problems)}");
    }
}
