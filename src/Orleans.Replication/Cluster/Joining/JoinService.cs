using System.Net;
using Google.Protobuf.Collections;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Sites;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Cluster.Joining;

/// <summary>
/// Receives requests of silos that want to become members of a group. These silos are listed as waiting, and have no other rights until they are members. A caller needs the
/// <see cref="RaftReplicationOptions.JoinToken"/>.
/// </summary>
internal sealed partial class JoinService(
    IOptions<RaftReplicationOptions> options, IOptions<ClusterOptions> cluster, ProvenPeers proven, ILoggerFactory loggers)
    : RpcService<JoinRequest, JoinReply>
{
    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.JoinService);

    public override RpcCallers Callers { get; } = new() { Token = options.Value.JoinTokens() };
    public override string Cluster => options.Value.ClusterId ?? cluster.Value.ClusterId;
    public override int MaxRequestsPerSecond => 20;

    public override ValueTask<JoinReply?> AnswerAsync(RpcCall<JoinReply> call, JoinRequest request, CancellationToken cancellationToken)
    {
        if (request.Introduces)
        {
            proven.Add(call.Peer);
            return new(new JoinReply());
        }

        call.RequireVersion(call.Group.ClusterVersion, "The joining silo");
        var isStandby = request.StandbyAddresses.Count > 0;
        var endPoint = ReadAddress(call.Peer, isStandby ? request.StandbyAddresses : request.Addresses)
            ?? throw new ArgumentException(
                $"The request must have 1 to {SiloEndPoint.MaxAddresses} addresses, "
                + $"each with a TCP port and with /p2p/{call.Peer} at the end.");
        var id = call.Peer;
        var isNew = !call.Group.IsMember(id) && call.Group.GetStatus().Waiting.All(waiting => waiting.Peer.Id != id);
        if (!call.Group.RegisterJoinRequest(new RaftPeer(id, endPoint)))
            throw new RpcException(FailureKind.Busy, $"Too many silos already wait to join group '{call.GroupName}'.");
        if (isNew)
            LogWaits(call.Peer, endPoint, call.GroupName);

        // The request stays registered: the leader makes room if a learner is dead, and an operator may add the silo.
        var members = call.Group.GetStatus().Members;
        if (options.Value.AutoAdmit && members.Count >= options.Value.MaxMembers && members.All(member => member.Id != id))
        {
            throw new RpcException(
                FailureKind.Busy,
                $"Group '{call.GroupName}' has {members.Count} members, and {nameof(RaftOptions.MaxMembers)} is {options.Value.MaxMembers}. "
                + "Remove a silo, raise the option on all silos, or run this silo without a replica.");
        }

        return new(new JoinReply());
    }

    private static SiloEndPoint? ReadAddress(string peer, RepeatedField<string> addresses)
    {
        if (addresses.Count is 0 or > SiloEndPoint.MaxAddresses)
            return null;
        try
        {
            return SiloEndPoint.Parse(string.Join(',', addresses)) is { Addresses.Count: > 0 } endPoint && endPoint.Peer == peer ? endPoint : null;
        }
        catch (FormatException)
        {
            return null;
        }
    }

    [LoggerMessage(Level = LogLevel.Information, Message = "Peer {Peer} at {Address} asks to join group '{Group}', and waits. Add it with orleans-replication, unless AutoAdmit is enabled.")]
    private partial void LogWaits(string peer, EndPoint address, string group);
}

internal sealed partial class JoinReply : IRpcResponse<JoinReply>
{
    public static string Service => "join";
    public static int MaxBytes => 4 << 10;
}
