using Microsoft.Extensions.Hosting;
using Orleans.Replication.Data;
using Orleans.Replication.Model;

namespace Orleans.Replication.Dashboard;

/// <summary>The disk use by grain type. A measurement reads every key, so it runs rarely, and only while a page is open.</summary>
internal sealed class UsageCache(DataUsage usage, IHostApplicationLifetime lifetime, [SiloClock] TimeProvider time)
{
    private const int MaxRows = 12;

    /// <summary>A smaller table without grains gets no row of its own. Each cluster has several for its own records.</summary>
    private const int MinTableBytes = 1 << 20;

    /// <summary>The pause is at least this many times as long as the measurement, so that large data costs at most 1 % of the time.</summary>
    private const int PauseFactor = 100;

    private static readonly TimeSpan MinPause = TimeSpan.FromMinutes(5);
    private static readonly TimeSpan RetryPause = TimeSpan.FromSeconds(30);

    /// <summary>A measurement ends if no page has asked for this long.</summary>
    private static readonly TimeSpan MaxUnwatched = TimeSpan.FromSeconds(30);

    private volatile UsageView _last = new(null, null, [], 0);
    private Task _measuring = Task.CompletedTask;
    private long _askedAt;
    private long _endedAt;
    private TimeSpan _pause;

    /// <summary>Returns the last result at once, and starts a measurement if one is due. Calls must not overlap.</summary>
    public UsageView Read(bool canMeasure)
    {
        Volatile.Write(ref _askedAt, time.GetTimestamp());
        if (canMeasure && _measuring.IsCompleted && time.GetElapsedTime(_endedAt) >= _pause)
            _measuring = Task.Run(MeasureAsync);
        return _last;
    }

    private async Task MeasureAsync()
    {
        var began = time.GetTimestamp();
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(lifetime.ApplicationStopping);
        try
        {
            var measuring = usage.MeasureAsync(stop.Token);
            while (await Task.WhenAny(measuring, Task.Delay(MaxUnwatched, time, stop.Token)).ConfigureAwait(false) != measuring
                && !stop.IsCancellationRequested)
            {
                if (time.GetElapsedTime(Volatile.Read(ref _askedAt)) > MaxUnwatched)
                    await stop.CancelAsync().ConfigureAwait(false);
            }

            var rows = (await measuring.ConfigureAwait(false)).Rows;
            var shown = rows.Where(row => row.GrainType.Length > 0 || row.Bytes >= MinTableBytes).Take(MaxRows).ToList();
            var lines = shown.ConvertAll(row => new UsageLine(row.GrainType, row.Provider, row.Entries, row.Bytes));
            if (rows.Where(row => !shown.Contains(row)).ToList() is { Count: > 0 } rest)
                lines.Add(new("", "all others", rest.Sum(row => row.Entries), rest.Sum(row => row.Bytes)));
            _last = new(time.GetUtcNow(), null, lines, rows.Sum(row => row.Bytes));
            _pause = TimeSpan.FromTicks(Math.Max(MinPause.Ticks, time.GetElapsedTime(began).Ticks * PauseFactor));
        }
        catch (Exception error)
        {
            _last = _last with { Problem = stop.IsCancellationRequested ? null : error.Message };
            _pause = stop.IsCancellationRequested ? TimeSpan.Zero : RetryPause + time.GetElapsedTime(began);
        }

        _endedAt = time.GetTimestamp();
    }
}
