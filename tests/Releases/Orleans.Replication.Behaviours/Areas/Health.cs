using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Options;

namespace Behaviours.Areas;

/// <summary>The health checks, as probes and alerts use them.</summary>
public static class Health
{
    [Behaviour]
    public static async Task Checks(Facts facts, Cluster cluster)
    {
        foreach (var check in cluster.Get<IOptions<HealthCheckServiceOptions>>().Value.Registrations.OrderBy(
            check => check.Name))
            facts.Note($"the tags of {check.Name}", check.Tags.Order());
        facts.Note("live", await BecomesAsync(cluster, "live", HealthStatus.Healthy));
        facts.Note("ready", await BecomesAsync(cluster, "ready", HealthStatus.Healthy));
    }

    [Behaviour]
    public static async Task WithoutMajority(Facts facts)
    {
        await using var cluster = await Cluster.StartAsync(silos: 3, settings: ["ReadTimeout=15s", "ProposalTimeout=15s"]);
        var state = cluster.Group.State<Stock>(facts);
        await state.WriteAsync(new Stock(1));
        await cluster.StopAsync(keep: 1);
        facts.Note("the last silo is not ready", await BecomesAsync(cluster, "ready", HealthStatus.Unhealthy));
        facts.Note("it is live", await BecomesAsync(cluster, "live", HealthStatus.Healthy));
        facts.Note("a stale read", await state.ReadAsync(ReadConsistency.Stale));
        var (read, write) = (state.ReadAsync().AsTask(), state.WriteAsync(new Stock(2)).AsTask());
        await facts.Try("a linearizable read", () => read);
        await facts.Try("a write", () => write);
    }

    /// <summary>One endpoint has all checks, and Kubernetes waits a second for it. Another silo answers no call.</summary>
    [Behaviour]
    public static async Task HealthWaitsForOtherSilo(Facts facts)
    {
        var silence = Task.CompletedTask;
        await using var cluster =
            await Cluster.StartAsync(silos: 3, configure: silo => silo.AddIncomingGrainCallFilter(async call =>
        {
            if (call.TargetContext.ActivationServices.GetRequiredService<ILocalSiloDetails>().Name == "silo-2")
                await silence;
            await call.Invoke();
        }));
        await Wait.For(
            "each silo knows the others", () => cluster.Silos.All(silo => silo.GetRequiredService<ISiloStatusOracle>()
            .GetApproximateSiloStatuses(onlyActive: true).Count == 3));

        var end = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        silence = end.Task;
        var answers = await Task.WhenAll(cluster.Silos.Take(2).Select(AnswersInTimeAsync));
        end.SetResult();
        facts.Note("the other silos answer within a second", answers.All(answer => answer));

        // A busy machine makes some probes slow. Waiting for the silent silo makes all of them slow.
        static async Task<bool> AnswersInTimeAsync(IServiceProvider silo)
        {
            for (var probe = 0; probe < 10; probe++)
            {
                if ((await silo.GetRequiredService<HealthCheckService>().CheckHealthAsync())
                    .TotalDuration < TimeSpan.FromSeconds(1))
                    return true;
            }

            return false;
        }
    }

    private static Task<bool> BecomesAsync(Cluster cluster, string tag, HealthStatus status) => Wait.Whether(async () =>
        await cluster.Get<HealthCheckService>().CheckHealthAsync(
            check => check.Tags.Contains(tag)) is { Entries.Count: > 0 } report
        && report.Status == status);
}
