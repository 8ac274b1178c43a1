using System.IO.Hashing;
using Google.Protobuf;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Data;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Cli;

/// <summary>A key of a unique index that a command would give to a state, although another state would have it too.</summary>
/// <param name="Key">As JSON.</param>
internal sealed record PlannedDuplicate(string Index, string Key, List<string> Grains);

/// <summary>
/// Collects what the batches of a command would do to the keys of unique indexes, and finds the duplicates at its end. So
/// states can swap their keys, wherever they are in a file. Thread-safe.
/// </summary>
/// <remarks>
/// All uses of one key are in one bucket. A large bucket is a temporary file, and only one of them is in memory at a time.
/// </remarks>
/// <param name="maxBucketBytes">A larger bucket goes to a file.</param>
internal sealed class PlannedKeys(string? scratch, int maxBucketBytes = 256 << 10) : IDisposable
{
    private const int Buckets = 64;

    private readonly Lock _lock = new();
    private readonly Stream[] _buckets = [.. Enumerable.Range(0, Buckets).Select(_ => new MemoryStream())];

    /// <summary>True if a state gets a key that it does not have now. Only then can a duplicate arise.</summary>
    public bool IsAnyTaken { get; private set; }

    /// <summary>Sends a request that writes nothing, and collects the keys in its answer.</summary>
    /// <param name="keys">Null to send the request as it is.</param>
    /// <inheritdoc cref="DataFiles.AskDataAsync" path="/exception"/>
    public static async Task<DataReply> AskAsync(
        AdminClient client, DataRequest request, PlannedKeys? keys, CancellationToken cancellationToken)
    {
        using var answer = new MemoryStream();
        request.ListsKeys = keys is not null;
        var reply = await client.AskDataAsync(request, answer, cancellationToken).ConfigureAwait(false);
        keys?.Add(ReadAll(answer));
        return reply;
    }

    public void Add(IEnumerable<KeyUse> uses)
    {
        lock (_lock)
        {
            foreach (var use in uses)
            {
                IsAnyTaken |= use.Role == KeyRole.Takes;
                use.WriteDelimitedTo(BucketOf(use));
            }
        }
    }

    /// <summary>Call it after the last request. A duplicate from before counts only if a further state takes its key.</summary>
    public IEnumerable<PlannedDuplicate> FindDuplicates()
    {
        foreach (var same in _buckets.SelectMany(bucket => ReadAll(bucket).GroupBy(use => (use.Index, use.Key))))
        {
            if (same.FirstOrDefault(use => use.Role == KeyRole.Takes) is not { } taken)
                continue;

            // A file can have a state twice, and either value can be the last one. So each key of either value counts.
            var releasing = same.Where(use => use.Role == KeyRole.Releases).Select(use => use.Grain).ToHashSet();
            var owners = same.Where(use => use.Role is KeyRole.Takes or KeyRole.Keeps || !releasing.Contains(use.Grain))
                .Select(use => use.Grain).Distinct().ToList();
            if (owners.Count > 1)
                yield return new(taken.Index, taken.ShownKey, owners.ConvertAll(grain => ListedText.Of(GrainKeys.Of(grain)!.Value)));
        }
    }

    public void Dispose()
    {
        foreach (var bucket in _buckets)
            bucket.Dispose();
    }

    private static IEnumerable<KeyUse> ReadAll(Stream uses)
    {
        var length = uses.Length;
        uses.Position = 0;
        while (uses.Position < length)
            yield return KeyUse.Parser.ParseDelimitedFrom(uses);
    }

    private Stream BucketOf(KeyUse use)
    {
        var number = XxHash3.HashToUInt64(use.Key.Span) % Buckets;
        if (_buckets[number] is MemoryStream small && small.Length > maxBucketBytes)
        {
            _buckets[number] = ScratchSpace.CreateFile(scratch);
            small.WriteTo(_buckets[number]);
        }

        return _buckets[number];
    }
}
