using Orleans.Concurrency;
using Orleans.Configuration;
using Orleans.Replication.Tests.Silos;
using Orleans.Streams;

namespace Orleans.Replication.Tests.Providers.GrainDirectories;

public interface IBell : IGrainObserver
{
    Task<int> RingAsync(int times);
}

public interface IRingerGrain : IGrainWithIntegerKey
{
    Task<int> RingAsync(IBell bell, int times);

    IAsyncEnumerable<int> RingTwiceAsync(IBell bell);
}

[StatelessWorker(1)]
public sealed class RingerGrain : Grain, IRingerGrain
{
    public Task<int> RingAsync(IBell bell, int times) => bell.RingAsync(times);

    public async IAsyncEnumerable<int> RingTwiceAsync(IBell bell)
    {
        yield return await bell.RingAsync(1);
        yield return await bell.RingAsync(2);
    }
}

/// <summary>The filter of the lease sees every call on its silo. Targets outside the directory must not notice it.</summary>
public sealed class OtherCallTargetsTests
{
    [Theory]
    [InlineData(0, false)]
    [InlineData(1, true)]
    [Trait("Takes", "long")]
    public async Task Observers_subscribers_workers_extensions_and_system_targets_answer(int leaseSeconds, bool lapses)
    {
        await using var silos = await TestSilos.CreateAsync(1, silo =>
        {
            LeaseLink.AddTo(silo.AddRaftStreams("events").AddRaftGrainStorage("PubSubStore"));
            silo.Configure<RaftReplicationOptions>(options => options.ActivationLease = TimeSpan.FromSeconds(leaseSeconds));
        });
        await CallAllAsync(silos);
        if (!lapses)
            return;
        await LeaseLink.Of(silos.Services(0)).CutAsync();
        await LeaseLink.Of(silos.Services(0)).WaitInLapseAsync();
        await CallAllAsync(silos);
    }

    private static async Task CallAllAsync(TestSilos silos)
    {
        var (bell, client) = (new Bell(), (IClusterClient)silos.Services(0).GetService(typeof(IClusterClient))!);
        var (reference, ringer) = (client.CreateObjectReference<IBell>(bell), client.GetGrain<IRingerGrain>(0));
        Assert.Equal(3, await ringer.RingAsync(reference, 3));
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>(() => ringer.RingAsync(reference, -1));
        Assert.Equal([1, 2], await ringer.RingTwiceAsync(reference).ToListAsync());
        Assert.NotEmpty(await client.GetGrain<IManagementGrain>(0).GetSimpleGrainStatistics());

        var (stream, sum) = (client.GetStreamProvider("events").GetStream<int>("bell", Guid.NewGuid()), 0);
        await stream.SubscribeAsync(async (int times, StreamSequenceToken? _) => Interlocked.Add(ref sum, await bell.RingAsync(times)));
        await stream.OnNextAsync(1);
        await stream.OnNextAsync(100);
        await Wait.UntilAsync("both events arrive", () => Task.FromResult(Volatile.Read(ref sum) > 100));
        Assert.Equal(101, sum);
    }

    private sealed class Bell : IBell
    {
        public async Task<int> RingAsync(int times)
        {
            await Task.Delay(20); // The filter looks only at calls that do not complete at once.
            ArgumentOutOfRangeException.ThrowIfNegative(times);
            return times;
        }
    }
}
