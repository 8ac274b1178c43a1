using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans.Configuration;
using Orleans.Runtime.GrainDirectory;
using Orleans.Runtime.Placement;
using static Orleans.Replication.Simulator.Applications.DirectoryCluster;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>No call between silos fails because one of them stops, and a silo that nobody calls stops without a wait.</summary>
internal static class CallsAtStops
{
    private const string Duration = "duration";

    public enum Stop
    {
        AfterCallOfSilo,
        AfterCallOfClient,
        Idle,
        AfterOwnCall,
        OfAllSilos,
        WithShortSetting,
        WithLongSetting,
        WithShortHostTimeout,
    }

    public enum Slowness
    {
        LongCall,
        PausedHost,
        PausedCaller,
    }

    [Scenario]
    public static async Task A_rolling_restart_fails_no_call(Simulation sim)
    {
        var cluster = await StartAsync(sim, WithSlowCalls(sim));
        HashSet<Node> balanced = [.. cluster.Silos];
        List<Task<Exception?>> calls = [];
        var restarts = RestartAllAsync();
        while (!restarts.IsCompleted)
        {
            var caller = sim.Pick([.. cluster.Silos.Where(balanced.Contains)]);
            calls.Add(TryCallAsync(caller, $"{sim.Dice.Next(40)}", Ms(sim.Between(5, 100))));

            // Only the calls around a stop matter.
            await sim.Delay(cluster.Silos.Any(silo => silo.IsStopping) ? Ms(sim.Between(1, 8)) : Ms(50));
        }

        await restarts;
        var errors = (await Task.WhenAll(calls)).OfType<Exception>().ToList();
        sim.Require(errors.Count == 0, $"{errors.Count} of {calls.Count} calls have failed: {errors.FirstOrDefault()}");

        async Task RestartAllAsync()
        {
            foreach (var silo in cluster.Silos)
            {
                await sim.Delay(Seconds(3));
                balanced.Remove(silo);
                await sim.Delay(Seconds(1));
                await cluster.RollOutAsync(cluster.Settings, [silo]);
                balanced.Add(silo);
            }
        }
    }

    [Scenario]
    public static async Task A_long_call_avoids_the_stopping_silo_that_its_grain_has_left(Simulation sim)
    {
        var silos = (await StartAsync(sim, WithSlowCalls(sim))).Silos;
        await RequireCallAsync(silos[0], "left", TimeSpan.Zero, host: silos[2]);
        var stop = await BeginSlowStopAsync(silos[2]);

        await RequireCallAsync(silos[0], "left", Seconds(10));

        // A call through the stopping silo would succeed too, because that silo waits for the calls that it has forwarded.
        sim.Require(stop.IsCompleted, "The stopping silo has waited for the call.");
        await stop;
    }

    /// <summary>A cache of the application keeps the address, so the call goes to the stopping silo.</summary>
    [Scenario]
    public static async Task The_only_call_during_a_stop_is_forwarded_and_answered(Simulation sim)
    {
        var slow = WithSlowCalls(sim);
        var silos = (await StartAsync(sim, slow with { More = slow.More + AddOwnCache })).Silos;
        await RequireCallAsync(silos[0], "left", TimeSpan.Zero, host: silos[2]);
        var stop = await BeginSlowStopAsync(silos[2]);
        await sim.Delay(Seconds(1.8));

        await RequireCallAsync(silos[0], "left", Ms(700));

        await stop;
    }

    /// <summary>
    /// Saturated processors deliver a call late, and answer it late. Here, an old address and a pause do that. A call that
    /// already waits for its grain would not show the fault: Orleans migrates it with the grain, and informs its caller.
    /// </summary>
    [Scenario]
    public static async Task A_forwarded_call_may_take_many_seconds(Simulation sim, Slowness slowness)
    {
        var slow = WithSlowCalls(sim);
        var silos = (await StartAsync(sim, slow with { More = slow.More + AddOwnCache })).Silos;
        await RequireCallAsync(silos[0], "left", TimeSpan.Zero, host: silos[2]);
        var stop = await BeginSlowStopAsync(silos[2]);
        await sim.Delay(Seconds(1.8));

        var forwarded = RequireCallAsync(silos[0], "left", slowness == Slowness.LongCall ? Seconds(15) : Seconds(4), host: silos[1]);
        if (slowness != Slowness.LongCall)
        {
            await sim.Delay(Ms(500));
            var paused = silos[slowness == Slowness.PausedHost ? 1 : 0].Machine.Process!;
            paused.Pause();
            await sim.Delay(Seconds(3));
            paused.Resume();
        }

        await forwarded;
        var answeredAt = sim.Now;
        await stop;
        sim.Require(sim.Now - answeredAt < Seconds(5), $"The stop has gone on for {sim.Now - answeredAt} after the answer.");
    }

    /// <summary>A web server has used half of the host's time before the silo begins to stop.</summary>
    [Scenario]
    public static async Task A_forwarded_call_leaves_time_for_the_rest_of_the_stop(Simulation sim)
    {
        var slow = WithSlowCalls(sim);
        var silos = (await StartAsync(sim, slow with { More = slow.More + AddOwnCache + AddWebServer })).Silos;
        var address = await AddressOfAsync(silos[2]);
        var began = sim.Now;
        var stop = silos[2].TryStopAsync(overtime: TimeSpan.Zero);
        await sim.Delay(SlowServer.StopTime - Ms(200));
        sim.Require(await TryCallAsync(silos[0], "left", TimeSpan.Zero, address) is null, "The call before the stop has failed.");
        await sim.Delay(Ms(900));
        var forwarded = TryCallAsync(silos[0], "left", Seconds(25));

        var hasEnded = await stop;

        var taken = sim.Now - began;
        sim.Require(hasEnded && taken > Seconds(22) && taken < Seconds(29), $"The stop has taken {taken}.");
        var error = await forwarded;
        sim.Require(error is SiloUnavailableException, $"The caller has not learned that the silo is dead: {error}");

        static void AddWebServer(ISiloBuilder silo) => silo.Services.AddHostedService<SlowServer>();
    }

