using System.Collections.Concurrent;
using Google.Protobuf;
using Microsoft.AspNetCore.Connections;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Rpc;

namespace Orleans.Replication.Network.Rpc;

/// <summary>
/// Serves the requests of one service. Each request has its own stream. The stream is reset, and the request ends, if the
/// caller cancels or is silent, or if an unauthenticated caller is displaced by a new one.
/// </summary>
internal sealed class RpcEndpoint<TRequest, TResponse>(RpcService<TRequest, TResponse> service, RpcHost host)
    where TRequest : class, IMessage<TRequest>, new()
    where TResponse : class, IRpcResponse<TResponse>, new()
{
    /// <summary>Maximum size of a hello, which contains a proof and some names.</summary>
    private const int MaxHelloBytes = 8 << 10;

    /// <summary>The most refusals that are logged in a minute, so that strangers cannot fill the log.</summary>
    private const int MaxLoggedRefusals = 1024;

    /// <summary>Maximum number of streams whose callers have not authenticated, also for a service with very many streams.</summary>
    private const int MaxUnauthenticated = 1024;

    /// <summary>Replaces <see cref="TransferTimeout"/> for the hello of an unknown peer, and after a refusal.</summary>
    private static readonly TimeSpan HelloTimeout = TimeSpan.FromSeconds(5);

    /// <summary>
    /// Maximum silence during the transfer of a message. The time to create the answer has its own limits, in the options
    /// of the group.
    /// </summary>
    private static readonly TimeSpan TransferTimeout = TimeSpan.FromSeconds(30);

    private readonly ByteBudget _budget = new(service.MaxHeldBytes);
    private readonly RequestRate _rate = new(service.MaxRequestsPerSecond, host.Time);
    private readonly UnauthenticatedStreams _unauthenticated = new(Math.Min(service.MaxStreams / 4, MaxUnauthenticated));
    private readonly OpenStreams _open = new(service.MaxStreams, service.MaxStreamsPerPeer);
    private readonly ConcurrentDictionary<(string Peer, FailureKind Reason, LogLevel Level), bool> _logged = new();
    private long _loggedSince = host.Time.GetTimestamp();

    /// <summary>Offers the service to the peers that may open its streams.</summary>
    public void Register(ISiloTransport transport) => transport.Serve(RpcExchange<TResponse>.Protocol, peer => host.MayOpen(service.Callers, peer), ServeAsync);

    private async Task ServeAsync(string peer, ConnectionContext stream)
    {
        if (!_open.TryEnter(peer))
        {
            host.CountRefusal(TResponse.Service, FailureKind.Busy);
            stream.Abort();
            return;
        }

        var messages = new RpcStream(stream.Transport);
        _unauthenticated.Add(stream);
        try
        {
            var last = await AnswerAsync(peer, stream, messages).ConfigureAwait(false);
            if (last is not null)
            {
                using var share = _budget.TryTake(last.CalculateSize()); // It is sent also when there is no room.
                await SendAsync(stream, messages, last).ConfigureAwait(false);
            }

            // The end of a long answer may still be on its way.
            await stream.Transport.Output.CompleteAsync().ConfigureAwait(false);
            var limit = last?.Failure is null ? TransferTimeout : HelloTimeout;
            await WithinAsync(stream, messages, limit, messages.WaitForEndAsync(MaxHelloBytes + service.MaxRequestBytes, stream.ConnectionClosed))
                .ConfigureAwait(false);
        }
        catch (Exception error) when (error is IOException or OperationCanceledException)
        {
            host.LogGone(error, peer, TResponse.Service);
            stream.Abort();
        }
        finally
        {
            _unauthenticated.Remove(stream);
            _open.Leave(peer);
        }
    }

    /// <returns>The last response, or the failure; null if the service has sent all responses itself.</returns>
    private async ValueTask<TResponse?> AnswerAsync(string peer, ConnectionContext stream, RpcStream messages)
    {
        var gone = stream.ConnectionClosed;
        RpcCall<TResponse>? call = null;
        try
        {
            // On a full link, a hello waits behind the other streams of its connection.
            var limit = host.Connections.IsTrusted(peer) ? TransferTimeout : HelloTimeout;
            var hello = await WithinAsync(stream, messages: null, limit, messages.ReadAsync<Hello>(MaxHelloBytes, gone)).ConfigureAwait(false)
                ?? new Hello();
            host.RequireRight(service.Callers, peer, hello); // First, so that callers without rights cannot use up the rate of the others.
            if (!_rate.TryTake())
                throw new RpcException(FailureKind.Busy, "Too many requests. Retry later.");
            var group = host.Admit(service, peer, hello);
            if (!service.Callers.Everyone)
                _unauthenticated.Remove(stream);

            var length = await WithinAsync(stream, messages, limit, messages.ReadLengthAsync(service.MaxRequestBytes, gone)).ConfigureAwait(false)
                ?? throw new InvalidDataException("The stream ended before the request.");
            using var share = Hold(length);
            var request = await WithinAsync(stream, messages, TransferTimeout, messages.ReadBodyAsync<TRequest>(length, gone)).ConfigureAwait(false);

            // The caller may have been removed from the group while it sent the request.
            if (service.Callers.Members)
                host.RequireRight(service.Callers, peer, hello);
            host.NotePreviousSecret(service.Callers, peer, hello);
            host.Count(TResponse.Service, service.KindOf(request));
            call = new RpcCall<TResponse>(peer, hello.Group, group, SendPartAsync, stream)
            {
                Speaks = Raft.Model.ClusterVersions.Of(hello.Speaks),
                Proof = hello.Token,
            };
            call.RequireVersion(Raft.Model.ClusterVersions.Oldest, "The caller");
            return await service.AnswerAsync(call, request, gone).ConfigureAwait(false);
        }
        catch (Exception error) when (error is not OperationCanceledException && (call is not null || error is not IOException))
        {
            // Until the request is here, an IOException means that the caller has gone.
            return new TResponse { Failure = Describe(error, call, peer) };
        }

        async ValueTask SendPartAsync(TResponse response)
        {
            using var share = Hold(response.CalculateSize());
            await SendAsync(stream, messages, response).ConfigureAwait(false);
        }
    }

    private Failure Describe(Exception error, RpcCall<TResponse>? call, string peer)
    {
        if (call is null)
        {
            var refusal = error is InvalidDataException ? new Failure { Kind = FailureKind.Malformed, Message = error.Message } : RpcFailures.Describe(error, mayHaveChanged: false);
            host.CountRefusal(TResponse.Service, refusal.Kind);
            var level = error is ReplicationUnavailableException or RpcException { IsRoutine: true } ? LogLevel.Information : LogLevel.Warning;
            if (error is not ReplicaElsewhereException && HasRoomInLog() && _logged.TryAdd((peer, refusal.Kind, level), true))
                host.LogRefused(level, peer, TResponse.Service, refusal.Message);
            return refusal;
        }

        if (!RpcFailures.IsExpected(error))
            host.LogFailed(error, peer, TResponse.Service);
        return RpcFailures.Describe(error, call.MayHaveChanged);
    }

    private bool HasRoomInLog()
    {
        if (_logged.Count < MaxLoggedRefusals)
            return true;
        if (host.Time.GetElapsedTime(Volatile.Read(ref _loggedSince)) < TimeSpan.FromMinutes(1))
            return false;
        Volatile.Write(ref _loggedSince, host.Time.GetTimestamp());
        _logged.Clear();
        return true;
    }

    private IDisposable Hold(long bytes) =>
        _budget.TryTake(bytes) ?? throw new RpcException(FailureKind.Busy, "The silo holds too many bytes of requests and answers at this moment. Retry later.");

    private async ValueTask SendAsync(ConnectionContext stream, RpcStream messages, TResponse response)
    {
        try
        {
            var sending = messages.WriteAsync(RpcStream.Frame(response), stream.ConnectionClosed);
            await WithinAsync(stream, messages, TransferTimeout, sending).ConfigureAwait(false);
        }
        catch (IOException error)
        {
            throw new OperationCanceledException("The caller has gone.", error, stream.ConnectionClosed);
        }
    }

    /// <summary>
    /// Waits for a transfer, with a time limit. After the limit, the stream is reset, which ends the transfer. The limit starts
    /// again whenever <paramref name="messages"/> makes progress.
    /// </summary>
    private async ValueTask<T> WithinAsync<T>(ConnectionContext stream, RpcStream? messages, TimeSpan limit, ValueTask<T> transfer)
    {
        using var timer = host.Time.CreateTimer(static stream => ((ConnectionContext)stream!).Abort(), stream, limit, Timeout.InfiniteTimeSpan);
        messages?.Progressed = () => timer.Change(limit, Timeout.InfiniteTimeSpan);
        try
        {
            return await transfer.ConfigureAwait(false);
        }
        finally
        {
            messages?.Progressed = null;
        }
    }
}
