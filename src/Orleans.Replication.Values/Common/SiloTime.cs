using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;

namespace Orleans.Replication.Model;

/// <summary>
/// The clock of our services, on silos and clients. Its date is that of the application's <see cref="TimeProvider"/>.
/// Its timers and elapsed time come from a keyed one, like those of Orleans' own background work. So a test can stop the
/// clock of its grains, and the silo goes on. Orleans makes both the same clock unless a test separates them.
/// </summary>
internal sealed class SiloTime(TimeProvider date, TimeProvider timers) : TimeProvider
{
    public const string Key = "Orleans.Replication.SiloTime";

    private const string TimersKey = "Orleans.Replication";

    public override long TimestampFrequency => timers.TimestampFrequency;

    public override TimeZoneInfo LocalTimeZone => date.LocalTimeZone;

    public static void AddTo(IServiceCollection services)
    {
        services.TryAddSingleton(System);
        services.TryAddKeyedSingleton(Key, static (all, _) =>
        {
            // Leases and deadlines recognize the system's clock, so it must not be wrapped without need.
            var own = all.GetRequiredService<TimeProvider>();
            return all.GetKeyedService<TimeProvider>(TimersKey) is { } other && other != own ? new SiloTime(own, other) : own;
        });
    }

    /// <summary>Returns this clock. The services of a state in memory have none, and get the system's.</summary>
    public static TimeProvider Of(IServiceProvider services) =>
        (services as IKeyedServiceProvider)?.GetKeyedService<TimeProvider>(Key)
        ?? services.GetService<TimeProvider>() ?? System;

    public override DateTimeOffset GetUtcNow() => date.GetUtcNow();

    public override long GetTimestamp() => timers.GetTimestamp();

    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period) =>
        timers.CreateTimer(callback, state, dueTime, period);
}

/// <summary>Gives the constructor of a service the <see cref="SiloTime"/>.</summary>
[AttributeUsage(AttributeTargets.Parameter)]
internal sealed class SiloClockAttribute() : FromKeyedServicesAttribute(SiloTime.Key);
