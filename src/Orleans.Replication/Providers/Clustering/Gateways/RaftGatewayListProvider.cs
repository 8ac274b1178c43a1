using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Messaging;
using Orleans.Replication.Groups.Access;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.Providers.Clustering.Connections;
using Orleans.Replication.Rpc;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Clustering.Gateways;

/// <summary>
/// Gets the gateways of a cluster from its silos: through a gateway if <see cref="GatewayRefresh"/> can, else over libp2p. Each
/// request over libp2p uses a new identity, and closes its connections. When the first silo does not answer at once, other silos
/// are asked in parallel. The client remembers the members that the silos report, so it does not depend on its seeds. The client
/// accepts an older version of the table only when all known silos have an older one, for example after a backup was restored. When
/// no silo answers, the client keeps its last list.
/// </summary>
internal sealed partial class RaftGatewayListProvider : IGatewayListProvider
{
    private const string HowToAdmit =
        $"Give the silos and this client the same {nameof(RaftReplicationOptions.GatewayToken)}, "
        + "which allows only grain calls. "
        + $"Set {nameof(RaftClusteringOptions)}.{nameof(RaftClusteringOptions.ServeGateways)} on the silos only if "
        + "everyone may call grains.";

    private const int MaxParallelRequests = 3;

    /// <summary>The time after which the next silo is asked in parallel.</summary>
    private static readonly TimeSpan Stagger = TimeSpan.FromMilliseconds(250);

    /// <summary>Minimum time between requests over libp2p while the client has a gateway. Each one costs a silo a handshake.</summary>
    private static readonly TimeSpan ShortestHandshakeInterval = TimeSpan.FromSeconds(2.5);

    /// <summary>Only a request over libp2p has the token. While a token is changed, the silos must see who uses the previous one.</summary>
    private static readonly TimeSpan LongestHandshakeInterval = TimeSpan.FromMinutes(1);

    private static readonly TimeSpan WarningInterval = TimeSpan.FromMinutes(1);

    private readonly RaftGatewayListOptions _options;
    private readonly string _cluster;
    private readonly ILoggerFactory _loggers;
    private readonly ILogger _logger;
    private readonly TimeProvider _time;
    private readonly RpcToken _token;
    private readonly ClientTransportFactory _createTransport;
    private readonly Lazy<KnownMembers> _members;

    /// <summary>Null when Orleans' connections do not use libp2p.</summary>
    private readonly AccessClient? _access;

    // All three are null outside an Orleans client.
    private readonly ClientAuthentication? _authentication;
    private readonly GatewayConnections? _gateways;
    private readonly GatewayRefresh? _refresh;

    private readonly Lock _lock = new();
    private GatewayList? _last;
    private long? _handshakeAt;
    private long? _warnedAt;

    public RaftGatewayListProvider(
        IOptions<RaftGatewayListOptions> options,
        IOptions<ClusterOptions> cluster,
        IOptions<GatewayOptions> gateways,
        [SiloClock] TimeProvider time,
        ILoggerFactory loggers,
        ClientConnections? connections = null,
        ClientTransportFactory? createTransport = null,
        GatewayConnections? gatewayConnections = null,
        GatewayRefresh? refresh = null,
        ClientAuthentication? authentication = null)
    {
        _authentication = authentication;
        _gateways = gatewayConnections;
        _refresh = refresh;
        _createTransport = createTransport ?? Libp2pTransport.CreateClient;
        _options = options.Value;
        _cluster = cluster.Value.ClusterId;
        MaxStaleness = gateways.Value.GatewayListRefreshPeriod;
        _time = time;
        _loggers = loggers;
        _logger = loggers.CreateLogger(LogCategories.RaftGatewayListProvider);
        _access = connections?.Access;
        _token = _access?.Token ?? RpcTokens.OfClient(_options.AccessToken, _options.PreviousAccessToken, _options.GatewayToken);

        // After the options were validated.
        _members = new(() =>
            _access?.Members ?? new KnownMembers(_options.Seeds, NamedSilos.Of(_options.Seeds, _token, _options.RequestTimeout, time)));
    }

    /// <inheritdoc/>
    public TimeSpan MaxStaleness { get; }

    /// <inheritdoc/>
    public bool IsUpdatable => true;

    /// <inheritdoc/>
    public Task InitializeGatewayListProvider() => InitializeGatewayListProviderAsync(CancellationToken.None);

    /// <summary>Does nothing: Orleans requests the first list next.</summary>
    public Task InitializeGatewayListProviderAsync(CancellationToken cancellationToken = default) => Task.CompletedTask;

