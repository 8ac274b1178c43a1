using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Network.Rpc;

/// <summary>
/// Offers the services of this silo beside Raft's own protocols: administration, discovery, joining, access and gateways. It decides which peers may connect (<see cref="Connections"/>), checks
/// the <see cref="Hello"/> of each request, and counts and logs the requests. <see cref="RpcEndpoint{TRequest, TResponse}"/> serves the requests.
/// </summary>
internal sealed partial class RpcHost : IDisposable
{
    private readonly IReplicationHost _replication;
    private readonly Func<string, bool> _isMember;
    private readonly ILogger _logger;
    private readonly Meter _meter = new("Orleans.Replication");
    private readonly Counter<long> _requests;
    private readonly Counter<long> _refused;
    private readonly Counter<long> _previous;
    private readonly ConcurrentDictionary<string, long> _previousLoggedAt = new();
    private readonly string _self;

    /// <summary>Makes a host, and offers all services on the transport, which starts afterwards.</summary>
    /// <param name="services">The services.</param>
    /// <param name="replication">The groups of this silo.</param>
    /// <param name="isMember">Returns whether a peer may connect as a member.</param>
    /// <param name="transport">The transport.</param>
    /// <param name="time">The clock.</param>
    /// <param name="logger">The log.</param>
    public RpcHost(
        IReadOnlyCollection<RpcService> services,
        IReplicationHost replication,
        Func<string, bool> isMember,
        ISiloTransport transport,
        TimeProvider time,
        ILogger logger)
    {
        (_replication, _isMember, _self, Time, _logger) = (replication, isMember, transport.PeerId, time, logger);
        Connections = new ConnectionPolicy(
            transport, isMember, services.SelectMany(service => service.Callers.Administrators).ToHashSet(), services.Any(service => service.Callers.IsOpen), time);
        _requests = _meter.CreateCounter<long>("orleans.replication.rpc.requests", "{request}", "Requests whose caller was admitted, by 'service' and 'kind'.");
        _refused = CountRefusals(_meter);
        _previous = CountPreviousSecrets(_meter);
        _meter.CreateObservableUpDownCounter(
            "orleans.replication.rpc.connections", () => Connections.Authenticated, "{connection}", "Connections of authenticated clients, tools, and silos that are not members.");
        foreach (var service in services)
            service.Register(this, transport);
    }

    /// <summary>Decides which peers may connect.</summary>
    public ConnectionPolicy Connections { get; }

    /// <summary>The clock.</summary>
    public TimeProvider Time { get; }

    public void Dispose() => _meter.Dispose();

    public static Counter<long> CountRefusals(Meter meter) => meter.CreateCounter<long>(
        "orleans.replication.rpc.refused", "{request}", "Requests that were refused, by 'service' and 'reason'.");

    public static Counter<long> CountPreviousSecrets(Meter meter) => meter.CreateCounter<long>(
        "orleans.replication.rpc.previous_secret", "{request}", "Requests with the previous value of a secret, by 'option'.");

    /// <summary>True for the callers that <see cref="RpcCallers.Members"/> means.</summary>
    public static bool IsMember(IReplicationHost replication, string peer, string group) => replication.Groups.Any(candidate =>
        (group.Length == 0 || candidate.Name == group || candidate.Name == ReplicationGroups.Default) && candidate.IsMember(peer));

    /// <summary>True if a peer may open a stream of a service. To other peers, this silo answers that it does not support the protocol.</summary>
    public bool MayOpen(RpcCallers callers, string peer) => callers.IsOpen || callers.Administrators.Contains(peer) || (callers.Members && _isMember(peer));

    /// <summary>Checks the hello of a request: whether the caller may use the service, and the names of the cluster and the group. Called before the rest of the request is read.</summary>
    /// <returns>The group in the hello; null if it contains none, or if every caller may use the service.</returns>
    /// <exception cref="RpcException">The request is refused. The message is logged. It contains no text from unauthenticated callers.</exception>
    /// <exception cref="ReplicationUnavailableException">Replication has not started on this silo.</exception>
    public RaftGroup? Admit(RpcService service, string peer, Hello hello)
    {
        if (hello.Version != Hello.CurrentVersion)
        {
            throw new RpcException(
                FailureKind.WrongVersion, $"The silo supports version {Hello.CurrentVersion} of its services, not {hello.Version}. Use the same version of Orleans.Replication at both ends.");
        }

        if (service.Cluster is { } cluster && hello.Cluster != cluster)
            throw new RpcException(FailureKind.OtherCluster, "The silo belongs to another cluster. Give the caller the silos' ClusterId.");
        if (!service.Callers.Everyone && !Connections.TryKeep(peer))
            throw new RpcException(FailureKind.Busy, $"The silo serves {ConnectionPolicy.MaxAuthenticated} callers already. Ask another silo.");
        return service.Callers.Everyone || hello.Group.Length == 0 ? null : FindGroup(hello);
    }

