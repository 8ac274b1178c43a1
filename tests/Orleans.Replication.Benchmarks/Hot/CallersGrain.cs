using System.Diagnostics;
using Orleans.Concurrency;
using Orleans.Replication.Benchmarks.Load;
using Orleans.Replication.Nemesis.Processes;
using Orleans.Runtime;
using Orleans.Runtime.Placement;

namespace Orleans.Replication.Benchmarks.Hot;

/// <summary>The load that one silo puts on a grain.</summary>
/// <param name="Seats">The seats of a concert; 0 for an account.</param>
/// <param name="Pause">The pause of a caller after each call.</param>
[GenerateSerializer, Alias("HotLoad")]
internal sealed record HotLoad(GrainId Grain, int Seats, int Callers, TimeSpan Time, TimeSpan Pause = default);

/// <param name="Histogram">The latencies of all acknowledged calls.</param>
/// <param name="Errors">One for each failed call. A caller stops at its first one.</param>
/// <param name="Elapsed">The time until the last call has ended.</param>
[GenerateSerializer, Alias("HotCalls")]
internal sealed record HotCalls(long[] Histogram, List<string> Errors, TimeSpan Elapsed)
{
    public LatencyHistogram Latencies => LatencyHistogram.FromArray(Histogram);

    /// <summary>Adds up loads that ran at the same time.</summary>
    public static HotCalls Sum(IReadOnlyList<HotCalls> parts)
    {
        var latencies = new LatencyHistogram();
        foreach (var part in parts)
            latencies.Add(part.Latencies);
        return new(latencies.ToArray(), [.. parts.SelectMany(part => part.Errors)], parts.Max(part => part.Elapsed));
    }
}

internal interface ICallersGrain : IGrainWithIntegerKey
{
    Task<SiloAddress> Locate();

    [ResponseTimeout("00:10:00")]
    Task<HotCalls> Run(HotLoad load);
}

/// <summary>Runs callers on the thread pool of its silo, as a web server in that process would.</summary>
[Reentrant]
internal sealed class CallersGrain(IGrainFactory grains, ILocalSiloDetails silo) : Grain, ICallersGrain
{
    /// <summary>Activates one grain on each silo.</summary>
    public static async Task<IReadOnlyList<ICallersGrain>> PlaceAsync(IGrainFactory client)
    {
        var hosts = await client.GetGrain<IManagementGrain>(0).GetHosts(onlyActive: true);
        List<ICallersGrain> placed = [];
        var key = 0;
        foreach (var host in hosts.Keys)
        {
            // A silo ignores the hint until it knows the grain classes of the other one.
            RequestContext.Set(IPlacementDirector.PlacementHintKey, host);
            await Eventually.HoldsAsync(
                async _ => host.Equals(await client.GetGrain<ICallersGrain>(++key).Locate()),
                $"callers on {host}",
                CancellationToken.None);
            placed.Add(client.GetGrain<ICallersGrain>(key));
        }

        return placed;
    }

    public Task<SiloAddress> Locate() => Task.FromResult(silo.SiloAddress);

    public async Task<HotCalls> Run(HotLoad load)
    {
        var call = CallOf(load);
        var latencies = new LatencyHistogram();
        List<string> errors = [];
        var clock = Stopwatch.StartNew();
        await Task.WhenAll(Enumerable.Range(0, load.Callers).Select(_ => Task.Run(LoopAsync)));
        return new(latencies.ToArray(), errors, clock.Elapsed);

        async Task LoopAsync()
        {
            try
            {
                for (var began = clock.Elapsed; began < load.Time; began = clock.Elapsed)
                {
                    await call();
                    lock (latencies)
                        latencies.Record(clock.Elapsed - began);
                    await Task.Delay(load.Pause);
                }
            }
            catch (Exception error)
            {
                lock (errors)
                    errors.Add(error.Message);
            }
        }
    }

    private Func<ValueTask<long>> CallOf(HotLoad load)
    {
        if (load.Seats == 0)
        {
            var account = grains.GetGrain<IHotAccount>(load.Grain);
            return () => account.Deposit(1);
        }

        var concert = grains.GetGrain<IHotConcert>(load.Grain);
        return () => concert.Book(Seat.NameOf(Random.Shared.Next(load.Seats)), Seat.DrawCustomer());
    }
}
