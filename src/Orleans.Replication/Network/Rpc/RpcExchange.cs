using System.Runtime.CompilerServices;
using Google.Protobuf;
using Microsoft.AspNetCore.Connections;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Rpc;

namespace Orleans.Replication.Network.Rpc;

/// <summary>The type of a service's responses. It also defines the name of the service, so that caller and silo use the same protocol id.</summary>
internal interface IRpcResponse<TSelf> : IMessage<TSelf>
    where TSelf : IRpcResponse<TSelf>
{
    /// <summary>The name of the service, as used in its protocol id, in metrics and in log messages.</summary>
    static abstract string Service { get; }

    /// <summary>Maximum bytes of a response.</summary>
    static abstract int MaxBytes { get; }

    /// <summary>The reason why the request failed; null for a successful response.</summary>
    Failure? Failure { get; set; }
}

internal sealed partial class Hello
{
    /// <summary>The protocol version. Caller and silo must have the same one.</summary>
    public const uint CurrentVersion = 1;
}

/// <summary>The caller's end of one request to one silo.</summary>
/// <param name="self">The peer id of this process.</param>
/// <param name="peer">The silo.</param>
/// <param name="stream">A stream of <see cref="Protocol"/> to the silo. The exchange owns it.</param>
/// <param name="reopen">Opens another such stream, to try another value of a secret.</param>
internal sealed class RpcExchange<TResponse>(
    string self, string peer, ConnectionContext stream, Func<CancellationToken, ValueTask<ConnectionContext>>? reopen = null)
    : IAsyncDisposable
    where TResponse : class, IRpcResponse<TResponse>, new()
{
    private ConnectionContext _stream = stream;
    private RpcStream _messages = new(stream.Transport);
    private bool _staysOpen;

    /// <summary>The protocol id of the service.</summary>
    public static string Protocol { get; } = $"/orleans-replication/{TResponse.Service}/1.0.0";

    /// <summary>The silo.</summary>
    public string Peer => peer;

    /// <summary>False while it is certain that the silo has not received the request.</summary>
    public bool MayBeReceived { get; private set; }

    /// <inheritdoc cref="RpcStream.Progressed"/>
    public Action? Progressed { set => _messages.Progressed = value; }

    /// <summary>Sends a request, and then uses its stream for something else.</summary>
    /// <param name="secret">The secret of the silo's service; null for none.</param>
    /// <param name="hello">The cluster and the group of the request.</param>
    /// <param name="request">The request.</param>
    /// <param name="cancellationToken">Cancels the request.</param>
    /// <returns>The stream after the first response. The caller owns it.</returns>
    /// <exception cref="IOException">The silo refused the request, or is lost.</exception>
    public async ValueTask<ConnectionContext> ConnectAsync(RpcToken? secret, Hello hello, IMessage request, CancellationToken cancellationToken)
    {
        try
        {
            _staysOpen = true;
            var response = await AskAsync(secret, hello, request, cancellationToken).ConfigureAwait(false);
            return response.Failure is { } failure ? throw new IOException($"Silo {peer} refused the connection: {failure.Message}") : _stream;
        }
        catch
        {
            await DisposeAsync().ConfigureAwait(false);
            throw;
        }
    }

    /// <summary>Sends the request with each value of a secret, until the silo accepts one. A refused request has no effect.</summary>
    /// <inheritdoc cref="AskAsync(string, Hello, IMessage, CancellationToken)"/>
    public async ValueTask<TResponse> AskAsync(RpcToken? secret, Hello hello, IMessage request, CancellationToken cancellationToken)
    {
        var values = secret?.ValuesFor(peer) ?? [];
        var response = await AskAsync(values.Count > 0 ? values[0] : null, hello, request, cancellationToken).ConfigureAwait(false);
        for (var i = 1; i < values.Count && reopen is not null && response.Failure?.Kind == FailureKind.NotAllowed; i++)
        {
            MayBeReceived = false;
            var refused = _stream;
            refused.Abort();
            _stream = await reopen(cancellationToken).ConfigureAwait(false);
            _messages = new(_stream.Transport) { Progressed = _messages.Progressed };
            await refused.DisposeAsync().ConfigureAwait(false);
            response = await AskAsync(values[i], hello, request, cancellationToken).ConfigureAwait(false);
            if (response.Failure?.Kind != FailureKind.NotAllowed)
                secret!.Remember(peer, values[i]);
        }

        return response;
    }

    /// <summary>Sends the request, and waits for the first response. It may be a failure.</summary>
    /// <param name="secret">The secret of the silo's service; null for none. Only a proof is sent.</param>
    /// <param name="hello">The cluster and the group of the request.</param>
    /// <param name="request">The request.</param>
    /// <param name="cancellationToken">Gives up.</param>
    /// <exception cref="ServiceRefusedException">The silo does not offer the service to this peer.</exception>
    /// <exception cref="InvalidDataException">The silo sent something else than a response.</exception>
    /// <exception cref="IOException">The silo is lost, or ended the stream.</exception>
    [OverloadResolutionPriority(1)] // For null.
    public async ValueTask<TResponse> AskAsync(string? secret, Hello hello, IMessage request, CancellationToken cancellationToken)
    {
        if (hello.Speaks == 0)
            hello.Speaks = Raft.Model.ClusterVersions.Newest;
        hello.Token = RpcToken.Prove(secret, self, peer);
        MayBeReceived = true;
        using var answered = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        var sending = SendAsync(RpcStream.Frame(hello, request), answered.Token);
        try
        {
            return await NextAsync(cancellationToken).ConfigureAwait(false);
        }
        catch (UnsupportedProtocolException error)
        {
            MayBeReceived = false; // The silo has dropped the bytes unread.
            throw new ServiceRefusedException($"Silo {peer} does not offer the service '{TResponse.Service}' to this process.", error);
        }
        finally
        {
            // A silo that refuses a request does not read it to the end.
            await answered.CancelAsync().ConfigureAwait(false);
            await sending.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>Waits for the next response.</summary>
    /// <inheritdoc cref="AskAsync(string, Hello, IMessage, CancellationToken)" path="/exception"/>
    public async ValueTask<TResponse> NextAsync(CancellationToken cancellationToken) =>
        await _messages.ReadAsync<TResponse>(TResponse.MaxBytes, cancellationToken).ConfigureAwait(false)
            ?? throw new EndOfStreamException("The silo ended the stream without an answer.");

    /// <summary>Ends the request on both sides.</summary>
    public async ValueTask DisposeAsync()
    {
        _stream.Abort();
        await _stream.DisposeAsync().ConfigureAwait(false);
    }

    private async Task SendAsync(byte[] frame, CancellationToken cancellationToken)
    {
        await _messages.WriteAsync(frame, cancellationToken).ConfigureAwait(false);
        if (!_staysOpen)
            await _stream.Transport.Output.CompleteAsync().ConfigureAwait(false);
    }
}
