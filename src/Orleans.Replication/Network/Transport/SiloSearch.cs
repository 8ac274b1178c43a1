using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Rpc;

namespace Orleans.Replication.Network.Transport;

/// <summary>
/// Finds a silo by names. Any peer may answer at a name, so the caller proves the token, and then the peer must prove it too
/// (<see cref="ProofService"/>). Both proofs contain the two peer ids of the connection, so a peer cannot pass them on. Until
/// its proof, a peer receives no request, and none of its text is shown.
/// </summary>
/// <remarks>The connection stays open. Use it: behind a load balancer, another one may lead to another silo.</remarks>
/// <param name="names">The names. Each search looks them up again.</param>
/// <param name="token">The token.</param>
/// <param name="timeout">Maximum time for one address.</param>
/// <param name="time">The clock.</param>
internal sealed class SiloSearch(IReadOnlyList<EndPoint> names, RpcToken token, TimeSpan timeout, TimeProvider time)
{
    /// <summary>The time after which the next address is tried in parallel.</summary>
    private static readonly TimeSpan Stagger = TimeSpan.FromMilliseconds(250);

    /// <summary>How long the search goes on after it has found a silo that does not serve.</summary>
    private static readonly TimeSpan TimeForBetter = TimeSpan.FromSeconds(2);

    /// <summary>Repeated searches use the open connections.</summary>
    private readonly ConcurrentDictionary<IPEndPoint, string> _peers = new();

    /// <summary>Returns the addresses of a host.</summary>
    public Func<DnsEndPoint, CancellationToken, Task<IPAddress[]>> LookUp { get; init; } =
        static (name, cancellationToken) => Dns.GetHostAddressesAsync(name.Host, name.AddressFamily, cancellationToken);

    /// <summary>True tries the addresses of a name in a random order, so that many callers spread over the silos.</summary>
    public bool Spreads { get; init; }