    /// <inheritdoc/>
    public Task<IList<Uri>> GetGateways() => GetGatewaysAsync(CancellationToken.None);

    /// <summary>Requests the gateways from the silos.</summary>
    /// <exception cref="SiloUnavailableException">No silo has ever answered. The message contains each address with the reason.</exception>
    public async Task<IList<Uri>> GetGatewaysAsync(CancellationToken cancellationToken = default)
    {
        var isRefreshed = await TryRefreshThroughGatewayAsync(cancellationToken).ConfigureAwait(false);
        var interval = isRefreshed ? LongestHandshakeInterval
            : _gateways is { HasGateway: true } ? ShortestHandshakeInterval
            : TimeSpan.Zero;
        if (TryBegin(ref _handshakeAt, interval))
            await RefreshOverLibp2pAsync(cancellationToken).ConfigureAwait(false);

        var list = Volatile.Read(ref _last)!;
        _authentication?.IsRequired = list.RequiresToken;
        return _gateways?.Choose(list.Gateways) ?? [.. list.Gateways];
    }

    /// <summary>Asks the silo of the last list again. Only a list that follows the last one counts.</summary>
    private async Task<bool> TryRefreshThroughGatewayAsync(CancellationToken cancellationToken)
    {
        if (_refresh is null || Volatile.Read(ref _last) is not { } last)
            return false;
        if (await _refresh.TryAskAsync(last, cancellationToken).ConfigureAwait(false) is not { } list || !list.Follows(last))
        {
            // Otherwise, the client would keep asking a silo that has no gateway, or that stops.
            _members.Value.Fail(last.Peer);
            return false;
        }

        _members.Value.Learn(list.Members);
        Interlocked.CompareExchange(ref _last, list, last);
        return true;
    }

    private async Task RefreshOverLibp2pAsync(CancellationToken cancellationToken)
    {
        var failures = new ConcurrentQueue<string>();
        var transport = _createTransport(_options.RequestTimeout, _options.RequestTimeout, maxMessageBytes: 0, _loggers);
        await using (transport.ConfigureAwait(false))
        {
            var list = await AskAsync(transport, failures, cancellationToken).ConfigureAwait(false)
                ?? await SearchAndAskAsync(transport, failures, cancellationToken).ConfigureAwait(false);
            if (list is not null)
                Volatile.Write(ref _last, list);
            else if (_last is null)
                throw NoGateways(string.Join(" ", failures));
            else if (TryBegin(ref _warnedAt, WarningInterval))
                LogNobodyAnswered(_cluster, string.Join(" ", failures));
        }
    }

    /// <summary>Returns true, and notes the time, unless the last such call was within the interval.</summary>
    private bool TryBegin(ref long? beganAt, TimeSpan interval)
    {
        lock (_lock)
        {
            if (beganAt is { } last && _time.GetElapsedTime(last) < interval)
                return false;
            beganAt = _time.GetTimestamp();
            return true;
        }
    }

