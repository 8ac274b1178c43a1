using System.Diagnostics.Metrics;

namespace Orleans.Replication.Network.Rpc;

/// <summary>
/// The metrics that the first release had for each service, with their tags of that time. Dashboards still use them.
/// <c>orleans.replication.rpc.*</c> has the same events for all services.
/// </summary>
internal sealed class FormerMetrics
{
    private const string AccessService = "access";
    private const string AdminService = "admin";
    private const string JoinService = "join";

    private readonly ConnectionPolicy _connections;
    private readonly Counter<long> _accessRequests;
    private readonly Counter<long> _accessRefused;
    private readonly Counter<long> _adminRefused;
    private readonly Counter<long> _joinRefused;

    public FormerMetrics(Meter meter, ConnectionPolicy connections)
    {
        _connections = connections;
        _accessRequests = meter.CreateCounter<long>(
            "orleans.replication.access.requests", "{request}", "Admitted requests of clients and silos without a replica, by 'kind'.");
        _accessRefused = meter.CreateCounter<long>(
            "orleans.replication.access.refused", "{request}", "Refused requests of clients and silos without a replica, by 'reason'.");
        _adminRefused = meter.CreateCounter<long>(
            "orleans.replication.admin.refused", "{call}", "Administration requests whose caller was not allowed.");
        _joinRefused = meter.CreateCounter<long>(
            "orleans.replication.join.refused", "{request}", "Refused requests to join, by 'reason'.");
        meter.CreateObservableUpDownCounter(
            "orleans.replication.access.guests",
            () => connections.UsingAccess,
            "{connection}",
            "Connections of peers that are not members and have used the AccessToken.");
    }

    /// <summary>Counts an admitted request.</summary>
    public void Count(string service, string kind, string peer)
    {
        if (service != AccessService)
            return;
        _accessRequests.Add(1, new KeyValuePair<string, object?>("kind", kind));
        _connections.NoteAccess(peer);
    }

    /// <summary>Counts a request that was refused before the service received it.</summary>
    public void CountRefusal(string service, FailureKind kind)
    {
        var reason = kind == FailureKind.NotAllowed ? "WrongToken" : kind.ToString();
        if (service == AccessService)
            _accessRefused.Add(1, Reason(reason));
        else if (service == AdminService && kind == FailureKind.NotAllowed)
            _adminRefused.Add(1);
        else if (service == JoinService && kind != FailureKind.Malformed)
            _joinRefused.Add(1, Reason(kind == FailureKind.Unavailable ? "NotReady" : reason));
    }

    /// <summary>Counts a request that failed in the service. For a request to join, this is a refusal too.</summary>
    public void CountFailure(string service, FailureKind kind)
    {
        if (service != JoinService)
            return;
        _joinRefused.Add(1, Reason(kind switch
        {
            FailureKind.Invalid => "WrongAddress",
            FailureKind.Busy => "Full",
            FailureKind.NoGroup => "NoGroup",
            _ => "NotReady",
        }));
    }

    private static KeyValuePair<string, object?> Reason(string reason) => new("reason", reason);
}
