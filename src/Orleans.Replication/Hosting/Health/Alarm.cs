using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Orleans.Replication.Cluster.Administration;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Diagnostics;

namespace Orleans.Replication.Hosting.Health;

/// <summary>One entry of <see cref="Alarms"/>.</summary>
/// <param name="Name">Names the health check. Silos send it to each other, so it must not change.</param>
/// <param name="IsFailure">False if the alarm only degrades its health check.</param>
/// <param name="Manual">The place in <c>docs/</c> that explains it.</param>
internal sealed record Alarm(string Name, bool IsFailure, string Title, string Manual)
{
    public const string Starting = "This silo is starting, and has not opened its replicas.";

    /// <summary>Begins the text of a check that could not tell whether its condition holds.</summary>
    public const string NoResult = "The health check has no result";

    private const int MaxTextLength = 2000;

    /// <summary>Longer than the two seconds for which a check waits for other silos.</summary>
    private static readonly TimeSpan MaxCheckTime = TimeSpan.FromSeconds(2.5);

    /// <summary>The condition, for the table in the manual.</summary>
    public required string When { get; init; }

    public required string Remedy { get; init; }

    /// <summary>
    /// Creates the health check. Null if this entry needs none: another entry with the same name has it, or the alarm
    /// exists only on the dashboard or as a rule of Prometheus.
    /// </summary>
    public Func<IServiceProvider, IHealthCheck>? Check { get; init; }

    /// <summary>The tags of the health check. With <c>ready</c>, it is a condition of readiness.</summary>
    public IReadOnlyList<string> Tags { get; init; } = [Name];

    /// <summary>True if the check asks all silos, and has the same result on each. Overviews leave it out.</summary>
    public bool IsOfCluster { get; init; }

    /// <summary>Rules on metrics of its own. A check without them gets a series of <see cref="AlarmGauge"/>, and a rule on that.</summary>
    public IReadOnlyList<AlertRule> Rules { get; init; } = [];

    public bool HasGauge => Check is not null && Rules.Count == 0;

    /// <summary>A check that is a class.</summary>
    public static IHealthCheck By<T>(IServiceProvider services)
        where T : IHealthCheck => ActivatorUtilities.CreateInstance<T>(services);

    /// <summary>A check that is a class, and is healthy in a process without replicas.</summary>
    public static IHealthCheck WithReplicas<T>(IServiceProvider services)
        where T : IHealthCheck => services.GetService<ReplicationManager>() is null ? new TextCheck(() => null) : By<T>(services);

    /// <summary>A check that fails while the function describes a problem.</summary>
    public static Func<IServiceProvider, IHealthCheck> Of(Func<IServiceProvider, string?> problem) =>
        services => new TextCheck(() => problem(services));

    /// <summary>A check that fails while a service describes a problem. It is healthy in a process without the service.</summary>
    public static Func<IServiceProvider, IHealthCheck> Of<T>(Func<T, string?> problem) =>
        Of(services => services.GetService<T>() is { } service ? problem(service) : null);

    /// <summary>A check that fails while a replica on this silo has a problem.</summary>
    public static Func<IServiceProvider, IHealthCheck> OfGroups(Func<RaftGroupStatus, string?> problem) =>
        Of(services => Loops.Join(GroupsOf(services).Select(problem)));

    /// <summary>Returns the replicas of a process; none while it starts.</summary>
    public static IReadOnlyList<RaftGroupStatus> GroupsOf(IServiceProvider services)
    {
        try
        {
            return services.GetService<ReplicationManager>()?.GetStatus() ?? [];
        }
        catch (ReplicationUnavailableException)
        {
            return [];
        }
    }

    /// <summary>
    /// The registration needs the result of <see cref="CreateRunner"/> as a singleton, with the name as its key.
    /// </summary>
    public HealthCheckRegistration ToRegistration(HealthStatus failureStatus = HealthStatus.Unhealthy) => new(
        $"raft-replication-{Name}", services => services.GetRequiredKeyedService<CheckRunner>(Name),
        IsFailure ? failureStatus : HealthStatus.Degraded, Tags);

    public CheckRunner CreateRunner(IServiceProvider services) =>
        new(() => Check!(services), SiloTime.Of(services));

    /// <summary>
    /// Runs the check without the application's health service, which may be missing. Waits for a current result.
    /// </summary>
    /// <returns>Null if it is healthy.</returns>
    public async Task<CheckProblem?> FindAsync(IServiceProvider services, TimeProvider time, CancellationToken cancellationToken)
    {
        using var limit = new CancellationTokenSource(MaxCheckTime, time);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(limit.Token, cancellationToken);
        HealthCheckResult result;
        try
        {
            result = await Check!(services).CheckHealthAsync(new() { Registration = ToRegistration() }, either.Token)
                .WaitAsync(either.Token).ConfigureAwait(false);
        }
        catch (Exception error) when (!cancellationToken.IsCancellationRequested)
        {
            result = HealthCheckResult.Degraded(
                $"{NoResult}: {(limit.IsCancellationRequested ? "it got no answer in time." : error.Message)}");
        }

        var text = result.Description ?? "";
        return result.Status == HealthStatus.Healthy ? null : new()
        {
            Check = Name,
            Text = text.Length > MaxTextLength ? $"{text[..MaxTextLength]}…" : text,
            IsFailure = result.Status == HealthStatus.Unhealthy,
        };
    }

    private sealed class TextCheck(Func<string?> problem) : IHealthCheck
    {
        public Task<HealthCheckResult> CheckHealthAsync(HealthCheckContext context, CancellationToken cancellationToken = default)
        {
            try
            {
                return Task.FromResult(problem() is { } text ? new(context.Registration.FailureStatus, text) : HealthCheckResult.Healthy());
            }
            catch (ReplicationUnavailableException)
            {
                return Task.FromResult(HealthCheckResult.Healthy(Starting));
            }
        }
    }
}

/// <summary>A rule of <c>docs/alerts.yml</c>. Its description is the remedy of its alarm.</summary>
/// <param name="For">How long the expression must hold; null to fire at once.</param>
internal sealed record AlertRule(string Name, string Severity, string? For, string Expression, string Summary);

/// <summary>An alarm as <c>status</c> and the dashboard show it.</summary>
/// <param name="Silos">The peer ids of the silos that it concerns.</param>
internal sealed record RaisedAlarm(
    string Name, bool IsFailure, string Title, string Text, IReadOnlyList<string> Silos, string Advice, string Manual)
{
    /// <param name="name">A silo of a later release may report a name that this one does not know.</param>
    public static RaisedAlarm Of(string name, bool isFailure, string text, params IEnumerable<string> silos)
    {
        if (text.StartsWith(Alarm.NoResult, StringComparison.Ordinal))
        {
            return new(
                name, isFailure, $"The health check '{name}' has no result", text, [.. silos],
                "Resolve the other alarms first, then look again.", "docs/repair/alarms.md");
        }

        var alarm = Alarms.All.Where(one => one.Name == name).MaxBy(one => one.IsFailure == isFailure);
        return new(
            name, isFailure, alarm?.Title ?? $"The health check '{name}' reports a problem", text, [.. silos],
            alarm?.Remedy ?? "Search the manual for a few words of the message.", $"docs/{alarm?.Manual ?? "repair/alarms.md"}");
    }
}