    /// <summary>Returns the first silo that proves the token and serves. Without one, returns any silo that proves it.</summary>
    /// <param name="transport">A transport that has started.</param>
    /// <param name="cancellationToken">Cancels the search.</param>
    public async Task<SearchResult> FindAsync(ISiloTransport transport, CancellationToken cancellationToken)
    {
        foreach (var closed in _peers.Where(known => !transport.IsConnected(known.Value)))
            _peers.TryRemove(closed);
        using var enough = new CancellationTokenSource(Timeout.InfiniteTimeSpan, time);
        using var over = CancellationTokenSource.CreateLinkedTokenSource(enough.Token, cancellationToken);
        using var turn = new SemaphoreSlim(1);
        var results = new ConcurrentQueue<SearchResult>();
        try
        {
            await Task.WhenAll(names.Select(TryNameAsync)).ConfigureAwait(false);
        }
        catch (OperationCanceledException) when (over.IsCancellationRequested)
        {
            // A silo was found, or the caller has given up. Then it still gets the problems so far.
        }

        return results.Where(result => result.Silo is not null).MaxBy(result => result.Silo!.Serves) ?? new SearchResult(
            null,
            results.IsEmpty ? "No answer in time." : string.Join(" ", results.Select(result => result.Problem)),
            results.Any(result => result.IsRefused));

        async Task TryNameAsync(EndPoint name)
        {
            var (endPoints, problem) = await ResolveAsync(name, over.Token).ConfigureAwait(false);
            if (endPoints.Length == 0)
                results.Enqueue(Failed(name, problem));
            await Task.WhenAll(endPoints.Select(TryAsync)).ConfigureAwait(false);
        }

        async Task TryAsync(IPEndPoint endPoint)
        {
            await turn.WaitAsync(over.Token).ConfigureAwait(false);
            var attempt = AskAsync(transport, endPoint, over.Token);
            await ((Task)attempt).WaitAsync(Stagger, time, over.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (!attempt.IsCompletedSuccessfully || (await attempt.ConfigureAwait(false)).Silo is not { Serves: true })
                turn.Release();
            var result = await attempt.ConfigureAwait(false);
            results.Enqueue(result);
            if (result.Silo is { Serves: true })
                await over.CancelAsync().ConfigureAwait(false);
            else if (result.Silo is not null)
                enough.CancelAfter(TimeForBetter);
        }
    }

    private async Task<(IPEndPoint[] EndPoints, string Problem)> ResolveAsync(EndPoint name, CancellationToken cancellationToken)
    {
        if (name is not DnsEndPoint host)
            return ([(IPEndPoint)name], "");
        try
        {
            // The system's resolver cannot always be cancelled.
            var addresses = (await LookUp(host, cancellationToken).WaitAsync(cancellationToken).ConfigureAwait(false)).Distinct().ToArray();
            if (Spreads)
                Random.Shared.Shuffle(addresses);

            // By default, a silo listens only on IPv4.
            var ordered = addresses.OrderBy(address => address.AddressFamily != AddressFamily.InterNetwork);
            return ([.. ordered.Select(address => new IPEndPoint(address, host.Port))], "The name has no address.");
        }
        catch (Exception error) when (error is SocketException or ArgumentException)
        {
            return ([], $"The name cannot be resolved ({error.Message}).");
        }
    }

    private async Task<SearchResult> AskAsync(ISiloTransport transport, IPEndPoint endPoint, CancellationToken cancellationToken)
    {
        using var deadline = new CancellationTokenSource(timeout, time);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(deadline.Token, cancellationToken);
        try
        {
            if (!_peers.TryGetValue(endPoint, out var peer) || !transport.IsConnected(peer))
                _peers[endPoint] = peer = await transport.FindPeerAsync(endPoint, either.Token).ConfigureAwait(false);
            return peer == transport.PeerId
                ? Failed(endPoint, "The peer has the identity of this process. Use another one.", isRefused: true)
                : await ProveAsync(transport, endPoint, peer, either.Token).ConfigureAwait(false);
        }
        catch (Exception error) when (error is ServiceRefusedException or PeerRefusedException)
        {
            return Failed(endPoint, $"The peer does not authenticate with a token. Set {token.Option} on the silos.");
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            return Failed(endPoint, $"No answer within {timeout.TotalSeconds:0.#} s.");
        }
        catch (Exception error) when (error is IOException or InvalidDataException)
        {
            return Failed(endPoint, error switch
            {
                { InnerException: SocketException socket } => $"{socket.Message}.",
                HandshakeFailedException => "No silo answers there. Write the port of the silos' ListenAddresses or Discovery.",
                _ => $"The connection failed or was closed. Check that the silo runs, and has an {token.Option}.",
            });
        }
    }

    private async Task<SearchResult> ProveAsync(ISiloTransport transport, IPEndPoint endPoint, string peer, CancellationToken cancellationToken)
    {
        ProofReply reply;
        var exchange = await transport.OpenAsync<ProofReply>(peer, cancellationToken).ConfigureAwait(false);
        await using (exchange.ConfigureAwait(false))
        {
            reply = await exchange.AskAsync(token, new Hello { Version = Hello.CurrentVersion }, new ProofRequest(), cancellationToken)
                .ConfigureAwait(false);
        }

        if (reply.Failure is { Kind: FailureKind.NotAllowed })
            return Failed(endPoint, $"The silo has another {token.Option}, or none. Write the same one on both.", isRefused: true);
        if (reply.Failure is { } failure)
            return Failed(endPoint, $"The peer refused the request ({failure.Kind}).");
        if (token.IsProof(reply.Token, peer, transport.PeerId))
            return new(new FoundSilo(peer, Multiaddr.FromTcp(endPoint).WithPeerId(PeerId.Parse(peer)).ToString(), reply.Serves), "", false);
        await transport.DisconnectAsync(peer).ConfigureAwait(false);
        return Failed(endPoint, $"Peer {peer} does not know the {token.Option}, so it is not a silo of this cluster.", isRefused: true);
    }

    private static SearchResult Failed(EndPoint at, string problem, bool isRefused = false) =>
        new(null, $"{SiloSeeds.Show(at)}: {problem}", isRefused);
}

/// <summary>A silo that has proven the token.</summary>
/// <param name="Peer">Its peer id.</param>
/// <param name="Address">The address at which it has answered, with its peer id.</param>
/// <param name="Serves">False while it starts, or knows no leader.</param>
internal sealed record FoundSilo(string Peer, string Address, bool Serves);

/// <param name="Silo">Null if no silo has proven the token.</param>
/// <param name="Problem">Without a silo: each address with its reason.</param>
/// <param name="IsRefused">Without a silo: true if a peer has another token. Then a retry is probably useless.</param>
internal sealed record SearchResult(FoundSilo? Silo, string Problem, bool IsRefused);
