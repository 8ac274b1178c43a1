using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace Orleans.Replication.Hosting.Health;

/// <summary>
/// Runs one health check apart from its probes, so that a silent peer cannot make a probe miss its time limit. Every
/// registered check has a runner. Only a probe starts a run, and only one run is in progress at a time. Thread-safe.
/// </summary>
/// <remarks>
/// A check of the process itself ends at once, so its result is always current. If a check that asks other silos is slow,
/// the probe gets the result of the run before, and the next probe gets the result of this one.
/// </remarks>
internal sealed class CheckRunner(Func<IHealthCheck> create, TimeProvider time) : IHealthCheck
{
    public const string Pending = $"{Alarm.NoResult} yet: it waits for other silos.";

    /// <summary>A run that takes longer is slow. A probe of Kubernetes waits for one second by default.</summary>
    private static readonly TimeSpan MaxWait = TimeSpan.FromMilliseconds(500);

    private static readonly TimeSpan MaxRunTime = TimeSpan.FromSeconds(10);

    /// <summary>How long a result counts as recent.</summary>
    private static readonly TimeSpan MaxAge = TimeSpan.FromMinutes(1);

    private readonly Lock _lock = new();
    private (Task<Outcome> Task, long StartedAt)? _run;

    /// <summary>The outcome of the run before <see cref="_run"/>.</summary>
    private Outcome? _previous;

    /// <summary>Starts a run, unless one is in progress. Returns the newest result at once; null before the first.</summary>
    public HealthCheckResult? Peek()
    {
        var (run, _, previous) = Start();
        return (run.IsCompleted ? run.Result : previous)?.Result;
    }

    public async Task<HealthCheckResult> CheckHealthAsync(
        HealthCheckContext context, CancellationToken cancellationToken = default)
    {
        var (run, startedAt, previous) = Start();
        var isRecent = previous is not null && time.GetElapsedTime(previous.EndedAt) < MaxAge;

        // While the peers are known to be slow, a probe does not wait at all.
        if (!run.IsCompleted && !(isRecent && previous!.WasSlow)
            && MaxWait - time.GetElapsedTime(startedAt) is { Ticks: > 0 } wait)
        {
            await ((Task)run).WaitAsync(wait, time, cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            cancellationToken.ThrowIfCancellationRequested();
        }

        // An old healthy result from peers that were fast proves nothing, now that they are not.
        var result = run.IsCompleted ? (await run.ConfigureAwait(false)).Result
            : previous is not null && (isRecent || previous.WasSlow || previous.Result.Status != HealthStatus.Healthy)
                ? previous.Result
            : HealthCheckResult.Degraded(Pending);
        return result.Status == HealthStatus.Unhealthy
            ? new(context.Registration.FailureStatus, result.Description, result.Exception, result.Data)
            : result;
    }

    /// <remarks>
    /// A check that does not wait ends within the lock. So no other probe finds it in progress, and takes it for slow.
    /// </remarks>
    private (Task<Outcome> Run, long StartedAt, Outcome? Previous) Start()
    {
        lock (_lock)
        {
            if (_run is not { Task.IsCompleted: false })
            {
                var now = time.GetTimestamp();
                (_previous, _run) = (_run?.Task.Result, (RunAsync(now), now));
            }

            return (_run.Value.Task, _run.Value.StartedAt, _previous);
        }
    }

    /// <summary>Never throws, and ends within <see cref="MaxRunTime"/>.</summary>
    private async Task<Outcome> RunAsync(long startedAt)
    {
        using var limit = new CancellationTokenSource(MaxRunTime, time);
        HealthCheckResult result;
        try
        {
            var check = create();
            var context = new HealthCheckContext { Registration = new("run", check, HealthStatus.Unhealthy, tags: null) };
            result = await check.CheckHealthAsync(context, limit.Token).WaitAsync(limit.Token).ConfigureAwait(false);
        }
        catch (Exception) when (limit.IsCancellationRequested)
        {
            result = HealthCheckResult.Degraded($"{Alarm.NoResult}: it got no answer in time.");
        }
#pragma warning disable CA1031 // The result carries the exception, as it does in ASP.NET Core's health service.
        catch (Exception error)
#pragma warning restore CA1031
        {
            result = HealthCheckResult.Unhealthy(error.Message, error);
        }

        return new(result, time.GetTimestamp(), time.GetElapsedTime(startedAt) > MaxWait);
    }

    private sealed record Outcome(HealthCheckResult Result, long EndedAt, bool WasSlow);
}
