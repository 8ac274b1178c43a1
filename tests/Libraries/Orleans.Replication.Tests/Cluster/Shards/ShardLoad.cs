using System.Collections.Concurrent;
using System.Diagnostics;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Providers;
using Orleans.Replication.Tests.Providers.Storage;
using Orleans.Runtime;
using Orleans.Storage;

namespace Orleans.Replication.Tests.Cluster.Shards;

/// <summary>Writes new states through the default grain storage of some silos, and remembers the acknowledged ones.</summary>
internal sealed class ShardLoad : IAsyncDisposable
{
    private const int WritersPerSilo = 4;

    private readonly ConcurrentBag<(GrainId Grain, int Amount)> _acknowledged = [];
    private readonly CancellationTokenSource _stopping = new();
    private readonly IGrainStorage _storage;
    private readonly Task _writing;
    private TimeSpan _longestPause;
    private int _failures;

    public ShardLoad(params IServiceProvider[] silos)
    {
        _storage = StorageOf(silos[0]);
        _writing = Task.WhenAll(silos.SelectMany((silo, i) => Enumerable.Range(0, WritersPerSilo).Select(writer => WriteAsync(StorageOf(silo), $"{i}-{writer}"))));
    }

    /// <summary>Stops writing, and reads every acknowledged state.</summary>
    public async Task StopAndCheckAsync()
    {
        await DisposeAsync();
        TestContext.Current.TestOutputHelper!.WriteLine($"{_acknowledged.Count} acknowledged writes, {_failures} failed ones, longest pause of a writer {_longestPause}.");
        Assert.NotEmpty(_acknowledged);
        foreach (var (grain, amount) in _acknowledged)
        {
            var state = new GrainState<Vault>();
            await _storage.ReadStateAsync("vault", grain, state);
            Assert.True(state.RecordExists && state.State?.Amount == amount, $"The acknowledged state of {grain} is lost.");
        }
    }

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync();
        await _writing;
    }

    private static IGrainStorage StorageOf(IServiceProvider silo) => silo.GetRequiredKeyedService<IGrainStorage>(ProviderConstants.DEFAULT_STORAGE_PROVIDER_NAME);

    private async Task WriteAsync(IGrainStorage storage, string writer)
    {
        await Task.Yield();
        var last = Stopwatch.GetTimestamp();
        for (var i = 0; !_stopping.IsCancellationRequested; i++)
        {
            var grain = GrainId.Create("load", $"{writer}-{i}");
            try
            {
                await storage.WriteStateAsync("vault", grain, new GrainState<Vault>(new Vault { Amount = i }));
                _acknowledged.Add((grain, i));
                lock (_acknowledged)
                    _longestPause = TimeSpan.FromTicks(Math.Max(_longestPause.Ticks, Stopwatch.GetElapsedTime(last).Ticks));
                last = Stopwatch.GetTimestamp();
                await Task.Delay(10);
            }
            catch (RaftGrainStorageException error)
            {
                Interlocked.Increment(ref _failures);
                TestContext.Current.TestOutputHelper?.WriteLine($"A write of {grain} failed: {error.Message}");
            }
        }
    }
}
