using System.Collections.Concurrent;
using System.Net;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Access.Wire;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Rpc;
using Orleans.Replication.Shards;
using Orleans.Replication.Transport;
using Hello = Orleans.Replication.Rpc.Hello;

namespace Orleans.Replication.Access;

/// <summary>
/// Sends the requests of this process to silos that have a replica of the group. It tries the seeds, and the members that the silos report. A silo without a replica reports the silos that have one. The
/// client keeps using the silo that answered last, and changes to another silo when that one fails. Until the time limit, it retries reads, and changes that were certainly not made. It never retries a
/// change whose answer was lost, because the change may have been made.
/// </summary>
/// <remarks>Connects at the first request. A process without any replica has a new identity each time.</remarks>
internal sealed partial class AccessClient : IAsyncDisposable
{
    private const int AttemptsOfAReadInTime = 3;
    private static readonly TimeSpan FirstPause = TimeSpan.FromMilliseconds(50);
    private static readonly TimeSpan LongestPause = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan TellInterval = TimeSpan.FromSeconds(30);

    private readonly RaftAccessOptions _options;
    private readonly string _cluster;
    private readonly TimeProvider _time;
    private readonly ILogger _logger;
    private readonly ConcurrentDictionary<string, KnownMembers> _members = new(StringComparer.Ordinal);

    /// <summary>Null on a silo with replicas, which has <see cref="_silo"/>.</summary>
    private readonly Lazy<Libp2pTransport>? _own;
    private readonly ISiloTransport? _silo;
    private readonly RaftReplicationOptions? _replication;
    private readonly int _maxRequests;
    private readonly SemaphoreSlim _requests;
    private readonly SemaphoreSlim _watches = new(AccessProtocol.MaxWatchesPerConnection);
    private readonly CancellationTokenSource _stopping = new();
    private readonly ConcurrentDictionary<string, string> _incarnations = new(StringComparer.Ordinal);
    private volatile int _operationsVersion = 1;

    /// <summary>Creates the client of a process without replicas, with a transport of its own.</summary>
    public AccessClient(IOptions<RaftAccessOptions> options, IOptions<ClusterOptions> cluster, TimeProvider time, ILoggerFactory loggers, IOptions<RaftReplicationOptions>? replication = null)
        : this(options.Value, options.Value.ClusterId ?? cluster.Value.ClusterId, AccessProtocol.MaxRequestsPerConnection, time, loggers)
    {
        _replication = replication?.Value;
        _own = new(() => Libp2pTransport.CreateClient(_options.ConnectTimeout, _options.SilenceTimeout, _options.OrleansMessageBytes, loggers));
    }

    /// <summary>Creates the client of a silo that is a member of the cluster. It uses the transport of the silo. So it needs no token.</summary>
    internal AccessClient(RaftAccessOptions options, string cluster, ISiloTransport transport, TimeProvider time, ILoggerFactory loggers)
        : this(options, cluster, AccessProtocol.MaxRequestsOfSilo, time, loggers) =>
        _silo = transport;

    private AccessClient(RaftAccessOptions options, string cluster, int maxRequests, TimeProvider time, ILoggerFactory loggers)
    {
        (_options, _cluster, _maxRequests, _time) = (options, cluster, maxRequests, time);
        _requests = new(maxRequests);
        _logger = loggers.CreateLogger<AccessClient>();
    }

    /// <summary>The identity of this process.</summary>
    public string PeerId => Transport.PeerId;

    /// <summary>The silos that this client tries first.</summary>
    public IEnumerable<string> Seeds => _options.Seeds;

    /// <summary>The known silos.</summary>
    public KnownMembers Members => MembersOf(ReplicationGroups.Default);

    /// <summary>The access token of the silos.</summary>
    public string? Token => _options.AccessToken;

