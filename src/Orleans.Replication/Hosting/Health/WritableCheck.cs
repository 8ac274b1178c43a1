using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Raft.Diagnostics;

namespace Orleans.Replication.Hosting.Health;

/// <summary>
/// Liveness: fails if the disk keeps a group out of service on this silo, while a majority of its voters works elsewhere.
/// Only then does a stop help the grains. If all disks are full, the silos stay live. Asks other silos only in an outage.
/// </summary>
internal sealed class WritableCheck(
    IOptions<RaftReplicationOptions> options, IReplicationHost? host = null, ISiloTransport? transport = null,
    [SiloClock] TimeProvider? time = null) : IHealthCheck
{
    private readonly RequestTimeouts<string> _timeouts = new(TimeSpan.FromSeconds(2), time ?? TimeProvider.System);

    public async Task<HealthCheckResult> CheckHealthAsync(
        HealthCheckContext context, CancellationToken cancellationToken = default)
    {
        if (host is null || transport is null || FindFailed(host) is not [_, ..] failed)
            return HealthCheckResult.Healthy();
        var others = failed.SelectMany(replica => replica.Voters).Distinct()
            .Where(voter => voter != host.PeerId && transport.IsConnected(voter));
        var answers = await Task.WhenAll(others.Select(voter =>
            transport.AskSiloAsync(voter, new() { Status = new() }, _timeouts, cancellationToken))).ConfigureAwait(false);
        var working = answers.Select(answer => answer.Status).OfType<StatusReply>()
            .SelectMany(status => status.Groups.Where(Works), (status, replica) => (replica.Name, status.PeerId)).ToHashSet();
        var problem = Loops.Join(
            from replica in failed
            where replica.Voters.Count(voter => working.Contains((replica.Group, voter))) > replica.Voters.Length / 2
            select $"The grains of this silo cannot use group '{replica.Group}': {replica.Fault}");
        return problem is null ? HealthCheckResult.Healthy() : new(context.Registration.FailureStatus, problem);
    }

    private static bool Works(GroupStatus replica) =>
        replica is { Role: "follower" or "leader", Leader.Length: > 0, Fault: "", Quarantine: "", WaitsFor: "" };

    /// <summary>Leaves out shards: grains use them through other silos.</summary>
    private List<(string Group, string? Fault, string[] Voters)> FindFailed(IReplicationHost silo)
    {
        try
        {
            return
            [
                .. from replica in silo.Groups
                   let outage = replica.DiskOutage
                   where !replica.IsInSet && outage?.Length >= options.Value.DiskStallTimeout
                   select (replica.Name, replica.GetStatus().Fault, outage.Value.Voters.Select(voter => voter.Id).ToArray()),
            ];
        }
        catch (ReplicationUnavailableException)
        {
            // The silo has not opened its replicas yet.
            return [];
        }
    }
}
