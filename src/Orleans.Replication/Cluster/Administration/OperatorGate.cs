using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.Rpc;

namespace Orleans.Replication.Cluster.Administration;

/// <summary>Stands before the <see cref="AdminService"/>. It names the caller, checks its role, and writes the audit log.</summary>
internal sealed partial class OperatorGate(
    AdminService service, IReplicationHost host, IOptions<RaftReplicationOptions> options, ILoggerFactory loggers)
    : RpcService<AdminRequest, AdminResponse>
{
    private const int MaxCharacters = 400;

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.Audit);

    /// <summary>The highest roles come first, because a caller can have both a token and a known peer id.</summary>
    private readonly Operator[] _operators = [.. OperatorsIn(options.Value).OrderByDescending(one => one.Role)];

    public override RpcCallers Callers => field ??= service.Callers with
    {
        Administrators = _operators.Select(one => one.Peer).OfType<string>().ToHashSet(),
        OtherToken = options.Value.OperatorTokens(),
    };

    public override int MaxRequestBytes => service.MaxRequestBytes;

    public override int MaxStreamsPerPeer => service.MaxStreamsPerPeer;

    public override long MaxHeldBytes => service.MaxHeldBytes;

    public override string KindOf(AdminRequest request) => service.KindOf(request);

    public override async ValueTask<AdminResponse?> AnswerAsync(
        RpcCall<AdminResponse> call, AdminRequest request, CancellationToken cancellationToken)
    {
        var (caller, act) = (Find(call), AdminAct.Of(request, call.GroupName));
        var (name, subject) = (caller?.Name ?? "unknown", Shorten(act.Object));
        if (caller is null || caller.Role < act.Role)
        {
            LogRefused(name, caller?.Role, act.Action, subject, "refused", call.Peer);
            throw new RpcException(FailureKind.Rejected, caller is null
                ? "The caller is no longer a member. Nothing was read or changed."
                : $"Operator '{name}' has the role {caller.Role}, and this command needs {act.Role}. Nothing was read or changed.");
        }

        // Silos ask each other for their status several times a second.
        var level = act.Role == OperatorRole.Monitor ? LogLevel.Debug : LogLevel.Information;
        if (act.Role != OperatorRole.Monitor)
            LogBegun(name, caller.Role, act.Action, subject, "begins", call.Peer);
        var outcome = "done";
        try
        {
            var response = await service.AnswerAsync(call, request, cancellationToken).ConfigureAwait(false);
            if (caller.Role == OperatorRole.Monitor && response is not null)
                MonitorView.Reduce(response);
            return response;
        }
        catch (Exception error)
        {
            // The message stays out of the log, because it can quote a value. A change can end halfway.
            var isRefusal = RpcFailures.Describe(error, call.MayHaveChanged).Kind is FailureKind.Rejected or FailureKind.Invalid;
            outcome = act.Role == OperatorRole.Administrator && call.MayHaveChanged && !isRefusal ? "unknown" : "failed";
            throw;
        }
        finally
        {
            outcome = call.Summary is { } summary ? $"{outcome}, {Shorten(summary)}" : outcome;
            LogEnded(level, name, caller.Role, act.Action, subject, outcome, call.Peer);
        }
    }

    private static IEnumerable<Operator> OperatorsIn(RaftReplicationOptions options) =>
    [
        .. options.Operators.Select(entry => new Operator(
            UserText.Printable(entry.Key), entry.Value.Role ?? OperatorRole.Monitor, new(entry.Key, entry.Value.UsableToken),
            entry.Value.PeerId is [_, ..] id ? ClusterPeers.ParseId(id) : null)),
        .. options.Administrators.Select(
            id => new Operator(nameof(options.Administrators), OperatorRole.Administrator, null, ClusterPeers.ParseId(id))),
        new(nameof(options.AdminToken), OperatorRole.Administrator, options.AdminTokens(), null),
    ];

    private static string Shorten(string text) =>
        UserText.Printable(text.Length <= MaxCharacters ? text : $"{text.AsSpan(0, MaxCharacters)}…");

    /// <returns>Null for a member that was removed just now.</returns>
    private Operator? Find(RpcCall<AdminResponse> call)
    {
        var named = Array.Find(_operators, one =>
            one.Peer == call.Peer || (call.Proof.Length > 0 && one.Token?.IsProof(call.Proof, call.Peer, host.PeerId) == true));
        return named?.Role != OperatorRole.Administrator && RpcHost.IsMember(host, call.Peer, call.GroupName)
            ? new("member", OperatorRole.Administrator, null, call.Peer)
            : named;
    }

    // The event ids are documented: do not change them.
    [LoggerMessage(EventId = 7001, EventName = "Begun", Level = LogLevel.Information,
        Message = "{Operator} ({Role}): {Action} {Object}: {Outcome} [{Peer}]")]
    private partial void LogBegun(string @operator, OperatorRole role, string action, string @object, string outcome, string peer);

    [LoggerMessage(EventId = 7002, EventName = "Ended", Message = "{Operator} ({Role}): {Action} {Object}: {Outcome} [{Peer}]")]
    private partial void LogEnded(
        LogLevel level, string @operator, OperatorRole role, string action, string @object, string outcome, string peer);

    [LoggerMessage(EventId = 7003, EventName = "Refused", Level = LogLevel.Warning,
        Message = "{Operator} ({Role}): {Action} {Object}: {Outcome} [{Peer}]")]
    private partial void LogRefused(string @operator, OperatorRole? role, string action, string @object, string outcome, string peer);

    private sealed record Operator(string Name, OperatorRole Role, RpcToken? Token, string? Peer);
}
