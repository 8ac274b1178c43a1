using System.Globalization;
using Orleans.Replication.Model;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Cluster.Contracts;

/// <summary>
/// The file with the hashes of the contracts that have served from one data folder. The cluster does not know all of them: a
/// build can serve before the cluster version rises, or after the backup that is later restored. Thread-safe.
/// </summary>
internal sealed class ServedContracts(string dataDirectory)
{
    /// <summary>The hashes that have not served for the longest time are dropped beyond this number.</summary>
    private const int MaxHashes = 16 << 10;

    /// <summary>The line before the hashes of the last build. Release 0.8.0 skips it, and drops it when it writes the file.</summary>
    private const string LastBuild = "# last build";

    private readonly Lock _lock = new();

    /// <summary>The number of hashes of the last successful <see cref="Add"/>. The calls of one start only add hashes.</summary>
    private int _added = -1;

    private string FilePath => Path.Combine(dataDirectory, DataFolder.Contracts);

    /// <summary>A missing or damaged file has no hashes.</summary>
    public List<long> Read() => Parse(ReadLines());

    /// <summary>Returns the hashes of the last build that was not refused; all hashes if the file does not show that build.</summary>
    public HashSet<long> ReadLastBuild()
    {
        var lines = ReadLines();
        return [.. Parse(lines[(lines.LastIndexOf(LastBuild) + 1)..])];
    }

    /// <param name="isWholeBuild">False if the build may still be refused. Its hashes then join those of the last build.</param>
    /// <exception cref="IOException">The disk is full or has failed.</exception>
    /// <exception cref="UnauthorizedAccessException">The file belongs to another user.</exception>
    public void Add(IReadOnlyList<long> hashes, bool isWholeBuild)
    {
        lock (_lock)
        {
            if (hashes.Count <= _added)
                return;
            var former = ReadLastBuild();
            var last = isWholeBuild ? hashes : [.. former.Union(hashes)];
            if (!former.SetEquals(last))
            {
                var earlier = Read().Except(last).TakeLast(Math.Max(MaxHashes - last.Count, 0));
                DurableFile.WriteText(FilePath, $"{Format(earlier)}{LastBuild}\n{Format(last)}");
            }

            _added = hashes.Count;
        }
    }

    private static string Format(IEnumerable<long> hashes) => string.Concat(hashes.Select(hash => $"{hash:x16}\n"));

    private static List<long> Parse(List<string> lines) => [.. lines.Select(ParseLine).OfType<long>()];

    private static long? ParseLine(string line) =>
        long.TryParse(line, NumberStyles.HexNumber, CultureInfo.InvariantCulture, out var hash) ? hash : null;

    private List<string> ReadLines()
    {
        try
        {
            return [.. File.ReadLines(FilePath)];
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            return [];
        }
    }
}
