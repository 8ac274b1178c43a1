using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Orleans.Replication.Hosting.Health;
using Orleans.Replication.Model;

namespace Orleans.Hosting;

public static partial class RaftReplicationExtensions
{
    /// <summary>
    /// Adds health checks. They also work in silos and clients without replicas. Of several calls, the last one counts.
    /// Each is named <c>raft-replication-NAME</c>. Those with the tag <c>live</c> fail only when a restart or a repair can help.
    /// Those with the tag <c>ready</c> fail while the silo should get no calls, or a rollout must wait. The tag
    /// <c>established</c> means "has been ready, and is live". Use it on a platform such as ECS, which replaces a silo that fails
    /// its only probe. The others are for alerts, and have their name as the tag.
    /// <c>docs/reference/metrics.md</c> lists all of them.
    /// A probe is answered within half a second. If other silos are slower, a check that asks them reports its previous result.
    /// </summary>
    /// <remarks>
    /// A starting silo waits for a majority, and ASP.NET Core starts the web server after the silo. Call <see cref="StartWebServerFirst"/> too, so that the health
    /// endpoints answer while the silo waits.
    /// </remarks>
    /// <param name="builder">The health checks of the host that runs the silo or client.</param>
    /// <param name="failureStatus">The status that a failed check reports. Default: unhealthy. Warnings always report degraded.</param>
    public static IHealthChecksBuilder AddRaftReplicationHealthChecks(this IHealthChecksBuilder builder, HealthStatus failureStatus = HealthStatus.Unhealthy)
    {
        ArgumentNullException.ThrowIfNull(builder);
        foreach (var alarm in Alarms.Checked)
        {
            builder.Services.TryAddKeyedSingleton(alarm.Name, (services, _) => alarm.CreateRunner(services));
            Replace(builder, alarm.ToRegistration(failureStatus));
        }

        // It only combines other checks, so it is not an alarm of its own.
        const string Established = EstablishedCheck.Name;
        builder.Services.TryAddKeyedSingleton(Established, (services, _) => CreateEstablishedRunner(services));
        Replace(builder, new(
            $"raft-replication-{Established}", services => services.GetRequiredKeyedService<CheckRunner>(Established), failureStatus,
            [Established]));
        return builder;
    }

    /// <summary>The health service refuses two checks with one name.</summary>
    private static void Replace(IHealthChecksBuilder builder, HealthCheckRegistration check) =>
        builder.Services.Configure<HealthCheckServiceOptions>(options =>
        {
            if (options.Registrations.FirstOrDefault(other => other.Name == check.Name) is { } earlier)
                options.Registrations.Remove(earlier);
            options.Registrations.Add(check);
        });

    private static CheckRunner CreateEstablishedRunner(IServiceProvider services)
    {
        var check = new EstablishedCheck(RunnersOf("ready"), RunnersOf("live"));
        return new(() => check, SiloTime.Of(services));

        CheckRunner[] RunnersOf(string tag) =>
        [
            .. from alarm in Alarms.Checked
               where alarm.Tags.Contains(tag)
               select services.GetRequiredKeyedService<CheckRunner>(alarm.Name),
        ];
    }
}
