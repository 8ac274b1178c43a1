using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Providers.Clustering.Membership;
using Orleans.Replication.Raft;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Clustering.Gateways;

/// <summary>
/// Returns the gateways of the cluster, and the members of its group, from the replica of this silo. This does not need a quorum, so the list may be old. With
/// <see cref="RaftClusteringOptions.ServeGateways"/>, every peer can use this service; without it, peers with the <see cref="RaftReplicationOptions.AccessToken"/>
/// or the <see cref="RaftReplicationOptions.GatewayToken"/>.
/// </summary>
/// <param name="services">For Orleans' services, which must not be created before the replicas start.</param>
internal sealed class GatewayService(
    IOptions<RaftClusteringOptions> options, IOptions<RaftReplicationOptions> access, IOptions<ClusterOptions> cluster,
    IReplicationHost replication, IServiceProvider services)
    : RpcService<GatewayRequest, GatewayReply>
{
    public override RpcCallers Callers { get; } = new()
    {
        Everyone = options.Value.ServeGateways,
        Token = access.Value.AccessTokens(),
        OtherToken = access.Value.GatewayTokens(),
    };

    public override string Cluster => cluster.Value.ClusterId;
    public override int MaxStreams => 256;

    private GatewayListSource.Addresses Sources => field ??= new(services);

    public override ValueTask<GatewayReply?> AnswerAsync(
        RpcCall<GatewayReply> call, GatewayRequest request, CancellationToken cancellationToken) => new(Read());

    /// <exception cref="ReplicationUnavailableException">The replica is not ready.</exception>
    public GatewayReply Read()
    {
        try
        {
            var group = replication.GetGroup(options.Value.Group);
            if (group.GetStatus().Fault is null)
                return Read(group);
        }
        catch (Exception error) when (error is InvalidOperationException or GroupUnavailableException or ReplicationException)
        {
            // The same answer as for a fault: unknown clients get no details.
        }

        throw new ReplicationUnavailableException("The silo's replica is not ready.");
    }

    private GatewayReply Read(RaftGroup group)
    {
        var keys = new MembershipKeys(cluster.Value.ClusterId);
        using var snapshot = group.OpenSnapshot(MembershipStateTable.TableName);
        var reply = new GatewayReply
        {
            Incarnation = group.GetStatus().Incarnation ?? string.Empty,
            TableVersion = MembershipStateTable.ReadVersion(keys, snapshot),
            RequiresToken = services.GetRequiredService<GatewayAdmission>().RequiresToken,
        };
        var self = services.GetRequiredService<ILocalSiloDetails>().SiloAddress;
        foreach (var (entry, _) in MembershipStateTable.ReadRows(keys, snapshot))
        {
            if (entry is not { Status: SiloStatus.Active, ProxyPort: not 0 })
                continue;
            var gateway = SiloAddress.New(entry.SiloAddress.Endpoint.Address, entry.ProxyPort, entry.SiloAddress.Generation);
            reply.Gateways.Add(gateway.ToParsableString());
            if (entry.SiloAddress.Equals(self))
                reply.Source = Sources.At(gateway).ToString();
        }

        foreach (var member in group.GetStatus().Members)
            reply.Members.AddRange(replication.GetAddresses(member.Id));
        return reply;
    }
}

internal sealed partial class GatewayReply : IRpcResponse<GatewayReply>
{
    public static string Service => "gateways";

    /// <summary>Enough for several thousand silos.</summary>
    public static int MaxBytes => 256 << 10;
}
