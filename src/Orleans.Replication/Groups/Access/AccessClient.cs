using System.Collections.Concurrent;
using System.Net;
using System.Runtime.CompilerServices;
using Google.Protobuf;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Groups.Messages;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Time;
using Orleans.Replication.Rpc;
using Hello = Orleans.Replication.Network.Rpc.Hello;

namespace Orleans.Replication.Groups.Access;

/// <summary>
/// Sends the requests of this process to silos that have a replica of the group. It tries the seeds, and the members that
/// the silos report. A silo without a replica reports the silos that have one. The client keeps using the silo that
/// answered last, and changes to another silo when that one fails. Until the time limit, it retries reads, and changes that
/// were certainly not made. It retries a change whose answer was lost only in a <see cref="RemoteSession"/>, which applies
/// it once.
/// </summary>
/// <remarks>Connects at the first request. A process without any replica has a new identity each time.</remarks>
internal sealed partial class AccessClient : IAsyncDisposable
{
    private const int AttemptsOfAReadInTime = 3;
    private const int AttemptsOfAWriteInTime = 2;

    /// <summary>A write is not repeated after this number of lost silos, because it may end every process that runs it.</summary>
    private const int MaxLostSilos = 2;

    /// <summary>A table that every group has, in every release, and that callers without a replica may read.</summary>
    public const string ProbedTable = "membership";

    private static readonly Backoff Pauses = new(TimeSpan.FromMilliseconds(50), TimeSpan.FromSeconds(1));
    private static readonly TimeSpan TellInterval = TimeSpan.FromSeconds(30);

    private readonly RaftAccessOptions _options;
    private readonly string _cluster;
    private readonly TimeProvider _time;
    private readonly ILogger _logger;
    private readonly UnservedGroups _unserved;
    private readonly ConcurrentDictionary<string, KnownMembers> _members = new(StringComparer.Ordinal);

    /// <summary>Null on a silo with replicas, which has <see cref="_silo"/>.</summary>
    private readonly Lazy<IClientTransport>? _own;
    private readonly Lazy<NamedSilos?>? _named;
    private readonly ISiloTransport? _silo;
    private readonly RaftReplicationOptions? _replication;

    /// <summary>Only the sets in the options can have a wrong number of shards.</summary>
    private readonly KnownSets? _configured;
    private readonly int _maxRequests;
    private readonly SemaphoreSlim _requests;
    private readonly CancellationTokenSource _stopping = new();
    private readonly ConcurrentDictionary<string, string> _incarnations = new(StringComparer.Ordinal);
    private readonly ConcurrentDictionary<string, RemoteSession> _sessions = new(StringComparer.Ordinal);
    private readonly ConcurrentDictionary<string, RemoteWrites> _writes = new(StringComparer.Ordinal);
    private readonly ConcurrentDictionary<string, Func<bool>> _isHere = new(StringComparer.Ordinal);
    private volatile int _clusterVersion;

    /// <summary>Creates the client of a process without replicas, with a transport of its own.</summary>
    public AccessClient(
        IOptions<RaftAccessOptions> options, IOptions<ClusterOptions> cluster, [SiloClock] TimeProvider time,
        ILoggerFactory loggers,
        IOptions<RaftReplicationOptions>? replication = null, ClientTransportFactory? createTransport = null)
        : this(options.Value, options.Value.ClusterId ?? cluster.Value.ClusterId, AccessProtocol.MaxRequestsPerConnection, time, loggers)
    {
        (_replication, _configured) = (replication?.Value, replication is null ? null : new(replication));
        Watches = new(_replication is null ? 0 : WatchLimits.ShardsOf(_replication));
        createTransport ??= Libp2pTransport.CreateClient;
        _own = new(() => createTransport(_options.ConnectTimeout, _options.SilenceTimeout, _options.OrleansMessageBytes, loggers));
        _named = new(() => NamedSilos.Of(_options.Seeds, Token, _options.RequestTimeout, time));
    }

    /// <summary>Creates the client of a silo that is a member of the cluster. It uses the transport of the silo. So it needs no token.</summary>
    internal AccessClient(RaftAccessOptions options, string cluster, ISiloTransport transport, TimeProvider time, ILoggerFactory loggers)
        : this(options, cluster, AccessProtocol.MaxRequestsOfSilo, time, loggers) =>
        _silo = transport;

