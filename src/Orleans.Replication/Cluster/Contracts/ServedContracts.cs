using System.Globalization;
using Orleans.Replication.Model;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Cluster.Contracts;

/// <summary>
/// The file with the hashes of the contracts that have served from one data folder. The cluster does not know all of them: a
/// build can serve before the cluster version rises, or after the backup that is later restored.
/// </summary>
internal sealed class ServedContracts(string dataDirectory)
{
    /// <summary>The hashes that have not served for the longest time are dropped beyond this number.</summary>
    private const int MaxHashes = 16 << 10;

    private string FilePath => Path.Combine(dataDirectory, DataFolder.Contracts);

    /// <summary>A missing or damaged file has no hashes.</summary>
    public List<long> Read()
    {
        try
        {
            return [.. File.ReadLines(FilePath).Select(Parse).OfType<long>()];
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            return [];
        }

        static long? Parse(string line) =>
            long.TryParse(line, NumberStyles.HexNumber, CultureInfo.InvariantCulture, out var hash) ? hash : null;
    }

    /// <exception cref="IOException">The disk is full or has failed.</exception>
    /// <exception cref="UnauthorizedAccessException">The file belongs to another user.</exception>
    public void Add(IReadOnlyList<long> hashes)
    {
        var known = Read();
        if (known.TakeLast(hashes.Count).SequenceEqual(hashes))
            return;
        var kept = known.Except(hashes).Concat(hashes).TakeLast(Math.Max(MaxHashes, hashes.Count));
        DurableFile.WriteText(FilePath, string.Concat(kept.Select(hash => $"{hash:x16}\n")));
    }
}
