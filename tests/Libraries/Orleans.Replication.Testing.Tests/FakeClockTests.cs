using System.Collections.Concurrent;
using System.Diagnostics;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Time.Testing;
using Orleans.Replication.Model;
using Orleans.Streams;
using Orleans.TestingHost;

namespace Orleans.Replication.Testing.Tests;

/// <summary>The grains of a test cluster have a clock that stands still, and its background work has the real one.</summary>
public sealed class FakeClockTests
{
    private static readonly StateIndex<int, int> ByValue = new("value", "dimmer", "value", value => value);
    private static readonly TimeSpan Period = TimeSpan.FromDays(30);
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(2);

    [Fact]
    [Trait("Takes", "medium")]
    public async Task The_silos_work_and_only_an_expiry_waits_for_that_clock()
    {
        var (clock, registered) = (new WatchedClock(), default(IServiceCollection));
        var builder = new InProcessTestClusterBuilder(3).AddRaftReplication();
        builder.ConfigureSilo((_, silo) =>
        {
            silo.AddRaftGrainStorageAsDefault().AddRaftGrainStorage("PubSubStore").AddRaftStreams("events")
                .UseRaftReminderService().AddStateIndex(ByValue).ExpireState<DimmerGrain>("value", Period);
            (registered = silo.Services).AddHealthChecks().AddRaftReplicationHealthChecks();
            silo.Services.AddSingleton<TimeProvider>(clock).UseTimeProviderForBackgroundAreas(TimeProvider.System);
        });
        await using var cluster = builder.Build();
        await cluster.DeployAsync().WaitAsync(Patience);
        await UseAsync(cluster.Silos[0].ServiceProvider, clock).WaitAsync(Patience);

        Assert.Equal(["ExpiryKeeper"], clock.Users.Keys);

        // A feed only reads that clock, for the age of its deletions.
        Assert.Equal(
            ["ExpiryKeeper", "FeedKeeper"],
            from service in registered!
            let type = service.IsKeyedService ? service.KeyedImplementationType : service.ImplementationType
            where type is not null && (type.Assembly == typeof(IReplicationHost).Assembly || type.Assembly == typeof(SiloTime).Assembly)
            from parameter in type.GetConstructors().SelectMany(constructor => constructor.GetParameters())
            where parameter.ParameterType == typeof(TimeProvider) && !parameter.IsDefined(typeof(SiloClockAttribute), false)
            orderby type.Name
            select type.Name);
    }

    private static async Task UseAsync(IServiceProvider services, FakeTimeProvider clock)
    {
        var dimmer = services.GetRequiredService<IGrainFactory>().GetGrain<IDimmerGrain>("hall");
        var received = new TaskCompletionSource<int>(TaskCreationOptions.RunContinuationsAsynchronously);
        var stream = services.GetRequiredKeyedService<IStreamProvider>("events").GetStream<int>("levels", "hall");
        await stream.SubscribeAsync((level, _) => Task.FromResult(received.TrySetResult(level)));
        await stream.OnNextAsync(7);

        // Orleans' agents poll with grain timers.
        for (; !received.Task.IsCompleted; await Task.Delay(20))
            clock.Advance(TimeSpan.FromSeconds(1));
        await dimmer.Write(await received.Task);

        // Frequent reads create the lease, for which the next write waits.
        var leases = services.GetRequiredService<IReplicationHost>().GetGroup("default").GetReader("read-leases");
        for (; !leases.Scan(default).Any(); await Task.Delay(20))
            Assert.Equal(7, await dimmer.Read());
        await dimmer.Write(8);
        Assert.Single(await services.GetRequiredService<IStateIndexes>().FindAsync(ByValue, 8).ToListAsync());
        await services.GetRequiredService<HealthCheckService>().CheckHealthAsync();

        for (; await dimmer.Read() == 8; await Task.Delay(50))
            clock.Advance(Period / 4);
        Assert.True(clock.GetUtcNow() - clock.Start >= Period, "The state has expired early.");
        Assert.Equal(clock.GetUtcNow(), SiloTime.Of(services).GetUtcNow());
    }

    /// <summary>Notes the classes of the product that create its timers.</summary>
    private sealed class WatchedClock : FakeTimeProvider
    {
        public ConcurrentDictionary<string, bool> Users { get; } = [];

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
        {
            var caller = new StackTrace(1).GetFrames().Select(frame => frame.GetMethod()?.DeclaringType)
                .FirstOrDefault(type => type?.Assembly != typeof(Task).Assembly);
            if (caller?.Namespace?.StartsWith("Orleans.Replication", StringComparison.Ordinal) == true)
                Users[(caller.DeclaringType ?? caller).Name] = true;
            return base.CreateTimer(callback, state, dueTime, period);
        }
    }
}

public interface IDimmerGrain : IGrainWithStringKey
{
    Task Write(int level);

    ValueTask<int> Read();
}

[Replicated, GrainType("dimmer")]
public sealed class DimmerGrain([ReplicatedState("value", ReadLease = "00:00:00.25")] IReplicatedState<int> state)
    : Grain, IDimmerGrain
{
    public async Task Write(int level) => await state.OverwriteAsync(level);

    public ValueTask<int> Read() => state.ReadAsync();
}
