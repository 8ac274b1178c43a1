using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.Rpc;

namespace Orleans.Replication.Cli;

/// <summary>Sends requests to one running silo over libp2p. <see cref="SiloDial"/> finds and verifies it.</summary>
internal sealed class AdminClient : IAsyncDisposable
{
    private readonly PeerIdentity _identity;
    private readonly string? _identityFile;
    private readonly Libp2pHost _host;
    private readonly PeerId _silo;
    private readonly RpcToken _token;
    private readonly Hello _hello;
    private readonly TimeSpan _timeout;

    private AdminClient(PeerIdentity identity, string? identityFile, Libp2pHost host, PeerId silo, RpcToken token, Hello hello, TimeSpan timeout)
    {
        _identity = identity;
        _identityFile = identityFile;
        _host = host;
        _silo = silo;
        _token = token;
        _hello = hello;
        _timeout = timeout;
    }

    /// <summary>Maximum time for each response of the silo.</summary>
    public TimeSpan Timeout => _timeout;

    /// <summary>The group of the requests; empty for all groups.</summary>
    public string Group => _hello.Group;

    /// <summary>The peer id of the silo.</summary>
    public PeerId Silo => _silo;

    /// <exception cref="AdminException">The silo cannot be reached.</exception>
    public static Task<AdminClient> ConnectAsync(
        Multiaddr at, string? identityFile, RpcToken token, string group, TimeSpan timeout, CancellationToken cancellationToken) =>
        ConnectAsync(SiloSeeds.Parse([at.ToString()]), identityFile, token, group, timeout, cancellationToken);

    /// <summary>Connects to one of several silos. The addresses with a peer id are tried first, in their order.</summary>
    /// <exception cref="AdminException">No silo can be reached, or none proves the token.</exception>
    public static async Task<AdminClient> ConnectAsync(
        SiloSeeds at, string? identityFile, RpcToken token, string group, TimeSpan timeout, CancellationToken cancellationToken)
    {
        if (identityFile is not null && !File.Exists(identityFile))
            throw new ArgumentException($"The identity file '{identityFile}' does not exist. Create it with 'orleans-replication keygen --data DIR', and add its peer id to the silo's Administrators.");
        var identity = identityFile is null ? PeerIdentity.Generate() : PeerIdentity.LoadOrCreate(identityFile);
        var limit = TimeSpan.FromSeconds(Math.Clamp(timeout.TotalSeconds, 10, 24 * 60 * 60)); // No step may end before --timeout.
        var host = new Libp2pHost(new Libp2pOptions
        {
            Identity = identity,
            IdentifyOnConnect = at.Names.Count == 0,
            DialTimeout = limit,
            HandshakeTimeout = limit,
            NegotiationTimeout = limit,
            Yamux = { KeepAliveTimeout = limit },
        });
        try
        {
            await host.StartAsync(cancellationToken).ConfigureAwait(false);
            var silo = await SiloDial.ConnectAsync(host, at, token, timeout, cancellationToken).ConfigureAwait(false);
            return new(identity, identityFile, host, silo, token, new Hello { Version = Hello.CurrentVersion, Group = group }, timeout);
        }
        catch
        {
            await host.DisposeAsync().ConfigureAwait(false);
            identity.Dispose();
            throw;
        }
    }

    /// <summary>Connects to another silo, with the same identity file, token and time limit.</summary>
    /// <exception cref="AdminException">The silo cannot be reached.</exception>
    public Task<AdminClient> ConnectToAsync(Multiaddr at, CancellationToken cancellationToken) => ConnectAsync(at, _identityFile, _token, Group, _timeout, cancellationToken);

    /// <summary>Sends a request, and waits for the response.</summary>
    /// <exception cref="AdminException">The silo refused or failed, or the connection was lost.</exception>
    public Task<AdminResponse> AskAsync(AdminRequest request, CancellationToken cancellationToken) => AskAsync(request, Group, null, cancellationToken);

    /// <summary>Sends a request for a group, and writes the received bytes to <paramref name="destination"/>.</summary>
    /// <exception cref="AdminException">The silo refused or failed, or the connection was lost.</exception>
    public async Task<AdminResponse> AskAsync(AdminRequest request, string group, Stream? destination, CancellationToken cancellationToken)
    {
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        try
        {
            deadline.CancelAfter(_timeout);
            var connections = new Libp2pConnectionFactory(_host, new ProtocolId(RpcExchange<AdminResponse>.Protocol));
            var stream = await connections.ConnectAsync(new PeerEndPoint(_silo), deadline.Token).ConfigureAwait(false);
            var exchange = new RpcExchange<AdminResponse>(
                _host.PeerId.ToString(), _silo.ToString(), stream, token => connections.ConnectAsync(new PeerEndPoint(_silo), token));
            await using var closing = exchange.ConfigureAwait(false);
            exchange.Progressed = () => deadline.CancelAfter(_timeout);
            var response = await exchange.AskAsync(_token, new Hello(_hello) { Group = group }, request, deadline.Token).ConfigureAwait(false);
            while (response.KindCase == AdminResponse.KindOneofCase.Chunk)
            {
                // The time limit applies to each response, and not to the destination.
                deadline.CancelAfter(System.Threading.Timeout.InfiniteTimeSpan);
                if (destination is not null)
                    await destination.WriteAsync(response.Chunk.Memory, cancellationToken).ConfigureAwait(false);
                deadline.CancelAfter(_timeout);
                response = await exchange.NextAsync(deadline.Token).ConfigureAwait(false);
            }

            return response.Failure is { } failure ? throw Failed(failure) : response;
        }
        catch (ServiceRefusedException error)
        {
            throw new AdminException(ExitCodes.NotDone, NotServed(), error);
        }
        catch (OperationCanceledException error) when (!cancellationToken.IsCancellationRequested)
        {
            throw new AdminException(ExitCodes.Unavailable, $"Silo {_silo} did not answer within {_timeout.TotalSeconds} s (--timeout). The request may still have an effect.", error);
        }
        catch (Exception error) when (error is IOException or InvalidDataException)
        {
            throw new AdminException(ExitCodes.Unavailable, $"The connection with silo {_silo} was lost: {error.Message} The request may still have an effect.", error);
        }
    }

    public async ValueTask DisposeAsync()
    {
        await _host.DisposeAsync().ConfigureAwait(false);
        _identity.Dispose();
    }

    private string NotServed() =>
        $"Silo {_silo} does not accept admin requests from peer {_identity.PeerId}. Add this peer id to the silo's Administrators (--identity selects your peer id), or set the silo's AdminToken.";

    private static AdminException Failed(Failure failure) => new(
        failure.Kind switch
        {
            FailureKind.Invalid or FailureKind.NoGroup or FailureKind.Unreadable => ExitCodes.WrongArguments,
            FailureKind.Unavailable or FailureKind.Busy or FailureKind.DiskFull => ExitCodes.Unavailable,
            _ => ExitCodes.NotDone,
        },
        failure.Message);
}

/// <summary>The silo did not complete the request.</summary>
internal sealed class AdminException(int exitCode, string message, Exception? innerException = null) : Exception(message, innerException)
{
    public int ExitCode => exitCode;
}