    /// <summary>Finds a silo by the names in the seeds, and asks again. Returns null if there are no names.</summary>
    private async Task<GatewayList?> SearchAndAskAsync(
        IClientTransport transport, ConcurrentQueue<string> failures, CancellationToken cancellationToken)
    {
        if (_members.Value.Named is not { } named)
            return null;
        var result = await named.FindAsync(transport, cancellationToken).ConfigureAwait(false);
        cancellationToken.ThrowIfCancellationRequested();
        if (result.Silo is null)
        {
            failures.Enqueue(result.Problem);
            return null;
        }

        failures.Clear();
        return await AskAsync(transport, failures, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>
    /// Returns the first list that is at least as new as the last one. Without such a list, returns the newest list if all silos have answered, else null. A list from another incarnation of the cluster
    /// is used only when no silo of the known incarnation answers, because the list may come from a copy that was restored for tests.
    /// </summary>
    private async Task<GatewayList?> AskAsync(IClientTransport transport, ConcurrentQueue<string> failures, CancellationToken cancellationToken)
    {
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        var waiting = new Queue<(string Peer, IReadOnlyList<string> Addresses)>(_members.Value.InOrder());
        var asked = new List<Task<GatewayList?>>();
        GatewayList? newest = null;
        var silent = false;
        var last = _last;
        while ((waiting.Count > 0 || asked.Count > 0) && !IsAsNewAsLast(newest))
        {
            if (waiting.Count > 0 && asked.Count < MaxParallelRequests)
                asked.Add(TryAskAsync(transport, waiting.Dequeue(), failures, stop.Token));
            var next = Task.WhenAny(asked);
            if (waiting.Count > 0 && asked.Count < MaxParallelRequests)
                await Task.WhenAny(next, Task.Delay(Stagger, _time, stop.Token)).ConfigureAwait(false);
            else
                await next.ConfigureAwait(false);
            if (!next.IsCompleted)
                continue;

            var answer = await next.ConfigureAwait(false);
            asked.Remove(answer);
            var list = await answer.ConfigureAwait(false);
            silent |= list is null;
            newest = new[] { newest, list }.OfType<GatewayList>().MaxBy(found => (last?.IsOfSameClusterAs(found) ?? true, found.TableVersion));
        }

        await stop.CancelAsync().ConfigureAwait(false);
        await Task.WhenAll(asked).ConfigureAwait(false);
        cancellationToken.ThrowIfCancellationRequested();
        return silent && newest is not null && last is not null && last.IsOfSameClusterAs(newest) && newest.TableVersion < last.TableVersion ? null : newest;

        bool IsAsNewAsLast(GatewayList? list) => list is not null && (last is null || list.Follows(last));
    }

    /// <summary>Requests the gateways from one silo. Does not throw: on failure, returns null and adds the reason to <paramref name="failures"/>.</summary>
    private async Task<GatewayList?> TryAskAsync(
        IClientTransport transport, (string Peer, IReadOnlyList<string> Addresses) member, ConcurrentQueue<string> failures,
        CancellationToken cancellationToken)
    {
        using var deadline = new CancellationTokenSource(_options.RequestTimeout, _time);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(deadline.Token, cancellationToken);
        try
        {
            await transport.PrepareAsync(member.Peer, member.Addresses, either.Token).ConfigureAwait(false);
            var exchange = await transport.OpenAsync<GatewayReply>(member.Peer, either.Token).ConfigureAwait(false);
            await using (exchange.ConfigureAwait(false))
            {
                var hello = new Hello { Version = Hello.CurrentVersion, Cluster = _cluster };
                var reply = await exchange.AskAsync(_token, hello, new GatewayRequest(), either.Token).ConfigureAwait(false);
                if (reply.Failure is { } failure)
                {
                    throw new InvalidDataException(failure.Kind == FailureKind.NotAllowed && !_token.IsSet
                        ? $"The silo serves only clients with a token. {HowToAdmit}"
                        : failure.Message);
                }

                _members.Value.Learn(member.Peer, reply.Members);
                var list = GatewayList.Read(reply, member.Peer);
                return list.UsesLibp2p == _access is not null
                    ? list
                    : throw new InvalidDataException(list.UsesLibp2p
                        ? "The gateways use libp2p. Call UseLibp2pTransport() on the client."
                        : "The gateways do not use libp2p. Call UseLibp2pTransport() on the silos, or remove it from the client.");
            }
        }
        catch (Exception error) when (error is IOException or FormatException or InvalidDataException or OperationCanceledException)
        {
            if (!cancellationToken.IsCancellationRequested)
                _members.Value.Fail(member.Peer);
            failures.Enqueue($"{member.Addresses[0]}: {Explain(error)}");
            LogFailed(error, member.Peer);
            return null;
        }
    }

    /// <summary>Logs the error as well, because the runtime retries for more than a minute before the program receives the exception.</summary>
    private SiloUnavailableException NoGateways(string failures)
    {
        LogNoGateways(_cluster, failures);
        return new SiloUnavailableException($"No silo returned the gateways of cluster '{_cluster}'. {failures}");
    }

    private string Explain(Exception error) => error switch
    {
        OperationCanceledException => $"The silo did not answer within {_options.RequestTimeout}, or another silo answered first.",
        ServiceRefusedException => $"{error.Message} {HowToAdmit}",
        _ => error.Message,
    };

    [LoggerMessage(Level = LogLevel.Debug, Message = "Peer {Peer} did not return the gateways")]
    private partial void LogFailed(Exception exception, string peer);

    [LoggerMessage(Level = LogLevel.Warning, Message = "This client cannot connect yet: no silo returned the gateways of cluster '{Cluster}'. {Failures}")]
    private partial void LogNoGateways(string cluster, string failures);

    [LoggerMessage(Level = LogLevel.Warning, Message = "No silo returned a current list of the gateways of cluster '{Cluster}'. The client keeps using its last list. {Failures}")]
    private partial void LogNobodyAnswered(string cluster, string failures);
}
