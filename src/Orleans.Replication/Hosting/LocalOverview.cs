using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Options;
using Orleans.Hosting;
using Orleans.Replication.Cluster.Administration;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.Raft;
using Orleans.Runtime;

namespace Orleans.Replication.Hosting;

/// <inheritdoc cref="ISiloOverview"/>
/// <remarks>Runs the health checks of this package itself: the application may not have added them, and their service logs each result.</remarks>
internal sealed class LocalOverview(IReplicationHost host, IServiceProvider services, TimeProvider time) : ISiloOverview
{
    private const string CheckPrefix = "raft-replication-";
    private const int MaxTextLength = 2000;

    private static readonly TimeSpan MaxCheckTime = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan MaxWriteAge = TimeSpan.FromMinutes(5);
    private static readonly Lazy<List<HealthCheckRegistration>> Checks = new(ListChecks);

    public async Task<SiloOverview> DescribeAsync(CancellationToken cancellationToken)
    {
        var groups = host.Groups;
        var overview = new SiloOverview
        {
            Name = services.GetService<ILocalSiloDetails>()?.Name ?? "",
            Replicas = { groups.Select(Describe) },
            RelayedPeers = { (services.GetService<ISiloTransport>() as Libp2pTransport)?.RelayedPeers ?? [] },
        };
        if (groups.Select(group => group.Started).FirstOrDefault(replica => replica is not null) is { } started)
            overview.FreeDiskBytes = started.Disk.FreeBytes;
        var problems = await Task.WhenAll(Checks.Value.Select(check => RunAsync(check, cancellationToken))).ConfigureAwait(false);
        overview.Problems.AddRange(problems.OfType<CheckProblem>());
        return overview;
    }

    /// <summary>The checks of shards and streams are left out. They ask all silos, and the dashboard does that once for the cluster.</summary>
    private static List<HealthCheckRegistration> ListChecks()
    {
        using var provider = new ServiceCollection().AddHealthChecks().AddRaftReplicationHealthChecks().Services.BuildServiceProvider();
        return [.. provider.GetRequiredService<IOptions<HealthCheckServiceOptions>>().Value.Registrations
            .Where(check => !check.Tags.Overlaps(["shards", "streams"]))];
    }

    private static ReplicaOverview Describe(RaftGroup group)
    {
        var status = group.GetStatus();
        return new()
        {
            Group = status.Name,
            Set = group.Replica?.Options.Set ?? "",
            Role = status.Role.ToString().ToLowerInvariant(),
            Term = status.Term,
            CommitIndex = status.CommitIndex,
            AppliedIndex = status.AppliedIndex,
            StageSeconds = { status.Role == RaftRole.Leader && group.Started is { } replica ? replica.Metrics.Stages.Read(MaxWriteAge) : [] },
        };
    }

    private async Task<CheckProblem?> RunAsync(HealthCheckRegistration check, CancellationToken cancellationToken)
    {
        using var limit = new CancellationTokenSource(MaxCheckTime, time);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(limit.Token, cancellationToken);
        HealthCheckResult result;
        try
        {
            result = await check.Factory(services).CheckHealthAsync(new() { Registration = check }, either.Token)
                .WaitAsync(either.Token).ConfigureAwait(false);
        }
        catch (Exception error) when (!cancellationToken.IsCancellationRequested)
        {
            result = HealthCheckResult.Degraded($"The health check has no result: {error.Message}");
        }

        var text = result.Description ?? "";
        return result.Status == HealthStatus.Healthy ? null : new()
        {
            Check = check.Name[CheckPrefix.Length..],
            Text = text.Length > MaxTextLength ? $"{text[..MaxTextLength]}…" : text,
            IsFailure = result.Status == HealthStatus.Unhealthy,
        };
    }
}
