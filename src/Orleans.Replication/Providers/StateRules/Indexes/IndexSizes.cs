using Orleans.Replication.Cluster.Messages;

namespace Orleans.Replication.Providers.StateRules.Indexes;

/// <summary>
/// The number of entries of each index, for the dashboard and the tool. A count reads the whole index, so it runs only
/// after a request, and its result is kept. The larger the index, the longer the result is kept. Thread-safe.
/// </summary>
/// <param name="measure">Counts the entries of the index with a name.</param>
/// <param name="stopping">Ends the counts that run.</param>
internal sealed class IndexSizes(Func<string, CancellationToken, Task<long>> measure, TimeProvider time, CancellationToken stopping)
{
    /// <summary>The pause after a count is this many times as long as the count. So an index is read for 1 % of the time.</summary>
    private const int PauseFactor = 100;

    /// <summary>A request waits this long for the counts that it has started. A later request gets their results.</summary>
    private static readonly TimeSpan MaxWait = TimeSpan.FromSeconds(2);

    /// <summary>A failed count may have waited for a timeout, so its duration does not show the size of the index.</summary>
    private static readonly TimeSpan RetryPause = TimeSpan.FromSeconds(30);

    private readonly Lock _lock = new();
    private readonly Dictionary<string, Measurement> _byIndex = new(StringComparer.Ordinal);

    /// <summary>A size is only shown in the stage in which it was counted. The size during a build is too small afterwards.</summary>
    private enum Stage
    {
        Uncountable,
        Building,
        Built,
    }

    /// <summary>Sets the last size of each index that has one, and starts the counts that are due.</summary>
    public async Task AddToAsync(IReadOnlyList<IndexStatus> indexes, CancellationToken cancellationToken)
    {
        List<Task> started;
        lock (_lock)
            started = [.. indexes.Select(StartIfDue).OfType<Task>()];
        try
        {
            await Task.WhenAll(started).WaitAsync(MaxWait, time, cancellationToken).ConfigureAwait(false);
        }
        catch (TimeoutException)
        {
            // The counts go on.
        }

        lock (_lock)
        {
            foreach (var index in indexes)
            {
                if (_byIndex.GetValueOrDefault(index.Name)?.Last is { } last && last.Stage == StageOf(index))
                    index.Size = new() { Entries = last.Entries, AgeTicks = time.GetElapsedTime(last.BeganAt).Ticks };
            }
        }
    }

    private static Stage StageOf(IndexStatus index) => index.Phase switch
    {
        "ready" or "partial" => Stage.Built,
        "building" => Stage.Building,
        _ => Stage.Uncountable,
    };

    private Task? StartIfDue(IndexStatus index)
    {
        var stage = StageOf(index);
        if (stage == Stage.Uncountable)
            return null;
        if (!_byIndex.TryGetValue(index.Name, out var measurement))
            _byIndex[index.Name] = measurement = new();
        var isDue = measurement.Stage != stage || time.GetElapsedTime(measurement.EndedAt) >= measurement.Pause;
        if (!isDue || !measurement.Counting.IsCompleted)
            return null;
        measurement.Stage = stage;
        var began = time.GetTimestamp();
        measurement.Counting = Task.Run(() => CountAsync(index.Name, stage, measurement, began));
        return measurement.Counting;
    }

    private async Task CountAsync(string index, Stage stage, Measurement measurement, long began)
    {
        Result? result = null;
        try
        {
            result = new(await measure(index, stopping).ConfigureAwait(false), stage, began);
        }
        catch (Exception error) when (error is ReplicationException or OperationCanceledException or ObjectDisposedException)
        {
            // The last size stays, with its age. The phase and the problem of the index report a group that does not answer.
        }
        finally
        {
            var duration = time.GetElapsedTime(began);
            lock (_lock)
            {
                measurement.Last = result ?? measurement.Last;
                measurement.EndedAt = time.GetTimestamp();
                measurement.Pause = result is null ? RetryPause + duration : PauseFactor * duration;
            }
        }
    }

    private sealed record Result(long Entries, Stage Stage, long BeganAt);

    /// <summary>The counts of one index. Only one runs at a time.</summary>
    private sealed class Measurement
    {
        public Task Counting { get; set; } = Task.CompletedTask;

        /// <summary>The stage of the index when the last count began.</summary>
        public Stage Stage { get; set; }

        public long EndedAt { get; set; }

        public TimeSpan Pause { get; set; }

        public Result? Last { get; set; }
    }
}