    /// <summary>The last silo that did not serve a request, and the reason; null when the last request was served.</summary>
    public string? Problem { get; private set; }

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync().ConfigureAwait(false);
        if (_own is { IsValueCreated: true })
            await _own.Value.DisposeAsync().ConfigureAwait(false);
    }

    /// <summary>Finds the silo whose <see cref="PeerAddress"/> is this address.</summary>
    /// <returns>The silo, and the transport that connects to it; null for an unknown address.</returns>
    public async ValueTask<(ISiloTransport Transport, string Peer)?> FindAsync(IPAddress address, CancellationToken cancellationToken)
    {
        foreach (var (peer, addresses) in Members.InOrder())
        {
            if (PeerAddress.Of(peer).Equals(address))
                return (await PrepareAsync(peer, addresses, cancellationToken).ConfigureAwait(false), peer);
        }

        return null;
    }

    /// <summary>Sends a request that has exactly one response, and waits for the response.</summary>
    /// <param name="group">The group.</param>
    /// <param name="request">The request.</param>
    /// <param name="cancellationToken">Cancels the waiting. A change may have been made.</param>
    /// <exception cref="ReplicationException">The request failed. Each derived type defines whether something was written.</exception>
    /// <exception cref="ArgumentException">The request is invalid. Nothing was written.</exception>
    public async ValueTask<AccessResponse> AskAsync(string group, AccessRequest request, CancellationToken cancellationToken)
    {
        using var deadline = new CancellationTokenSource(_options.RequestTimeout, _time);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(deadline.Token, _stopping.Token, cancellationToken);
        using var slot = await EnterAsync(either.Token, cancellationToken).ConfigureAwait(false);
        var (exchange, response) = await BeginAsync(group, request, either.Token, cancellationToken).ConfigureAwait(false);
        await exchange.DisposeAsync().ConfigureAwait(false);
        return response;
    }

    /// <summary>Reads ranges of records from one consistent snapshot. When the connection to a silo is lost during the answer, another silo is asked for all ranges again.</summary>
    /// <exception cref="ReplicationException">No silo answered.</exception>
    /// <exception cref="ArgumentException">The request is invalid.</exception>
    public async ValueTask<List<KeyValuePair<ReadOnlyMemory<byte>, StateRecord>>> ScanAsync(string group, ScanRequest request, CancellationToken cancellationToken)
    {
        using var deadline = new CancellationTokenSource(_options.RequestTimeout, _time);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(deadline.Token, _stopping.Token, cancellationToken);
        using var slot = await EnterAsync(either.Token, cancellationToken).ConfigureAwait(false);
        while (true)
        {
            var (exchange, first) = await BeginAsync(group, new AccessRequest { Scan = request }, either.Token, cancellationToken).ConfigureAwait(false);
            await using (exchange.ConfigureAwait(false))
            {
                if (await CollectAsync(exchange, first, either.Token, cancellationToken).ConfigureAwait(false) is { } rows)
                    return rows;
            }

            Fail(group, exchange.Peer);
            await Task.Delay(FirstPause, _time, either.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>Reserves one of the <see cref="AccessProtocol.MaxWatchesPerConnection"/> watches of this process.</summary>
    /// <returns>Dispose it when the watch ends.</returns>
    /// <exception cref="ReplicationBusyException">All watches are in use.</exception>
    public IDisposable EnterWatch() => _watches.Wait(0)
        ? new Slot(_watches)
        : throw new ReplicationBusyException($"This process already has {AccessProtocol.MaxWatchesPerConnection} watches, which is the limit. Watch the group once, and share the changes.");

    /// <summary>Starts a watch, and waits for the first response, which contains the start position.</summary>
    /// <returns>The stream, which the caller must dispose, and the first response.</returns>
    /// <exception cref="ReplicationException">No silo accepted the watch.</exception>
    public async ValueTask<(RpcExchange<AccessResponse> Exchange, AccessResponse First)> BeginWatchAsync(string group, AccessRequest request, CancellationToken cancellationToken)
    {
        using var deadline = new CancellationTokenSource(_options.RequestTimeout, _time);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(deadline.Token, _stopping.Token, cancellationToken);
        return await BeginAsync(group, request, either.Token, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Waits for the next response to a watch.</summary>
    /// <exception cref="TimeoutException">The silo sent nothing for <see cref="AccessProtocol.MaxSilence"/>, not even a keep-alive.</exception>
    /// <exception cref="InvalidDataException">The silo sent data that is not a valid response.</exception>
    /// <exception cref="IOException">The connection to the silo was lost, or the silo ended the stream.</exception>
    public async ValueTask<AccessResponse> NextOfWatchAsync(RpcExchange<AccessResponse> exchange, string group, CancellationToken cancellationToken)
    {
        using var silence = new CancellationTokenSource(AccessProtocol.MaxSilence, _time);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(silence.Token, cancellationToken);
        try
        {
            var response = await exchange.NextAsync(either.Token).ConfigureAwait(false);
            Learn(group, response);
            return response;
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            throw new TimeoutException($"Silo {exchange.Peer} sent nothing for {AccessProtocol.MaxSilence}.");
        }
    }

    /// <summary>Records that a silo ended a watch. The next request goes to another silo first.</summary>
    public void Fail(string group, string peer) => MembersOf(group).Fail(peer);

    /// <summary>Sets the silos that have a replica of a group. The next request goes to one of them first.</summary>
    public void Follow(string group, IEnumerable<string> addresses) => MembersOf(group).Learn(addresses);

    /// <summary>The highest <see cref="RaftReplicationOptions.OperationsVersion"/> that a silo has reported; 1 at first.</summary>
    public int OperationsVersion => _operationsVersion;

    /// <summary>The incarnation of a group, as reported by the first silo that answered; null before the first answer.</summary>
    public string? IncarnationOf(string group) => _incarnations.GetValueOrDefault(group);

    /// <summary>Stores the incarnation of the group and the operations version, if the response contains them.</summary>
    public void Learn(string group, AccessResponse response)
    {
        if (response.OperationsVersion > _operationsVersion)
            _operationsVersion = response.OperationsVersion;
        if (response.HasIncarnation)
            _incarnations.TryAdd(group, response.Incarnation);
    }

    private ISiloTransport Transport => _silo ?? _own!.Value;

    // The seeds are read after the options were validated.
    private KnownMembers MembersOf(string group) => _members.GetOrAdd(group, static (_, options) => new KnownMembers(options.Seeds), _options);

    private async ValueTask<IDisposable> EnterAsync(CancellationToken deadline, CancellationToken cancellationToken)
    {
        try
        {
            await _requests.WaitAsync(deadline).ConfigureAwait(false);
            return new Slot(_requests);
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            throw new ReplicationBusyException($"This process had {_maxRequests} open requests, which is the limit, for {_options.RequestTimeout}. Nothing was written.");
        }
    }

    /// <summary>Collects the rows of all responses.</summary>
    /// <returns>Null when the connection was lost before the last response.</returns>
    private async ValueTask<List<KeyValuePair<ReadOnlyMemory<byte>, StateRecord>>?> CollectAsync(
        RpcExchange<AccessResponse> exchange, AccessResponse response, CancellationToken deadline, CancellationToken cancellationToken)
    {
        var rows = new List<KeyValuePair<ReadOnlyMemory<byte>, StateRecord>>();
        while (true)
        {
            if (response.Failure is { } failure)
                return AccessFailures.IsWorthAnotherTry(failure.Kind) ? null : throw AccessFailures.ToError(failure, new AccessRequest());
            if (response.Scan is not { } reply)
                throw new ReplicationUnavailableException("The silo answered a read with a response that this version does not know.");
            rows.AddRange(reply.Rows.Select(row => KeyValuePair.Create(row.Key.Memory, new StateRecord(row.Value.Memory, row.Version))));
            if (reply.Last)
                return rows;
            try
            {
                using var attempt = CancellationTokenSource.CreateLinkedTokenSource(deadline);
                attempt.CancelAfter(_options.RequestTimeout / AttemptsOfAReadInTime);
                response = await exchange.NextAsync(attempt.Token).ConfigureAwait(false);
            }
            catch (Exception error) when (error is IOException or InvalidDataException or OperationCanceledException or ObjectDisposedException)
            {
                cancellationToken.ThrowIfCancellationRequested();
                LogFailed(error, exchange.Peer);
                return null;
            }
        }
    }

    /// <summary>Tries one silo after the other until one answers.</summary>
    private async ValueTask<(RpcExchange<AccessResponse> Exchange, AccessResponse First)> BeginAsync(
        string group, AccessRequest request, CancellationToken deadline, CancellationToken cancellationToken)
    {
        var failures = new AccessFailureList();
        var begun = _time.GetTimestamp();
        var longest = TimeSpan.Zero;
        var members = MembersOf(group);
        for (var pause = FirstPause; ; pause = pause < LongestPause ? pause * 2 : LongestPause)
        {
            // A silo without a replica may report silos that were not known before. They are asked next.
            var asked = new HashSet<string> { PeerId };
            while (!IsOver() && members.InOrder().FirstOrDefault(silo => !asked.Contains(silo.Peer)) is { Addresses: { } addresses, Peer: var peer })
            {
                asked.Add(peer);
                var tried = _time.GetTimestamp();
                if (await TryAsync(peer, addresses, group, members, request, failures, deadline, cancellationToken).ConfigureAwait(false) is { } answered)
                    return answered;
                longest = TimeSpan.FromTicks(Math.Max(longest.Ticks, _time.GetElapsedTime(tried).Ticks));
            }

            if (!failures.IsFinal && !IsOver())
                await Task.Delay(pause * (0.5 + (Random.Shared.NextDouble() / 2)), _time, deadline).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            cancellationToken.ThrowIfCancellationRequested();
            if (failures.IsFinal || IsOver())
                throw failures.ToError(group);
        }

        // When a change runs out of time, its outcome is unknown. So a change is not retried when the remaining time is probably too short: then the caller knows that nothing was written.
        bool IsOver() => deadline.IsCancellationRequested || (request.Propose is not null && _time.GetElapsedTime(begun) + longest > _options.RequestTimeout);
    }

    /// <summary>Sends the request to one silo.</summary>
    /// <returns>Null when another silo, or a later retry, may succeed.</returns>
    private async ValueTask<(RpcExchange<AccessResponse> Exchange, AccessResponse First)?> TryAsync(
        string peer,
        IReadOnlyList<string> addresses,
        string group,
        KnownMembers members,
        AccessRequest request,
        AccessFailureList failures,
        CancellationToken deadline,
        CancellationToken cancellationToken)
    {
        RpcExchange<AccessResponse>? exchange = null;
        AccessResponse? answer = null;
        try
        {
            exchange = await ConnectAsync(peer, addresses, deadline).ConfigureAwait(false);
            var response = await AskAsync(exchange, group, members, request, deadline).ConfigureAwait(false);
            Learn(group, response);
            if (response.Failure is { } failure)
            {
                members.Fail(peer);
                members.Learn(failure.Members);
                if (!AccessFailures.IsWorthAnotherTry(failure.Kind))
                    throw AccessFailures.ToError(failure, request);
                failures.Add(peer, failure);
                Problem = $"{peer}: {failure.Message}";
                LogRefused(peer, failure.Kind, failure.Message);
                return null;
            }

            members.Learn(peer, response.Members);
            if (response.Members.Count > 0)
                members.ToldAt = _time.GetTimestamp();
            answer = response;
            Problem = null;
            return (exchange, response);
        }
        catch (Exception error) when (error is IOException or InvalidDataException or OperationCanceledException or ObjectDisposedException)
        {
            members.Fail(peer);
            members.ToldAt = null;
            cancellationToken.ThrowIfCancellationRequested();
            if (exchange is { MayBeReceived: true } && request.Propose is not null)
                throw new ReplicationOutcomeUnknownException($"The answer of silo {peer} to a write was lost. The write may have been applied: {Explain(error)}", error);
            failures.Add(peer, Explain(error));
            Problem = $"{peer}: {Explain(error)}";
            LogFailed(error, peer);
            return null;
        }
        finally
        {
            if (answer is null && exchange is not null)
                await exchange.DisposeAsync().ConfigureAwait(false);
        }
    }

    private async ValueTask<RpcExchange<AccessResponse>> ConnectAsync(string peer, IReadOnlyList<string> addresses, CancellationToken deadline)
    {
        var transport = await PrepareAsync(peer, addresses, deadline).ConfigureAwait(false);
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(deadline);
        limit.CancelAfter(_options.ConnectTimeout);
        return await transport.OpenAsync<AccessResponse>(peer, limit.Token).ConfigureAwait(false);
    }

    private async ValueTask<ISiloTransport> PrepareAsync(string peer, IReadOnlyList<string> addresses, CancellationToken cancellationToken)
    {
        if (_own is not null) // A silo keeps the addresses of the other members up to date.
            await _own.Value.PrepareAsync(peer, addresses, cancellationToken).ConfigureAwait(false);
        return Transport;
    }

    private async ValueTask<AccessResponse> AskAsync(
        RpcExchange<AccessResponse> exchange, string group, KnownMembers members, AccessRequest request, CancellationToken deadline)
    {
        var hello = new Hello
        {
            Version = Hello.CurrentVersion,
            Cluster = _cluster,
            Group = group,
            Incarnation = IncarnationOf(group) ?? string.Empty,
            Speaks = (uint)(_replication?.NewestVersion ?? ClusterVersions.Newest),
        };
        request.TellMembers = members.ToldAt is not { } toldAt || _time.GetElapsedTime(toldAt) > TellInterval;
        request.Shards = _replication is null ? 0 : (uint)ShardSets.CountOf(_replication, group);
        using var attempt = CancellationTokenSource.CreateLinkedTokenSource(deadline);

        // A silo that hangs must not use all the time: another silo may be able to answer.
        if (request.Propose is null)
            attempt.CancelAfter(_options.RequestTimeout / AttemptsOfAReadInTime);
        return await exchange.AskAsync(_options.AccessToken, hello, request, attempt.Token).ConfigureAwait(false);
    }

    private static string Explain(Exception error) => error switch
    {
        OperationCanceledException => "The silo did not answer in time.",
        ServiceRefusedException => $"{error.Message} Set {nameof(RaftReplicationOptions)}.{nameof(RaftReplicationOptions.AccessToken)} on the silos to accept connections from clients and other non-members.",
        _ => error.Message,
    };

    [LoggerMessage(Level = LogLevel.Debug, Message = "Silo {Peer} did not answer")]
    private partial void LogFailed(Exception exception, string peer);

    [LoggerMessage(Level = LogLevel.Debug, Message = "Silo {Peer} refused a request ({Refusal}): {Reason}")]
    private partial void LogRefused(string peer, FailureKind refusal, string reason);

    private sealed class Slot(SemaphoreSlim slots) : IDisposable
    {
        public void Dispose() => slots.Release();
    }
}