    private AccessClient(RaftAccessOptions options, string cluster, int maxRequests, TimeProvider time, ILoggerFactory loggers)
    {
        (_options, _cluster, _maxRequests, _time) = (options, cluster, maxRequests, time);
        _requests = new(maxRequests);
        _logger = loggers.CreateLogger(LogCategories.AccessClient);
        _unserved = new(time, _logger);
    }

    /// <summary>The identity of this process.</summary>
    public string PeerId => Transport.PeerId;

    /// <summary>The silos that this client tries first.</summary>
    public IEnumerable<string> Seeds => _options.Seeds;

    /// <summary>The known silos.</summary>
    public KnownMembers Members => MembersOf(ReplicationGroups.Default);

    /// <summary>The access token of the silos.</summary>
    public RpcToken Token => field ??= _options.AccessTokens();

    /// <summary>The highest cluster version that a silo has reported; 0 before the first report.</summary>
    public int ClusterVersion => _clusterVersion;

    /// <summary>The last silo that did not serve a request, and the reason; null when the last request was served.</summary>
    public string? Problem { get; private set; }

    /// <summary>The watches of this process.</summary>
    public WatchRoom Watches { get; init; } = new(shards: 0);

    public TimeSpan RequestTimeout => _options.RequestTimeout;

    /// <summary>True if this process has as many open requests as it may.</summary>
    public bool IsBusy => _requests.CurrentCount == 0;

    /// <summary>The writes of this process, by group.</summary>
    public IReadOnlyDictionary<string, RemoteWrites> Writes => _writes;

    /// <summary>Describes the groups for which all requests have failed for some time.</summary>
    public IEnumerable<string> Unserved => _unserved.All.Where(one => !IsHere(one.Group)).Select(one => one.Problem);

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

    /// <summary>Sends a read that has exactly one response, and waits for the response.</summary>
    /// <exception cref="ReplicationException">The request failed.</exception>
    /// <exception cref="ArgumentException">The request is invalid.</exception>
    public async ValueTask<AccessResponse> AskAsync(string group, AccessRequest request, CancellationToken cancellationToken)
    {
        using var call = Begin(group, cancellationToken);
        using var slot = await EnterAsync(call).ConfigureAwait(false);
        return await AnswerAsync(call, request).ConfigureAwait(false);
    }

    /// <summary>Sends a write, and waits for the response. Opens a session first, if the group may offer one.</summary>
    /// <param name="group">The group.</param>
    /// <param name="write">The write.</param>
    /// <param name="cancellationToken">Cancels the waiting. The write may have been made.</param>
    /// <exception cref="ReplicationException">The request failed. Each derived type defines whether something was written.</exception>
    /// <exception cref="ArgumentException">The request is invalid. Nothing was written.</exception>
    public async ValueTask<AccessResponse> ProposeAsync(
        string group, ProposeRequest write, CancellationToken cancellationToken, TimeSpan waited = default)
    {
        var session = _sessions.GetOrAdd(group, static _ => new());
        var writes = _writes.GetOrAdd(group, static _ => new());
        using var waiting = writes.Enter();
        using var call = Begin(group, cancellationToken, waited);
        using var slot = await EnterAsync(call).ConfigureAwait(false);
        while (true)
        {
            if (session.ShouldOpen)
                await OpenAsync(session, call, write.Table).ConfigureAwait(false);
            write.Number = session.Begin();
            try
            {
                var response = await AnswerAsync(call, new AccessRequest { Propose = write }).ConfigureAwait(false);
                writes.OnAnswered();
                return response;
            }
            catch (SessionEndedException)
            {
                session.OnEnded(write.Number?.Session ?? 0);
            }
            finally
            {
                session.Finish(write.Number);
            }
        }
    }

