using System.Net;
using System.Net.Sockets;
using Orleans.Replication.Libp2p.Diagnostics;
using Orleans.Replication.Libp2p.Transport;

namespace Orleans.Replication.Libp2p.Swarm;

/// <summary>
/// Dials peers by their ids. Resolves the names in a peer's addresses, then dials several addresses in parallel, until one leads to a connection with
/// this peer. Direct addresses are dialled first, then addresses through relays.
/// </summary>
/// <param name="swarm">The shared parts of the host.</param>
/// <param name="self">The peer id of this host.</param>
/// <param name="connections">The existing connections.</param>
/// <param name="addresses">The known addresses of peers.</param>
/// <param name="resolver">Resolves names in addresses.</param>
/// <param name="upgrader">Secures and multiplexes the sockets.</param>
/// <param name="connectThrough">Asks a relay for a connection with a peer.</param>
/// <param name="register">Adds a new connection to the host. Throws when the connection is refused.</param>
/// <param name="stopping">Cancelled when the host stops. A dial may continue after its caller has cancelled.</param>
internal sealed class Dialer(
    SwarmContext swarm,
    PeerId self,
    ConnectionTable connections,
    AddressBook addresses,
    AddressResolver resolver,
    Upgrader upgrader,
    Func<Libp2pConnection, PeerId, CancellationToken, Task<RelayedConnection>> connectThrough,
    Action<Libp2pConnection> register,
    CancellationToken stopping)
{
    /// <summary>Ends a long chain of <c>/dnsaddr</c> names. A single look-up ends earlier, at the time limit of the resolver.</summary>
    private static readonly TimeSpan MaxResolveTime = TimeSpan.FromMinutes(2);

    private readonly Lock _lock = new();
    private readonly Dictionary<PeerId, Task<Libp2pConnection>> _underWay = [];

    /// <summary>Returns the existing connection with a peer. Otherwise waits for the running dial to the peer, or starts one.</summary>
    /// <param name="peer">The peer.</param>
    /// <param name="further">Addresses of the peer that are not in the address book. Ignored when a dial to the peer is running.</param>
    /// <param name="tracker">Tracks the task of the dial.</param>
    /// <param name="cancellationToken">Cancels the waiting. The dial continues until its timeout.</param>
    internal ValueTask<Libp2pConnection> ConnectAsync(PeerId peer, IReadOnlyList<Multiaddr> further, TaskTracker tracker, CancellationToken cancellationToken)
    {
        if (connections.TryGetBest(peer, out var connection))
            return new(connection);

        Task<Libp2pConnection>? dial;
        lock (_lock)
        {
            if (!_underWay.TryGetValue(peer, out dial))
            {
                // Check again. A dial adds its connection to the table before it ends, so a dial that has ended since the first check is found here.
                if (connections.TryGetBest(peer, out connection))
                    return new(connection);

                dial = Task.Run(() => DialAndForgetAsync(peer, further, tracker), CancellationToken.None);
                _underWay.Add(peer, dial);
                tracker.Run(async () => await ((Task)dial).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing));
            }
        }

        return new(dial.WaitAsync(cancellationToken));
    }

    /// <summary>Connects with the peer at an endpoint, whatever its id.</summary>
    internal async Task<Libp2pConnection> ConnectAsync(IPEndPoint endPoint, CancellationToken cancellationToken)
    {
        using var either = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, stopping);
        try
        {
            var connection = await DialAsync(endPoint, expected: null, either.Token).ConfigureAwait(false);
            register(connection);
            return connection;
        }
        catch (SocketException error)
        {
            throw new Libp2pException($"{Multiaddr.FromTcp(endPoint)}: {error.Message}", error);
        }
    }

    /// <summary>Dials the direct addresses of a peer that is connected through a relay. Returns false when none of them leads to the peer.</summary>
    internal async Task<bool> TryDialDirectlyAsync(PeerId peer, IReadOnlyList<Multiaddr> further, CancellationToken cancellationToken)
    {
        using var resolving = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, stopping);
        var (resolved, _, _) = await WaitAsync(Resolve(peer, further, resolving.Token), MaxResolveTime).ConfigureAwait(false);
        await resolving.CancelAsync().ConfigureAwait(false);
        var direct = resolved.Where(address => address.Relay is null).ToArray();
        var race = new DialRace(swarm, direct, direct.Length, (address, token) => DialAsync(peer, address, token), register);
        await race.RunAsync(cancellationToken).ConfigureAwait(false);
        return await race.Result.ConfigureAwait(false) is not null;
    }

    /// <summary>Opens one more connection with a peer, from a listen endpoint of this host.</summary>
    /// <exception cref="IOException">The handshake failed, the peer did not answer, or the connection is refused.</exception>
    /// <exception cref="SocketException">The peer cannot be reached, or an earlier connection still has these ports.</exception>
    internal async Task<Libp2pConnection> DialFromAsync(IPEndPoint local, IPEndPoint remote, PeerId peer, CancellationToken cancellationToken)
    {
        var socket = await ConnectAsync(remote, local, cancellationToken).ConfigureAwait(false);
        var connection = await UpgradeAsync(socket, peer, cancellationToken).ConfigureAwait(false);
        register(connection);
        return connection;
    }

    private async Task<Libp2pConnection> DialAndForgetAsync(PeerId peer, IReadOnlyList<Multiaddr> further, TaskTracker tracker)
    {
        using var activity = Activities.StartDial(peer);
        try
        {
            var connection = await DialAsync(peer, further, tracker).ConfigureAwait(false);
            swarm.Metrics.DialEnded(error: null);
            return connection;
        }
        catch (Exception error)
        {
            swarm.Metrics.DialEnded(error);
            activity.Fail(error);
            throw;
        }
        finally
        {
            lock (_lock)
                _underWay.Remove(peer);
        }
    }

    private async Task<Libp2pConnection> DialAsync(PeerId peer, IReadOnlyList<Multiaddr> further, TaskTracker tracker)
    {
        if (swarm.Options.Gater?.AllowPeerDial(peer) == false)
            throw new PeerNotAllowedException(peer);

        using var resolving = CancellationTokenSource.CreateLinkedTokenSource(stopping);
        try
        {
            // A slow name does not hold up the other addresses for longer than DialTimeout. If they fail, the dial waits for it.
            List<Exception> failures = [];
            var pending = Resolve(peer, further, resolving.Token);
            foreach (var limit in new[] { swarm.Options.DialTimeout, MaxResolveTime })
            {
                (var resolved, var unresolved, pending) = await WaitAsync(pending, limit).ConfigureAwait(false);
                failures.AddRange(unresolved);
                var race = StartRace(peer, resolved, tracker);
                if (await race.Result.ConfigureAwait(false) is { } connection)
                    return connection;
                stopping.ThrowIfCancellationRequested();
                failures.AddRange(race.Failures);
                if (pending.Length == 0)
                    break;
            }

            throw Failure(peer, [.. failures, .. pending.Select(_ => new Libp2pException("A name was not resolved in time."))]);
        }
        finally
        {
            await resolving.CancelAsync().ConfigureAwait(false);
        }
    }

    private DialRace StartRace(PeerId peer, IReadOnlyList<Multiaddr> resolved, TaskTracker tracker)
    {
        var direct = resolved.Where(address => address.Relay is null).ToArray();
        var relays = resolved.Select(address => address.Relay).OfType<Multiaddr>().ToLookup(relay => relay.PeerId!.Value);
        var race = new DialRace(
            swarm,
            [.. direct, .. relays.Select(relay => relay.First().Encapsulate(RelayedConnection.Circuit))],
            direct.Length,
            (address, token) => address.Relay is { PeerId: { } relay }
                ? DialThroughRelayAsync(peer, relay, [.. relays[relay]], tracker, token)
                : DialAsync(peer, address, token),
            register);
        _ = tracker.Run(() => race.RunAsync(stopping)); // The race continues after the first connection, to end the other attempts.
        return race;
    }

    /// <summary>Starts to resolve the names in all addresses in parallel.</summary>
    private Task<IReadOnlyList<Multiaddr>>[] Resolve(PeerId peer, IReadOnlyList<Multiaddr> further, CancellationToken cancellationToken) =>
        [.. addresses.Get(peer).Concat(further).Select(address => resolver.ResolveAsync(peer, address, cancellationToken).AsTask())];

    /// <summary>Waits for resolutions, at most for a limit. A name that cannot be resolved counts as a failed address.</summary>
    private async Task<(Multiaddr[] Resolved, Exception[] Failures, Task<IReadOnlyList<Multiaddr>>[] Pending)> WaitAsync(
        Task<IReadOnlyList<Multiaddr>>[] resolutions, TimeSpan limit)
    {
        await ((Task)Task.WhenAll(resolutions)).WaitAsync(limit, swarm.Time, stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        stopping.ThrowIfCancellationRequested();
        var ended = resolutions.ToLookup(resolution => resolution.IsCompleted);
        return (
            [.. ended[true].Where(resolution => resolution.IsCompletedSuccessfully).SelectMany(resolution => resolution.Result).Distinct()],
            [.. ended[true].Where(resolution => !resolution.IsCompletedSuccessfully).Select(FailureOf)],
            [.. ended[false]]);

        static Exception FailureOf(Task<IReadOnlyList<Multiaddr>> resolution) =>
            resolution.Exception?.InnerException ?? new Libp2pException("A name was not resolved in time.");
    }

    private static Exception Failure(PeerId peer, List<Exception> failures) => failures switch
    {
        [] => new DialFailedException(peer, $"No address of peer {peer} is known. Add one to the address book."),
        [PeerIdMismatchException or PeerNotAllowedException or PeerRefusedException or ResourceLimitExceededException] => failures[0],
        [var only] => new DialFailedException(peer, $"Dialling peer {peer} failed: {only.Message}", only),
        _ => new DialFailedException(
            peer,
            $"Dialling peer {peer} failed at {failures.Count} addresses: {string.Join(" | ", failures.Select(failure => failure.Message))}",
            new AggregateException(failures)),
    };

    private async Task<Libp2pConnection> DialAsync(PeerId peer, Multiaddr address, CancellationToken cancellationToken)
    {
        if (!address.TryGetTcpEndPoint(out var endPoint))
            throw new Libp2pException($"{address} is not a TCP address, or the address of a relay followed by /p2p-circuit. This host supports no others.");
        if (swarm.Options.Gater?.AllowAddressDial(peer, address) == false)
            throw new PeerNotAllowedException(peer, address);

        return await DialAsync((IPEndPoint)endPoint, peer, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Connects with a relay, if it is not connected yet, and dials the peer through it.</summary>
    private async Task<Libp2pConnection> DialThroughRelayAsync(
        PeerId peer, PeerId relay, IReadOnlyList<Multiaddr> relayAddresses, TaskTracker tracker, CancellationToken cancellationToken)
    {
        if (relay == self || relay == peer)
            throw new Libp2pException($"{relay} cannot be the relay to peer {peer}: it is {(relay == self ? "this host" : "the peer")} itself.");
        if (swarm.Options.Gater?.AllowAddressDial(peer, relayAddresses[0].Encapsulate(RelayedConnection.Circuit)) == false)
            throw new PeerNotAllowedException(peer, relayAddresses[0]);

        // The time limit also ends a dial to a relay that is only reachable through the peer.
        using var timeout = new CancellationTokenSource(swarm.Options.DialTimeout + swarm.Options.HandshakeTimeout, swarm.Time);
        using var linked = CancellationTokenSource.CreateLinkedTokenSource(timeout.Token, cancellationToken);
        RelayedConnection transport;
        try
        {
            var further = relayAddresses.Select(address => address.WithoutPeerId()).OfType<Multiaddr>().ToArray();
            var connection = await ConnectAsync(relay, further, tracker, linked.Token).ConfigureAwait(false);
            transport = await connectThrough(connection, peer, linked.Token).ConfigureAwait(false);
        }
        catch (OperationCanceledException error) when (timeout.IsCancellationRequested)
        {
            throw new Libp2pException($"Relay {relay} did not connect this host with peer {peer} in time.", error);
        }

        return await upgrader.UpgradeAsync(transport, peer, ConnectionDirection.Outbound, onFirstByte: null, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>
    /// Dials an endpoint. A relay in the listen addresses is dialled from the listen port, because the peers of this host need the
    /// public port that a NAT has for it (<see cref="Relay.HolePuncher"/>). This fails while this machine, or a NAT, still knows an
    /// earlier connection between the same ports. A free port is used then.
    /// </summary>
    private async Task<Libp2pConnection> DialAsync(IPEndPoint endPoint, PeerId? expected, CancellationToken cancellationToken)
    {
        var isOwnRelay = swarm.Options.ListenAddresses.Any(address => address.Relay is { } relay && relay.PeerId == expected);
        var local = isOwnRelay ? swarm.ListenEndPointFor(endPoint) : null;
        Socket socket;
        try
        {
            socket = await ConnectAsync(endPoint, local, cancellationToken).ConfigureAwait(false);
        }
        catch (Exception error) when (local is not null && error
            is Libp2pException or SocketException { SocketErrorCode: SocketError.AddressNotAvailable or SocketError.AddressAlreadyInUse })
        {
            socket = await ConnectAsync(endPoint, local: null, cancellationToken).ConfigureAwait(false);
        }

        return await UpgradeAsync(socket, expected, cancellationToken).ConfigureAwait(false);
    }

    private Task<Libp2pConnection> UpgradeAsync(Socket socket, PeerId? expected, CancellationToken cancellationToken) => upgrader.UpgradeAsync(
        new SocketConnection(socket, swarm.Metrics.Transferred), expected, ConnectionDirection.Outbound, onFirstByte: null, cancellationToken);

    /// <exception cref="Libp2pException">There was no answer within <see cref="Libp2pOptions.DialTimeout"/>.</exception>
    private async Task<Socket> ConnectAsync(IPEndPoint endPoint, IPEndPoint? local, CancellationToken cancellationToken)
    {
        using var timeout = new CancellationTokenSource(swarm.Options.DialTimeout, swarm.Time);
        using var linked = CancellationTokenSource.CreateLinkedTokenSource(timeout.Token, cancellationToken);
        try
        {
            return await TcpDialer.ConnectAsync(endPoint, local, linked.Token).ConfigureAwait(false);
        }
        catch (OperationCanceledException error) when (timeout.IsCancellationRequested)
        {
            throw new Libp2pException($"{Multiaddr.FromTcp(endPoint)} did not answer within {swarm.Options.DialTimeout}.", error);
        }
    }
}

/// <summary>
/// Dials several addresses of one peer in parallel. The next address is dialled after a delay, or as soon as an attempt fails, up to a maximum number
/// of parallel attempts. The first connection is used, and the other attempts are cancelled.
/// </summary>
/// <param name="swarm">The shared parts of the host.</param>
/// <param name="addresses">The addresses, in the order in which they are dialled: first the direct ones, then those through relays.</param>
/// <param name="directCount">The number of direct addresses.</param>
/// <param name="attempt">Dials one address and secures the connection.</param>
/// <param name="register">Adds the first connection to the host. Throws when the connection is refused.</param>
internal sealed class DialRace(
    SwarmContext swarm,
    IReadOnlyList<Multiaddr> addresses,
    int directCount,
    Func<Multiaddr, CancellationToken, Task<Libp2pConnection>> attempt,
    Action<Libp2pConnection> register)
{
    /// <summary>
    /// Delay before the first relay is used, unless all direct addresses have failed before (go-libp2p has the same). Otherwise a relay that is close
    /// could win against a direct connection to a peer that is far away.
    /// </summary>
    private static readonly TimeSpan DirectHeadStart = TimeSpan.FromMilliseconds(500);

    private readonly TaskCompletionSource<Libp2pConnection?> _result = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly Exception?[] _failures = new Exception?[addresses.Count];
    private bool _won;

    /// <summary>The first connection; null when every address failed. Completes before the other attempts have ended.</summary>
    internal Task<Libp2pConnection?> Result => _result.Task;

    /// <summary>The errors of the failed addresses, in order. Complete when <see cref="Result"/> is null.</summary>
    internal IReadOnlyList<Exception> Failures => [.. _failures.OfType<Exception>()];

    /// <summary>Runs all attempts, and waits until they have ended.</summary>
    internal async Task RunAsync(CancellationToken stopping)
    {
        using var over = CancellationTokenSource.CreateLinkedTokenSource(stopping);
        HashSet<Task> running = [];
        try
        {
            for (var index = 0; index < addresses.Count && !over.IsCancellationRequested; index++)
            {
                running.Add(AttemptAsync(index, over));
                await WaitForTurnAsync(running, isLastDirect: index == directCount - 1, over.Token).ConfigureAwait(false);
            }
        }
        finally
        {
            await Task.WhenAll(running).ConfigureAwait(false);
            _result.TrySetResult(null);
        }
    }

    /// <summary>Waits until the next attempt may start.</summary>
    private async Task WaitForTurnAsync(HashSet<Task> running, bool isLastDirect, CancellationToken over)
    {
        using var noLonger = CancellationTokenSource.CreateLinkedTokenSource(over);
        var pause = Task.Delay(isLastDirect ? DirectHeadStart : swarm.Options.DialStagger, swarm.Time, noLonger.Token);
        while (running.Count > 0)
        {
            var mayJoin = running.Count < swarm.Options.MaxParallelDialsPerPeer;
            var ended = await Task.WhenAny(mayJoin ? [pause, .. running] : running).ConfigureAwait(false);
            if (ended == pause)
                break;
            running.Remove(ended);
            if ((mayJoin && !isLastDirect) || pause.IsCompleted)
                break;
        }

        await noLonger.CancelAsync().ConfigureAwait(false);
        await ((Task)pause).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    /// <summary>Dials one address. Never throws: errors are recorded, and a second connection is discarded.</summary>
    private async Task AttemptAsync(int index, CancellationTokenSource over)
    {
        try
        {
            var connection = await attempt(addresses[index], over.Token).ConfigureAwait(false);
            if (Interlocked.Exchange(ref _won, true))
            {
                await connection.DiscardAsync().ConfigureAwait(false);
                return;
            }

            await over.CancelAsync().ConfigureAwait(false);
            register(connection);
            _result.SetResult(connection);
        }
#pragma warning disable CA1031 // Any exception means that this address failed.
        catch (Exception error)
#pragma warning restore CA1031
        {
            _failures[index] = error is Libp2pException ? error : new Libp2pException($"{addresses[index]}: {error.Message}", error);
        }
    }
}