    /// <summary>Checks that the caller may still use a service: it may have been removed from the group.</summary>
    /// <exception cref="RpcException">The caller has no right to use the service.</exception>
    /// <exception cref="ReplicationUnavailableException">Replication has not started on this silo.</exception>
    public void RequireRight(RpcCallers callers, string peer, Hello hello)
    {
        if (callers.Token?.IsProof(hello.Token, peer, _self) == true || callers.Everyone || callers.Administrators.Contains(peer)
            || (callers.Members && IsMember(_replication, peer, hello.Group)))
            return;
        if (callers.OtherToken?.IsProof(hello.Token, peer, _self) == true)
            return;
        if (callers.Members && hello.Token.Length == 0
            && _replication.Groups.Any(group => group is { Name: ReplicationGroups.Default, Replica: null }))
        {
            throw new ReplicationUnavailableException(
                "The silo cannot check its callers, because its group 'default' is out of service. Its 'status' has the reason.");
        }

        var option = callers.Token?.Option + (callers.OtherToken is { IsSet: true } other ? $" or {other.Option}" : "");
        throw new RpcException(
            FailureKind.NotAllowed,
            callers.Members && hello.Token.Length == 0
                ? $"Peer {peer} is not a member of {(hello.Group.Length == 0 ? "a group of this silo" : "this group")}, nor in its Administrators, and sent no {option}. "
                    + "Use the identity of a current member or an administrator, or the token."
                : $"The caller's {option} differs from the one of this silo. Write the same one on both.")
        {
            IsRoutine = callers.Members && hello.Token.Length == 0 && MayBeNewMember(peer),
        };
    }

    /// <summary>Counts a request with the previous value of a secret, and logs one each minute. Operators wait for their end.</summary>
    public void NotePreviousSecret(RpcCallers callers, string peer, Hello hello)
    {
        var token = callers.OtherToken?.IsProof(hello.Token, peer, _self) == true ? callers.OtherToken : callers.Token;
        if (token is null || !token.IsProofOfPrevious(hello.Token, peer, _self))
            return;
        _previous.Add(1, new KeyValuePair<string, object?>("option", token.Option));
        if (_previousLoggedAt.TryGetValue(token.Option, out var at) && Time.GetElapsedTime(at) < TimeSpan.FromMinutes(1))
            return;
        _previousLoggedAt[token.Option] = Time.GetTimestamp();
        LogPreviousSecret(peer, token.Option);
    }

    /// <summary>Counts an admitted request.</summary>
    public void Count(string service, string kind) => _requests.Add(1, new("service", service), new("kind", kind));

    /// <summary>Counts a refused request.</summary>
    public void CountRefusal(string service, FailureKind reason) =>
        _refused.Add(1, new("service", service), new("reason", reason.ToString()));

    [LoggerMessage(Message = "A request of peer {Peer} to service '{Service}' was refused: {Reason} "
        + "Further refusals for the same reason are only counted.")]
    public partial void LogRefused(LogLevel level, string peer, string service, string reason);

    [LoggerMessage(Level = LogLevel.Warning, Message = "A request of peer {Peer} to service '{Service}' failed.")]
    public partial void LogFailed(Exception exception, string peer, string service);

    [LoggerMessage(Level = LogLevel.Debug, Message = "Peer {Peer} left service '{Service}' before its request was answered")]
    public partial void LogGone(Exception exception, string peer, string service);

    [LoggerMessage(Level = LogLevel.Information, Message = "Peer {Peer} still uses the previous {Option}.")]
    private partial void LogPreviousSecret(string peer, string option);

    /// <summary>True if the peer's addition is not committed here yet, or if this silo still joins and so knows no members.</summary>
    private bool MayBeNewMember(string peer) => _replication.Groups.Any(group =>
        group.Replica?.Peers.Contains(peer) == true || (group.Name == ReplicationGroups.Default && !group.IsMember(_self)));

    private RaftGroup FindGroup(Hello hello)
    {
        RaftGroup group;
        try
        {
            group = _replication.GetGroup(hello.Group);
        }
        catch (ReplicationConfigurationException error)
        {
            throw new RpcException(FailureKind.NoGroup, error.Message);
        }

        if (hello.Incarnation.Length == 0 || group.GetStatus().Incarnation is not { } incarnation || incarnation == hello.Incarnation)
            return group;
        throw new RpcException(
            FailureKind.OtherCluster,
            $"Group '{hello.Group}' of this silo was restored or recovered since the caller first used it. Restart the caller if it belongs to this cluster.");
    }
}
