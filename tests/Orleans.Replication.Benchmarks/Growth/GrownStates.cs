using Orleans.Replication.Benchmarks.Load;
using Orleans.Replication.Benchmarks.Silos;
using Orleans.Replication.Benchmarks.Storage;

namespace Orleans.Replication.Benchmarks.Growth;

/// <summary>Three silo processes with one number of grain states of 1 KiB. Each call takes a random one of all states.</summary>
internal sealed class GrownStates : IAsyncDisposable
{
    public const int Callers = 64;

    private const int StatesInFill = 10_000;

    private readonly SiloCluster _cluster;
    private readonly IStatesGrain[] _grains;

    /// <summary>Null while a write of the state runs.</summary>
    private readonly string?[] _etags;

    public GrownStates(string name, SiloCluster cluster, int count)
    {
        (_cluster, _etags) = (cluster, [.. Enumerable.Repeat(StatesGrain.FirstETag, count)]);
        _grains = [.. Enumerable.Range(0, Callers).Select(key => cluster.Grains.GetGrain<IStatesGrain>(key))];
        var settings = new LoadSettings { ValueBytes = StatesGrain.ValueBytes };
        Writes = new(new Target(name, cluster, count, WriteAsync, _grains), settings);
        Reads = new(new Target(name, cluster, count, (grain, key, _) => grain.Read(key), _grains), settings);
    }

    public ClosedLoop Writes { get; }

    public ClosedLoop Reads { get; }

    public static async Task<GrownStates> StartAsync(string folder, int count, CancellationToken cancellationToken) => new(
        $"{count} states",
        await SiloCluster.StartAsync(BenchSilo.Plan(folder, 3), new Dictionary<string, string>(), () => [], cancellationToken),
        count);

    /// <summary>Loads the states on the leader, so that no silo has to forward them.</summary>
    public async Task FillAsync(CancellationToken cancellationToken)
    {
        var leads = await Task.WhenAll(_grains.Select(grain => grain.IsOnLeader()));
        var loader = _grains[Math.Max(0, Array.IndexOf(leads, true))];
        for (var first = 0; first < _etags.Length; first += StatesInFill)
        {
            cancellationToken.ThrowIfCancellationRequested();
            await loader.Fill(first, Math.Min(StatesInFill, _etags.Length - first));
        }
    }

    /// <summary>Returns the memory of the silo with the highest peak.</summary>
    public async Task<SiloMemory> GetMemoryAsync() =>
        (await Task.WhenAll(_grains.Select(grain => grain.GetMemory()))).MaxBy(memory => memory.Peak)!;

    public ValueTask DisposeAsync() => _cluster.DisposeAsync();

    private async Task WriteAsync(IStatesGrain grain, int key, byte[] value)
    {
        // Two writes of one state would conflict.
        string? etag;
        while ((etag = Interlocked.Exchange(ref _etags[key], null)) is null)
            key = (key + 1) % _etags.Length;
        try
        {
            etag = await grain.Write(key, etag, value);
        }
        finally
        {
            Volatile.Write(ref _etags[key], etag);
        }
    }

    /// <summary>Ignores the keys and values of the loop. They repeat, so caches and compression would profit.</summary>
    private sealed class Target(
        string name, SiloCluster cluster, int count, Func<IStatesGrain, int, byte[], Task> call, IStatesGrain[] grains)
        : ILoadTarget
    {
        public string Name => name;

        public IReadOnlyList<int> ProcessIds => cluster.ProcessIds;

        public Task PrepareAsync(int callers, CancellationToken cancellationToken) => Task.CompletedTask;

        public ValueTask PutAsync(int lane, int key, byte[] value, CancellationToken cancellationToken)
        {
            var fresh = new byte[value.Length];
            Random.Shared.NextBytes(fresh);
            return new(call(grains[lane % grains.Length], Random.Shared.Next(count), fresh));
        }

        public ValueTask<RuntimeCounters?> ReadCountersAsync(CancellationToken cancellationToken) =>
            cluster.ReadCountersAsync(cancellationToken);
    }
}
