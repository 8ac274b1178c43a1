using System.IO.Compression;
using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Raft.Backups;

/// <summary>Where the previous recovery point has left a group.</summary>
/// <param name="ReplayBytes">The size of the entries that the points have stored since the group's last checkpoint.</param>
internal sealed record PointBase(string Incarnation, long Index, long ReplayBytes);

/// <summary>
/// The log entries of one group between two recovery points. They are one file, little-endian and compressed with Zstandard.
/// <code>
/// the index before the first entry i64, the <see cref="StateDigest"/> after the last one
/// each entry: term i64, length i32, payload
/// </code>
/// </summary>
/// <param name="read">Returns some entries from an index on; null if the log no longer has them.</param>
internal sealed class LogExcerpt(Func<long, IReadOnlyList<ReceivedEntry>?> read, StateStore state, TimeProvider time)
{
    private const string FileName = "entries";
    private const int BufferBytes = 64 << 10;

    /// <summary>A checkpoint follows when the entries since the last one exceed both this size and twice the state.</summary>
    private const long MinReplayBytes = 256 << 20;

    /// <summary>A smaller excerpt takes less room and time than a checkpoint.</summary>
    private const long SmallBytes = 1 << 20;

    /// <summary>The caller keeps a state pinned meanwhile, and its own caller gives up after five minutes.</summary>
    private static readonly TimeSpan MaxTime = TimeSpan.FromMinutes(2);

    /// <summary>Applies the excerpt in a folder to the state before it.</summary>
    /// <param name="end">Describes the state after it.</param>
    /// <exception cref="InvalidDataException">The excerpt does not lead from that state to this one.</exception>
    public static void Apply(string folder, LogReplay replay, RaftBackupInfo end, CancellationToken cancellationToken)
    {
        using var unpacked = new ZstandardStream(File.OpenRead(Path.Combine(folder, FileName)), CompressionMode.Decompress);
        using var file = new BinaryReader(new BufferedStream(unpacked, BufferBytes));
        var (index, digest) = (file.ReadInt64(), StateDigest.Decode(file.ReadBytes(StateDigest.EncodedBytes)));
        if (index != replay.Position.Index)
            throw new InvalidDataException(
                $"Its entries follow {index}, but the previous file ends at {replay.Position.Index}.");
        while (++index <= end.Index)
        {
            cancellationToken.ThrowIfCancellationRequested();
            replay.Apply(index, term: file.ReadInt64(), file.ReadBytes(file.ReadInt32()));
        }

        // Replicas that have begun to hash at different entries cannot be compared.
        if ((replay.Position.Index, replay.Position.Term, replay.Position.Commands) != (end.Index, end.Term, end.Commands)
            || (digest?.Since == replay.Digest.Since && digest != replay.Digest))
            throw new InvalidDataException("Its entries lead to another state than the cluster had.");
    }

    /// <summary>Writes the entries between a base and a pinned state to a new folder. Blocks.</summary>
    /// <returns>False if the group needs a checkpoint instead. Then the folder does not exist.</returns>
    public bool TryWrite(string folder, PointBase since, RewindPoint until)
    {
        PrivateFile.CreateFolder(folder);
        bool isWhole;
        using (var file = PrivateFile.Create(Path.Combine(folder, FileName)))
            isWhole = since.Index <= until.Position.Index && TryWrite(file, since, until);
        if (!isWhole)
            HeldFiles.DeleteFolder(folder);
        return isWhole;
    }

    private bool TryWrite(FileStream destination, PointBase since, RewindPoint until)
    {
        var (began, last) = (time.GetTimestamp(), until.Position.Index);
        var maxBytes = Math.Max(MinReplayBytes, 2 * (state.FileBytes + state.UnwrittenBytes)) - since.ReplayBytes;
        using var packed = new ZstandardStream(destination, new ZstandardCompressionOptions { Quality = 1 }, leaveOpen: true);
        using var file = new BinaryWriter(new BufferedStream(packed, BufferBytes));
        file.Write(since.Index);
        file.Write(until.Digest.Encode());
        for (var next = since.Index + 1; next <= last;)
        {
            if (destination.Position > maxBytes || (destination.Position > SmallBytes && CostsTooMuch())
                || read(next) is not [_, ..] entries)
                return false;
            foreach (var entry in entries.Take((int)Math.Min(last - next + 1, entries.Count)))
            {
                file.Write(entry.Term);
                file.Write(entry.Payload.Length);
                file.Write(entry.Payload.Span);
                next++;
            }
        }

        return true;

        bool CostsTooMuch() => time.GetElapsedTime(began) > MaxTime
            || DiskSpace.FreeIn(Path.GetDirectoryName(destination.Name)!) < state.Limits.ReserveBytes;
    }
}