    [Scenario]
    public static async Task A_silo_waits_only_for_callers_that_stay(Simulation sim, Stop stop)
    {
        var timer = new DeactivationTimer(sim);
        var cluster = await StartAsync(sim, ForAllGrains(sim) with { HasClient = stop == Stop.AfterCallOfClient, More = Configure });
        var silo = cluster.Silos[2];
        var caller = stop switch
        {
            Stop.AfterOwnCall => silo,
            Stop.AfterCallOfClient => cluster.Nodes[^1],
            _ => cluster.Silos[0],
        };
        await RequireCallAsync(caller, "one", TimeSpan.Zero, host: silo);
        await sim.Delay(stop == Stop.Idle ? Seconds(1.5) : Ms(100));

        await Task.WhenAll((stop == Stop.OfAllSilos ? cluster.Silos : [silo]).Select(node => node.StopAsync()));

        var expected = stop switch
        {
            Stop.AfterCallOfSilo or Stop.AfterCallOfClient => Seconds(1),
            Stop.WithLongSetting => Seconds(2),
            Stop.WithShortHostTimeout => Ms(500),
            _ => TimeSpan.Zero,
        };
        sim.Require((timer.Longest - expected).Duration() < Ms(250), $"The silo has waited {timer.Longest}, and not {expected}.");

        void Configure(ISiloBuilder builder)
        {
            builder.Services.AddSingleton<ILifecycleParticipant<ISiloLifecycle>>(timer);
            if (stop == Stop.WithShortHostTimeout)
                builder.Configure<HostOptions>(options => options.ShutdownTimeout = Seconds(2));
            if (stop is Stop.WithShortSetting or Stop.WithLongSetting)
            {
                var setting = stop == Stop.WithShortSetting ? Ms(1) : Seconds(2);
                builder.Configure<SiloMessagingOptions>(options => options.WaitForMessageToBeQueuedForOutboundTime = setting);
            }
        }
    }

    /// <summary>A caller chooses how long its call takes.</summary>
    public static Settings WithSlowCalls(Simulation sim) => ForAllGrains(sim) with
    {
        More = silo => silo.AddIncomingGrainCallFilter(async call =>
        {
            if (call.Grain is IOrdinary && RequestContext.Get(Duration) is TimeSpan duration)
                await Task.Delay(duration);
            await call.Invoke();
        }),
    };

    private static void AddOwnCache(ISiloBuilder silo) => silo.Services.AddSingleton(
        services => GrainDirectoryCacheFactory.CreateGrainDirectoryCache(services, new() { CacheSize = 1000 }));

    /// <summary>Returns 2 s before a call of the silo itself ends, which delays the last deactivation.</summary>
    private static async Task<Task> BeginSlowStopAsync(Node silo)
    {
        var busy = RequireCallAsync(silo, "busy", Seconds(5), host: silo);
        await silo.Sim.Delay(Seconds(2));
        var stop = silo.StopAsync();
        await silo.Sim.Delay(Seconds(1));
        return Task.WhenAll(busy, stop);
    }

    public static async Task RequireCallAsync(Node caller, string key, TimeSpan duration, Node? host = null)
    {
        var error = await TryCallAsync(caller, key, duration, host is null ? null : await AddressOfAsync(host));
        caller.Sim.Require(error is null, $"The call of grain {key} has failed: {error}");
    }

    public static Task<Exception?> TryCallAsync(Node caller, string key, TimeSpan duration, SiloAddress? host = null) =>
        caller.Deployment.TryCallAsync(
            services =>
            {
                RequestContext.Set(Duration, duration);
                if (host is not null)
                    RequestContext.Set(IPlacementDirector.PlacementHintKey, host);
                return services.GetRequiredService<IGrainFactory>().GetGrain<IOrdinary>(key).Read();
            },
            caller);

    private sealed class SlowServer : IHostedService
    {
        public static readonly TimeSpan StopTime = Seconds(15);

        public Task StartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public Task StopAsync(CancellationToken cancellationToken) => Task.Delay(StopTime, cancellationToken);
    }

    /// <summary>Measures the stages of a stop in which a silo deactivates its grains, and waits for forwarded calls.</summary>
    private sealed class DeactivationTimer(Simulation sim) : ILifecycleParticipant<ISiloLifecycle>
    {
        public TimeSpan Longest { get; private set; } = TimeSpan.FromDays(-1);

        public void Participate(ISiloLifecycle observer)
        {
            var began = TimeSpan.Zero;
            OnStop(ServiceLifecycleStage.GrainDeactivation, () => began = sim.Now);
            OnStop(ServiceLifecycleStage.GrainDeactivation - 3, () => Longest = sim.Now - began > Longest ? sim.Now - began : Longest);

            void OnStop(int stage, Action action) => observer.Subscribe("timer", stage, _ => Task.CompletedTask, _ =>
            {
                action();
                return Task.CompletedTask;
            });
        }
    }
}