    /// <summary>Reads ranges of records from one consistent snapshot. When the connection to a silo is lost during the answer, another silo is asked for all ranges again.</summary>
    /// <exception cref="ReplicationException">No silo answered.</exception>
    /// <exception cref="ArgumentException">The request is invalid.</exception>
    public async ValueTask<List<KeyValuePair<ReadOnlyMemory<byte>, StateRecord>>> ScanAsync(string group, ScanRequest request, CancellationToken cancellationToken)
    {
        using var call = Begin(group, cancellationToken);
        using var slot = await EnterAsync(call).ConfigureAwait(false);
        while (true)
        {
            var (exchange, first) = await BeginAsync(call, new AccessRequest { Scan = request }).ConfigureAwait(false);
            await using (exchange.ConfigureAwait(false))
            {
                if (await CollectAsync(call, exchange, first).ConfigureAwait(false) is { } rows)
                    return rows;
            }

            Fail(group, exchange.Peer);
            await Task.Delay(Pauses.First, _time, call.Deadline.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>Returns the replies to a scan one by one. Only the wait for each reply has a time limit.</summary>
    /// <exception cref="ReplicationException">No silo answered, or the silo was lost during its answer.</exception>
    public async IAsyncEnumerable<ScanReply> StreamAsync(
        string group, ScanRequest request, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var (exchange, response) = await BeginWatchAsync(group, new AccessRequest { Scan = request }, cancellationToken).ConfigureAwait(false);
        await using var closing = exchange.ConfigureAwait(false);
        while (true)
        {
            if (response.Failure is { } failure)
                throw AccessFailures.ToError(failure, new AccessRequest());
            yield return response.Scan ?? throw new ReplicationUnavailableException("The silo answered a scan with an unknown response.");
            if (response.Scan.Last)
                yield break;
            try
            {
                using var silence = new WaitLimit(_options.RequestTimeout, _time, _stopping.Token, cancellationToken);
                exchange.Progressed = silence.OnProgress;
                response = await exchange.NextAsync(silence.Token).ConfigureAwait(false);
            }
            catch (Exception error) when (error is IOException or InvalidDataException or OperationCanceledException or ObjectDisposedException)
            {
                cancellationToken.ThrowIfCancellationRequested();
                Fail(group, exchange.Peer);
                throw new ReplicationUnavailableException($"Silo {exchange.Peer} did not finish a scan of group '{group}': {Explain(error)}");
            }
        }
    }

    /// <summary>Reserves one of the watches of the application.</summary>
    /// <returns>Dispose it when the watch ends.</returns>
    /// <exception cref="ReplicationBusyException">All watches are in use.</exception>
    public IDisposable EnterWatch() => Watches.TryEnter() ?? throw new ReplicationBusyException(
        $"This process already has {Watches.Limit} watches through other silos, which is the limit. "
        + "Watch the group or each shard once, and share the changes.");

    /// <summary>
    /// Sets how to find out that the replica of this silo serves a group now. A call that no other silo serves then ends
    /// at once, because the only replica may have moved here.
    /// </summary>
    public void SetIsHere(string group, Func<bool> isHere) => _isHere[group] = isHere;

    /// <summary>True if the replica of this silo serves a group now.</summary>
    public bool IsHere(string group) => _isHere.TryGetValue(group, out var isHere) && isHere();

    /// <summary>Starts a watch, and waits for the first response, which contains the start position.</summary>
    /// <returns>The stream, which the caller must dispose, and the first response.</returns>
    /// <exception cref="ReplicationException">No silo accepted the watch.</exception>
    public async ValueTask<(RpcExchange<AccessResponse> Exchange, AccessResponse First)> BeginWatchAsync(string group, AccessRequest request, CancellationToken cancellationToken)
    {
        using var call = Begin(group, cancellationToken);
        return await BeginAsync(call, request).ConfigureAwait(false);
    }

    /// <summary>Waits for the next response to a watch.</summary>
    /// <exception cref="TimeoutException">The silo is silent, or sent nothing on this watch for <see cref="AccessProtocol.MaxSilence"/>.</exception>
    /// <exception cref="InvalidDataException">The silo sent data that is not a valid response.</exception>
    /// <exception cref="IOException">The connection to the silo was lost, or the silo ended the stream.</exception>
    public async ValueTask<AccessResponse> NextOfWatchAsync(RpcExchange<AccessResponse> exchange, string group, CancellationToken cancellationToken)
    {
        using var silence = new WaitLimit(AccessProtocol.MaxSilence, _time, cancellationToken);
        silence.EndWhen(() => SilenceOf(exchange.Peer) > _options.SilenceTimeout && MembersOf(group).HasOtherThan(exchange.Peer, PeerId));
        exchange.Progressed = silence.OnProgress;
        try
        {
            var response = await exchange.NextAsync(silence.Token).ConfigureAwait(false);
            Learn(group, response);
            return response;
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            throw new TimeoutException($"Silo {exchange.Peer} is silent.");
        }
    }

    /// <summary>Records that a silo ended a watch. The next request goes to another silo first.</summary>
    public void Fail(string group, string peer) => MembersOf(group).Fail(peer);

    /// <summary>Sets the silos that have a replica of a group. The next request goes to one of them first.</summary>
    public void Follow(string group, IEnumerable<string> addresses) => MembersOf(group).Learn(addresses);

    /// <summary>The incarnation of a group, as reported by the first silo that answered; null before the first answer.</summary>
    public string? IncarnationOf(string group) => _incarnations.GetValueOrDefault(group);

    /// <summary>Accepts answers only from this incarnation of a group from now on. Null changes nothing.</summary>
    public void Expect(string group, string? incarnation)
    {
        if (incarnation is not null)
            _incarnations[group] = incarnation;
    }

    /// <summary>Stores the cluster version and the incarnation of the group, if the response contains them.</summary>
    public void Learn(string group, AccessResponse response)
    {
        if (response.ClusterVersion > _clusterVersion)
            _clusterVersion = ClusterVersions.Of(response.ClusterVersion);
        if (response.HasIncarnation)
            _incarnations.TryAdd(group, response.Incarnation);
    }

    private ISiloTransport Transport => _silo ?? _own!.Value;

    // The seeds are read after the options were validated.
    private KnownMembers MembersOf(string group) =>
        _members.GetOrAdd(group, static (_, client) => new KnownMembers(client.Seeds, client._named?.Value), this);

    /// <summary>Searches for a silo by the names in the seeds, in the background. Null if there are no names.</summary>
    private Task<SearchResult>? Search() => _named?.Value?.JoinAsync(_own!.Value, _stopping.Token);

    /// <summary>Waits for a search, if the call knows no silo yet.</summary>
    private async ValueTask FindFirstAsync(AccessCall call, AccessFailureList failures)
    {
        if (call.Members.Named is not { Found: null } || call.Members.InOrder().Count > 0 || Search() is not { } search)
            return;
        await ((Task)search).WaitAsync(call.Deadline.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (search.IsCompleted && await search.ConfigureAwait(false) is { Silo: null } result)
        {
            Problem = result.Problem;
            failures.Add(
                nameof(_options.Seeds),
                new Failure { Kind = result.IsRefused ? FailureKind.NotAllowed : FailureKind.Unspecified, Message = result.Problem });
        }
    }

    /// <param name="waited">The part of the time limit that the caller has used already.</param>
    private AccessCall Begin(string group, CancellationToken cancellationToken, TimeSpan waited = default)
    {
        var left = TimeSpan.FromTicks(Math.Max((_options.RequestTimeout - waited).Ticks, TimeSpan.TicksPerMillisecond));
        return new(group, MembersOf(group), new WaitLimit(left, _time, _stopping.Token, cancellationToken), cancellationToken)
        {
            MaxSilence = _options.SilenceTimeout,
        };
    }

    /// <summary>Another transport reports no silence. With it, only the time limits end an attempt.</summary>
    private TimeSpan SilenceOf(string peer) => (Transport as IClientTransport)?.SilenceOf(peer) ?? TimeSpan.Zero;

    private async ValueTask<IDisposable> EnterAsync(AccessCall call)
    {
        try
        {
            await _requests.WaitAsync(call.Deadline.Token).ConfigureAwait(false);
            return new Slot(_requests);
        }
        catch (OperationCanceledException) when (!call.Cancelled.IsCancellationRequested)
        {
            throw new ReplicationBusyException($"This process had {_maxRequests} open requests, which is the limit, for {_options.RequestTimeout}. Nothing was written.");
        }
    }

    /// <summary>Asks for a session, unless another write has done so meanwhile. An unused session is harmless.</summary>
    private async ValueTask OpenAsync(RemoteSession session, AccessCall call, string table)
    {
        try
        {
            await session.Opening.WaitAsync(call.Deadline.Token).ConfigureAwait(false);
        }
        catch (OperationCanceledException) when (!call.Cancelled.IsCancellationRequested)
        {
            throw new ReplicationUnavailableException($"No silo opened a session for group '{call.Group}'. Nothing was written. {Problem}");
        }

        try
        {
            // A silo that offers no session answers the request itself. So it reads nothing, from a table that the write needs too.
            var request = table is "" or IStatesTable.TableName or LoadTable.TableName
                or Catalog.FenceTable.TableName or Catalog.ReplacementTable.TableName
                ? new AccessRequest { Read = new() { Keys = { ByteString.CopyFrom(0) }, Consistency = Consistency.Linearizable } }
                : new AccessRequest { Scan = new() { Table = table } };
            request.OpenSession = true;
            if (session.ShouldOpen)
                session.OnOpened((await AnswerAsync(call, request).ConfigureAwait(false)).Session);
        }
        finally
        {
            session.Opening.Release();
        }
    }

    private async ValueTask<AccessResponse> AnswerAsync(AccessCall call, AccessRequest request)
    {
        var (exchange, response) = await BeginAsync(call, request).ConfigureAwait(false);
        await exchange.DisposeAsync().ConfigureAwait(false);
        return response;
    }

    /// <summary>Collects the rows of all responses.</summary>
    /// <returns>Null when the connection was lost before the last response.</returns>
    private async ValueTask<List<KeyValuePair<ReadOnlyMemory<byte>, StateRecord>>?> CollectAsync(
        AccessCall call, RpcExchange<AccessResponse> exchange, AccessResponse response)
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
                using var attempt = LimitAttempt(call, exchange, write: null);
                response = await exchange.NextAsync(attempt.Token).ConfigureAwait(false);
            }
            catch (Exception error) when (error is IOException or InvalidDataException or OperationCanceledException or ObjectDisposedException)
            {
                call.Cancelled.ThrowIfCancellationRequested();
                LogFailed(error, exchange.Peer);
                return null;
            }
        }
    }

    /// <summary>Tries one silo after the other until one answers. A silent silo gets no request until it answers again.</summary>
    private async ValueTask<(RpcExchange<AccessResponse> Exchange, AccessResponse First)> BeginAsync(AccessCall call, AccessRequest request)
    {
        var failures = new AccessFailureList();
        var longest = TimeSpan.Zero;
        for (var pause = Pauses.First; ; pause = Pauses.After(pause))
        {
            await FindFirstAsync(call, failures).ConfigureAwait(false);

            // A silo without a replica may report silos that were not known before. They are asked next.
            var asked = new HashSet<string> { PeerId };
            while (!IsOver()
                && call.Members.InOrder().FirstOrDefault(silo => !asked.Contains(silo.Peer)) is { Addresses: { } addresses, Peer: var peer })
            {
                asked.Add(peer);
                var left = call.Deadline.Left;
                if (SilenceOf(peer) > _options.SilenceTimeout)
                    failures.Add(peer, "The silo is silent.");
                else if (await TryAsync(call, peer, addresses, request, failures).ConfigureAwait(false) is { } answered)
                    return answered;
                longest = TimeSpan.FromTicks(Math.Max(longest.Ticks, (left - call.Deadline.Left).Ticks));
            }

            if (failures.Doubt is null && !call.Cancelled.IsCancellationRequested && IsHere(call.Group))
                throw new ReplicationUnavailableException($"Group '{call.Group}' has moved to this silo. Nothing was written.");
            _unserved.OnFailed(call.Group, request.Propose is not null, failures.Reasons);
            if (!failures.IsFinal && !IsOver())
            {
                _ = Search();
                await Task.Delay(pause * (0.5 + (Random.Shared.NextDouble() / 2)), _time, call.Deadline.Token)
                    .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }

            call.Cancelled.ThrowIfCancellationRequested();
            if (failures.IsFinal || IsOver())
                throw failures.ToError(call.Group);
        }

        // When a change runs out of time, its outcome is unknown. So a change is not retried when the remaining time is probably too short: then the caller knows that nothing was written.
        bool IsOver() => call.Deadline.Token.IsCancellationRequested
            || (request.Propose is not null && failures.Doubt is null && longest > call.Deadline.Left);
    }

    /// <summary>Sends the request to one silo.</summary>
    /// <returns>Null when another silo, or a later retry, may succeed.</returns>
    private async ValueTask<(RpcExchange<AccessResponse> Exchange, AccessResponse First)?> TryAsync(
        AccessCall call, string peer, IReadOnlyList<string> addresses, AccessRequest request, AccessFailureList failures)
    {
        RpcExchange<AccessResponse>? exchange = null;
        AccessResponse? answer = null;
        var members = call.Members;
        try
        {
            exchange = await ConnectAsync(peer, addresses, call.Deadline.Token).ConfigureAwait(false);
            var response = await AskAsync(call, exchange, request).ConfigureAwait(false);
            Learn(call.Group, response);
            if (response.Failure is { } failure)
            {
                members.Fail(peer);
                members.Learn(failure.Members);
                if (failure.Kind == FailureKind.Rejected)
                    _unserved.OnServed(call.Group, request.Propose is not null);
                OnRefused(peer, request, failure, failures);
                return null;
            }

            members.Learn(peer, response.Members);
            if (response.Members.Count > 0)
                members.ToldAt = _time.GetTimestamp();
            answer = response;
            Problem = null;
            _unserved.OnServed(call.Group, request.Propose is not null);
            return (exchange, response);
        }
        catch (Exception error) when (error is IOException or InvalidDataException or OperationCanceledException or ObjectDisposedException)
        {
            members.Fail(peer);
            members.ToldAt = null;
            _ = Search(); // All known addresses may be old, and each one costs a ConnectTimeout.
            _unserved.OnFailed(call.Group, request.Propose is not null, $"{peer}: {Explain(error)}");
            call.Cancelled.ThrowIfCancellationRequested();
            if (exchange is { MayBeReceived: true } && request.Propose is { } write)
                OnAnswerLost(peer, write, error, failures);

            // An attempt that the caller's own time limit has ended says less than the silo's earlier answer.
            if (!call.Deadline.Token.IsCancellationRequested || !failures.Has(peer))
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

    /// <summary>Records a failure in a silo's answer. Throws if another attempt is useless.</summary>
    private void OnRefused(string peer, AccessRequest request, Failure failure, AccessFailureList failures)
    {
        if (failure.Kind == FailureKind.Repeatable && request.Propose?.Number is not null)
        {
            failures.Doubt ??= $"Silo {peer} did not finish a write.";
        }
        else if (!AccessFailures.IsWorthAnotherTry(failure.Kind))
        {
            // A rejection is the stored result of the write. Every other failure is only about this attempt.
            throw failures.Doubt is null || failure.Kind == FailureKind.Rejected
                ? AccessFailures.ToError(failure, request)
                : failures.ToUnknown(failure.Message);
        }

        failures.Add(peer, failure);
        Problem = $"{peer}: {failure.Message}";
        LogRefused(peer, failure.Kind, failure.Message);
    }

    /// <summary>Records that a silo may have received a write. Throws if the write must not be repeated.</summary>
    private static void OnAnswerLost(string peer, ProposeRequest write, Exception error, AccessFailureList failures)
    {
        var lost = $"The answer of silo {peer} to a write was lost.";
        var mayHaveCrashed = error is IOException and not StreamResetException;
        if (write.Number is not { } number || (mayHaveCrashed && ++number.LostSilos >= MaxLostSilos))
            throw new ReplicationOutcomeUnknownException($"{lost} The write may have been applied: {Explain(error)}", error);
        failures.Doubt ??= lost;
    }

    /// <summary>Limits the wait for one response. A silo that hangs must not use all the time: another one may be able to answer.</summary>
    private WaitLimit LimitAttempt(AccessCall call, RpcExchange<AccessResponse> exchange, ProposeRequest? write)
    {
        var attempts = write is null ? AttemptsOfAReadInTime : write.Number is null ? 1 : AttemptsOfAWriteInTime;
        var attempt = new WaitLimit(_options.RequestTimeout / attempts, _time, call.Deadline.Token);
        if (attempts > 1)
            attempt.EndWhen(ShouldLeave);
        call.Deadline.BeginTransfer();
        exchange.Progressed = () =>
        {
            attempt.OnProgress();
            call.Deadline.OnProgress();
        };
        return attempt;

        bool ShouldLeave()
        {
            if (SilenceOf(exchange.Peer) <= call.MaxSilence || !call.Members.HasOtherThan(exchange.Peer, PeerId))
                return false;
            call.MaxSilence *= 2;
            return true;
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

    private async ValueTask<AccessResponse> AskAsync(AccessCall call, RpcExchange<AccessResponse> exchange, AccessRequest request)
    {
        var (group, members) = (call.Group, call.Members);
        var hello = new Hello
        {
            Version = Hello.CurrentVersion,
            Cluster = _cluster,
            Group = group,
            Incarnation = IncarnationOf(group) ?? string.Empty,
            Speaks = (uint)(_replication?.NewestVersion ?? ClusterVersions.Newest),
        };
        request.TellMembers = members.ToldAt is not { } toldAt || _time.GetElapsedTime(toldAt) > TellInterval;
        request.Service = _options.ServiceId;
        request.Shards = (uint)(_configured?.CountOf(group) ?? 0);
        using var attempt = LimitAttempt(call, exchange, request.Propose);
        return await exchange.AskAsync(Token, hello, request, attempt.Token).ConfigureAwait(false);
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
