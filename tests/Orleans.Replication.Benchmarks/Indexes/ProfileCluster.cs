using System.Diagnostics;
using Orleans.Replication.Benchmarks.Growth;
using Orleans.Replication.Benchmarks.Load;
using Orleans.Replication.Benchmarks.Silos;
using Orleans.Replication.Benchmarks.Storage;

namespace Orleans.Replication.Benchmarks.Indexes;

/// <summary>
/// Three silo processes with a limited heap, and the loads on their profiles. Each call takes a random one.
/// </summary>
internal sealed class ProfileCluster(SiloCluster cluster) : IAsyncDisposable
{
    public const int Callers = 64;
    public const int HeapMebibytes = 256;

    private const int StatesInFill = 10_000;

    private readonly IProfilesGrain[] _grains =
        [.. Enumerable.Range(0, Callers).Select(key => cluster.Grains.GetGrain<IProfilesGrain>(key))];

    /// <summary>The etags of each grain type or table. One is null while its write runs.</summary>
    private readonly Dictionary<string, string?[]> _etags = [];

    /// <param name="variable">The name and the value of an environment variable of <see cref="Profile"/>.</param>
    /// <param name="program">The benchmarks of another build; null for this one.</param>
    public static async Task<ProfileCluster> StartAsync(
        string folder, (string Name, string Value) variable, CancellationToken cancellationToken, string? program = null)
    {
        var environment = new Dictionary<string, string>
        {
            [variable.Name] = variable.Value,
            ["DOTNET_GCHeapHardLimit"] = $"{HeapMebibytes << 20:x}",
        };
        var plan = BenchSilo.Plan(folder, 3).Select(silo => silo with { Program = program });
        return new(await SiloCluster.StartAsync([.. plan], environment, () => [], cancellationToken));
    }

    /// <summary>Loads the states on the leader, so that no silo has to forward them.</summary>
    public async Task FillAsync(string type, int count, CancellationToken cancellationToken)
    {
        var leads = await Task.WhenAll(_grains.Select(grain => grain.IsOnLeader()));
        for (var first = 0; first < count; first += StatesInFill)
        {
            cancellationToken.ThrowIfCancellationRequested();
            await _grains[Math.Max(0, Array.IndexOf(leads, true))].Fill(type, first, Math.Min(StatesInFill, count - first));
        }

        await Console.Error.WriteLineAsync($"filled {count} states of {type}");
    }

    public ClosedLoop Queries(string name, int count, string? table = null) =>
        LoopOf(name, grain =>
            table is null ? grain.Find(Random.Shared.Next(count)) : grain.FindRow(table, Random.Shared.Next(count)));

    public ClosedLoop Pages(string name, int count, PageSource source) =>
        LoopOf(name, grain => grain.ReadPage(source, Random.Shared.Next(count)));

    /// <returns>The milliseconds that the leader takes to count all hits.</returns>
    public async Task<double> CountAsync(int expected)
    {
        var leads = await Task.WhenAll(_grains.Select(grain => grain.IsOnLeader()));
        var began = Stopwatch.GetTimestamp();
        return await _grains[Math.Max(0, Array.IndexOf(leads, true))].Count() is var count && count == expected
            ? Stopwatch.GetElapsedTime(began).TotalMilliseconds
            : throw new InvalidOperationException($"The index has {count} hits instead of {expected}.");
    }

    /// <param name="type">A grain type, or a table of PostgreSQL.</param>
    public ClosedLoop Writes(string name, string type, int count, bool changesKey = false)
    {
        _etags.TryAdd(type, [.. Enumerable.Repeat(StatesGrain.FirstETag, count)]);
        var etags = _etags[type];
        return LoopOf(name, async grain =>
        {
            // Two writes of one state would conflict.
            var (key, change) = (Random.Shared.Next(count), changesKey ? Random.Shared.Next() : 0);
            string? etag;
            while ((etag = Interlocked.Exchange(ref etags[key], null)) is null)
                key = (key + 1) % count;
            try
            {
                etag = await (type is Profile.Indexed or Profile.Plain ? grain.Write(
                    type, key, etag, change) : grain.WriteRow(type, key, etag, change));
            }
            finally
            {
                Volatile.Write(ref etags[key], etag);
            }
        });
    }

    /// <summary>Erases the index, and returns when its build has begun.</summary>
    public async Task BeginBuildAsync(CancellationToken cancellationToken)
    {
        await _grains[0].Rebuild();
        await WaitAsync(phase => phase is "building" or "ready", cancellationToken);
    }

    /// <returns>The time until the index was ready.</returns>
    public Task<TimeSpan> WaitUntilReadyAsync(CancellationToken cancellationToken) =>
        WaitAsync(phase => phase == "ready", cancellationToken);

    /// <summary>Reads a page of the feed, on any silo.</summary>
    public Task<(int Changes, string Cursor, bool IsAtEnd)> ReadFeedAsync(string? cursor) => _grains[Random.Shared.Next(Callers)].ReadFeed(cursor);

    /// <summary>Writes a new state, on any silo.</summary>
    public Task AddAsync(int key) => _grains[Random.Shared.Next(Callers)].Write(Profile.Indexed, key, etag: null, change: 0);

    /// <summary>Returns the processor time of all silos since their start.</summary>
    public async Task<TimeSpan> GetProcessorTimeAsync()
    {
        var times = await Task.WhenAll(_grains.Select(grain => grain.GetProcessorTime()));
        return new(times.DistinctBy(one => one.Process).Sum(one => one.Time.Ticks));
    }

    public async Task<long> GetPeakMebibytesAsync() =>
        (await Task.WhenAll(_grains.Select(grain => grain.GetPeakMebibytes()))).Max();

    public ValueTask DisposeAsync() => cluster.DisposeAsync();

    private async Task<TimeSpan> WaitAsync(Func<string, bool> isReached, CancellationToken cancellationToken)
    {
        var began = Stopwatch.GetTimestamp();
        while (!isReached(await _grains[0].GetPhase()))
            await Task.Delay(100, cancellationToken);
        return Stopwatch.GetElapsedTime(began);
    }

    private ClosedLoop LoopOf(string name, Func<IProfilesGrain, Task> call) =>
        new(cluster.Target(name, (_, key) => call(_grains[key % Callers])), new());
}
