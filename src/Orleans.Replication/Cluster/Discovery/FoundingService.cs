using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.Raft.Runtime;
using Hello = Orleans.Replication.Network.Rpc.Hello;

namespace Orleans.Replication.Cluster.Discovery;

/// <summary>
/// Serves <c>orleans-replication init</c>. The silo that the tool has reached asks all silos in its settings. If each answers
/// and none has data, it gives each a <see cref="FoundingPermit"/>. A permit only lets a silo take part in the usual agreement of
/// the founders. That agreement rules out a second cluster, so requests may overlap, be repeated, or end halfway.
/// </summary>
/// <remarks>
/// A caller needs the <see cref="RaftReplicationOptions.ClusterSecret"/> or an administrator's rights, or is one of the
/// <see cref="RaftReplicationOptions.Peers"/>.
/// </remarks>
internal sealed partial class FoundingService(
    ISiloTransport transport, SiloDiscovery discovery, IOptions<RaftReplicationOptions> options, IOptions<ClusterOptions> cluster,
    [SiloClock] TimeProvider time, ILoggerFactory loggers) : RpcService<FoundingRequest, FoundingReply>
{
    private const string Unchanged = "Nothing was changed.";

    private readonly ILogger _audit = loggers.CreateLogger(LogCategories.Audit);
    private readonly RequestTimeouts<string> _timeouts = new(TimeSpan.FromSeconds(5), time);
    private readonly RpcToken _secret = options.Value.ClusterSecrets();
    private readonly FoundingPermit _permit = new(options.Value.DataDirectory);
    private readonly Lock _writing = new();

    public override RpcCallers Callers => field ??= new()
    {
        Token = _secret,
        OtherToken = new(
            "administrator's token",
            [options.Value.AdminToken, options.Value.PreviousAdminToken, .. Administrators.Select(entry => entry.Value.UsableToken)])
        { IsUnion = true },
        Administrators = Administrators.Select(entry => entry.Value.PeerId).OfType<string>().Where(id => id.Length > 0)
            .Concat(options.Value.Administrators).Select(ClusterPeers.ParseId).Concat(Peers).ToHashSet(),
    };

    /// <remarks>Each silo may pass on a request of the tool at the same time.</remarks>
    public override int MaxStreamsPerPeer => 8;

    private string ClusterId => options.Value.ClusterId ?? cluster.Value.ClusterId;

    private IEnumerable<string> Peers => ClusterPeers.Parse(options.Value.Peers).Addresses.Keys;

    private IEnumerable<KeyValuePair<string, RaftOperatorOptions>> Administrators =>
        options.Value.Operators.Where(entry => entry.Value.Role == OperatorRole.Administrator);

    public override string KindOf(FoundingRequest request) => request.Step.ToString();

    public override async ValueTask<FoundingReply?> AnswerAsync(
        RpcCall<FoundingReply> call, FoundingRequest request, CancellationToken cancellationToken)
    {
        if (request.Step != InitStep.Init)
            return await AnswerSiloAsync(request).ConfigureAwait(false);
        var outcome = "failed";
        try
        {
            var reply = await InitAsync(call, cancellationToken).ConfigureAwait(false);
            outcome = "done";
            return reply;
        }
        finally
        {
            var name = NameOf(call);
            LogEnded(name, OperatorRole.Administrator, "init", "of the cluster", outcome, call.Peer);
        }
    }

    private async Task<FoundingReply> AnswerSiloAsync(FoundingRequest request)
    {
        if (request.Cluster != ClusterId)
            throw new RpcException(FailureKind.OtherCluster, "it has another ClusterId");
        if (request.Step == InitStep.Permit)
        {
            // The former process may have had another data folder.
            if (request.StartedTicks != discovery.StartedTicks)
                throw new RpcException(FailureKind.Unavailable, "it has restarted");
            await Platform.Current.RunBlockingAsync(GivePermit).ConfigureAwait(false);
        }

        return new()
        {
            Data = _permit.FindData() ?? string.Empty,
            Standby = options.Value.Standby || options.Value.JoinAddresses.Count > 0,
            Restores = discovery.Restores,
            StartedTicks = discovery.StartedTicks,
        };
    }

    private bool GivePermit()
    {
        lock (_writing)
            return _permit.Give() is null;
    }

    private async Task<FoundingReply> InitAsync(RpcCall<FoundingReply> call, CancellationToken cancellationToken)
    {
        RefuseData(transport.PeerId, _permit.FindData());
        if (options.Value.JoinAddresses.Count > 0)
            throw new RpcException(FailureKind.Rejected, $"This silo has JoinAddresses. Name one of the first voters. {Unchanged}");
        var (found, silent) = await discovery.FindOthersAsync(cancellationToken).ConfigureAwait(false);
        var silos = found.Union(Peers).Union([transport.PeerId]);
        var asking = silos.Select(silo => AskAsync(silo, new() { Step = InitStep.Ask }, cancellationToken));
        var reports = await Task.WhenAll(asking).ConfigureAwait(false);
        var waiting = Judge(reports, silent);

        call.MayHaveChanged = true;
        var permitting = waiting.Select(
            one => AskAsync(one.Silo, new() { Step = InitStep.Permit, StartedTicks = one.Reply!.StartedTicks }, cancellationToken));
        var confirmations = await Task.WhenAll(permitting).ConfigureAwait(false);
        if (confirmations.Select(one => one.Problem).OfType<string>().ToList() is [_, ..] problems)
        {
            throw new RpcException(
                FailureKind.Unavailable,
                $"Not all silos have confirmed the permission: {string.Join(", ", problems)}. Repeat the command.");
        }

        return new() { Permitted = { waiting.Select(one => one.Silo).Order(StringComparer.Ordinal) } };
    }

    /// <returns>The silos that get a permit.</returns>
    /// <exception cref="RpcException">No silo may get one.</exception>
    private List<Answer> Judge(Answer[] reports, IReadOnlyList<string> silent)
    {
        foreach (var report in reports)
            RefuseData(report.Silo, report.Reply?.Data);
        List<string> absent = [.. silent, .. reports.Select(report => report.Problem).OfType<string>()];
        if (absent.Count > 0)
        {
            throw new RpcException(
                FailureKind.Unavailable,
                $"{AbsentSilos.Describe(absent)}. Each silo in the settings must answer, because it may have data. {Unchanged} "
                    + "Repeat the command when all silos run.");
        }

        var waiting = reports.Where(report => !report.Reply!.Standby).ToList();
        if (options.Value.Discovery.Count > 0 && waiting.Count < options.Value.Voters)
        {
            throw new RpcException(
                FailureKind.Unavailable,
                $"{options.Value.Voters} silos are needed to found the cluster, and Discovery leads to {waiting.Count}. {Unchanged} "
                    + "Repeat the command when all silos run.");
        }

        // Otherwise, the silos without the backup could get their permits first, and found an empty cluster.
        if (waiting.Exists(one => one.Reply!.Restores) && waiting.Find(one => !one.Reply!.Restores) is { } without)
        {
            throw new RpcException(
                FailureKind.Rejected,
                $"Silo {without.Silo} has no backup to restore, but others have. Give each the same one. {Unchanged}");
        }

        return waiting;
    }

    private static void RefuseData(string silo, string? data)
    {
        if (!string.IsNullOrEmpty(data))
            throw new RpcException(FailureKind.Rejected, $"The cluster was founded before: silo {silo} {data}. {Unchanged}");
    }

    private async Task<Answer> AskAsync(string silo, FoundingRequest request, CancellationToken cancellationToken)
    {
        request.Cluster = ClusterId;
        try
        {
            var reply = silo == transport.PeerId
                ? await AnswerSiloAsync(request).ConfigureAwait(false)
                : await _timeouts.AskAsync(silo, SendAsync, cancellationToken).ConfigureAwait(false);
            return reply.Failure is { } failure ? new(silo, null, $"{silo} ({failure.Message})") : new(silo, reply, null);
        }
        catch (Exception error) when (error is IOException or InvalidDataException or TimeoutException)
        {
            return new(silo, null, $"{silo} ({error.Message})");
        }

        async Task<FoundingReply> SendAsync(CancellationToken deadline)
        {
            var hello = new Hello { Version = Hello.CurrentVersion };
            var exchange = await transport.OpenAsync<FoundingReply>(silo, deadline).ConfigureAwait(false);
            await using (exchange.ConfigureAwait(false))
                return await exchange.AskAsync(_secret, hello, request, deadline).ConfigureAwait(false);
        }
    }

    private string NameOf(RpcCall<FoundingReply> call)
    {
        foreach (var (name, entry) in Administrators)
        {
            if (Proves(new(name, entry.UsableToken)) || (entry.PeerId is [_, ..] id && ClusterPeers.ParseId(id) == call.Peer))
                return UserText.Printable(name);
        }

        return Array.Find([options.Value.AdminTokens(), _secret], Proves)?.Option ?? nameof(options.Value.Administrators);

        bool Proves(RpcToken token) => token.IsProof(call.Proof, call.Peer, transport.PeerId);
    }

    // The same event as for the other commands of the tool.
    [LoggerMessage(EventId = 7002, EventName = "Ended", Level = LogLevel.Information,
        Message = "{Operator} ({Role}): {Action} {Object}: {Outcome} [{Peer}]")]
    private partial void LogEnded(string @operator, OperatorRole role, string action, string @object, string outcome, string peer);

    /// <summary>Has either a reply or a problem.</summary>
    private sealed record Answer(string Silo, FoundingReply? Reply, string? Problem);
}

internal sealed partial class FoundingReply : IRpcResponse<FoundingReply>
{
    public static string Service => "founding";
    public static int MaxBytes => 64 << 10;
}
