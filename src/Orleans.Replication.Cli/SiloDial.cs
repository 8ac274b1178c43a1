using System.Diagnostics;
using Microsoft.AspNetCore.Connections;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Network.Transport;

namespace Orleans.Replication.Cli;

/// <summary>The silos that the tool may ask, and how it authenticates.</summary>
internal sealed record DialSettings(SiloSeeds At, string? IdentityFile, RpcToken Token, TimeSpan Timeout);

/// <summary>The tool's connection with one silo.</summary>
internal interface ISiloLink : IAsyncDisposable
{
    PeerId Self { get; }

    PeerId Silo { get; }

    /// <summary>Opens a stream to a service.</summary>
    ValueTask<ConnectionContext> OpenAsync(string protocol, CancellationToken cancellationToken);
}

/// <summary>Connects the tool with a silo that it can trust: one with a known peer id, or one that proves the token.</summary>
internal static class SiloDial
{
    private const string Remedy =
        "Check that the silo runs, and that --at has the address in its log line 'Peer … listens on …', not its HTTP or Orleans port. "
        + "If it is down or hangs, name another silo, or several with commas. "
        + "A single silo answers this tool only on its own machine, and on port 4001 only if it has an AdminToken and the port is free. "
        + "To choose the address, set Orleans:Replication:ListenAddresses, for example to /ip4/127.0.0.1/tcp/4002.";

    private const string TokenRemedy =
        $"Check the token in {RemoteCommand.TokenVariable} or --token-file. It must be an operator's, or the AdminToken. "
        + "'init' also takes the ClusterSecret.";

    /// <summary>Connects to one of several silos. The addresses with a peer id are tried first, in their order.</summary>
    /// <exception cref="AdminException">No silo can be reached, or none proves the token.</exception>
    public static async Task<ISiloLink> ConnectAsync(DialSettings settings, CancellationToken cancellationToken)
    {
        var (at, identityFile, token, timeout) = settings;
        if (identityFile is not null && !File.Exists(identityFile))
        {
            throw new ArgumentException($"The identity file '{identityFile}' does not exist. Create it with "
                + "'orleans-replication keygen --data DIR', and add its peer id to the silo's Administrators.");
        }

        var identity = identityFile is null ? PeerIdentity.Generate() : PeerIdentity.LoadOrCreate(identityFile);

        // No step may end before --timeout.
        var limit = TimeSpan.FromSeconds(Math.Clamp(timeout.TotalSeconds, 10, 24 * 60 * 60));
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
            return new Link(identity, host, await FindAsync(host, at, token, timeout, cancellationToken).ConfigureAwait(false));
        }
        catch
        {
            await host.DisposeAsync().ConfigureAwait(false);
            identity.Dispose();
            throw;
        }
    }

    /// <returns>The silo. The host is connected with it, and knows its address.</returns>
    private static async Task<PeerId> FindAsync(
        Libp2pHost host, SiloSeeds at, RpcToken token, TimeSpan timeout, CancellationToken cancellationToken)
    {
        if (at.Names is [var name, ..] && !token.IsSet)
        {
            throw new ArgumentException(
                $"Without a token, the tool cannot check who answers at {SiloSeeds.Show(name)}. Pass an operator's token or the "
                + $"AdminToken in {RemoteCommand.TokenVariable} or with --token-file; 'init' also takes the ClusterSecret. "
                + "Or write the address with the peer id of the silo, like /ip4/10.0.0.1/tcp/4001/p2p/12D3KooW….");
        }

        // They become one line, because the data commands escape each line break in an error.
        var problems = new List<string>();
        var started = Stopwatch.GetTimestamp();
        foreach (var address in at.Addresses.Select(text => Multiaddr.Parse(text)))
        {
            if (await TryAsync(host, address, timeout, cancellationToken).ConfigureAwait(false) is not { } problem)
                return address.PeerId!.Value;
            problems.Add(problem);
        }

        if (at.Names.Count == 0)
            throw new AdminException(ExitCodes.Unavailable, string.Join(' ', problems.Append(RemedyAfter(started, timeout))));
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        deadline.CancelAfter(timeout);
        var search = new SiloSearch(at.Names, token, timeout, TimeProvider.System);
        var result = await search.FindAsync(new Libp2pTransport(host), deadline.Token).ConfigureAwait(false);
        cancellationToken.ThrowIfCancellationRequested();
        if (result.Silo is not { } silo)
        {
            problems.Add($"The silo at {string.Join(", ", at.Names.Select(SiloSeeds.Show))} "
                + $"{(result.IsRefused ? "does not know this token" : "cannot be reached")}. Nothing was requested. {result.Problem}");
            problems.Add(result.IsRefused ? TokenRemedy : RemedyAfter(started, timeout));
            throw new AdminException(result.IsRefused ? ExitCodes.NotDone : ExitCodes.Unavailable, string.Join(' ', problems));
        }

        var peer = PeerId.Parse(silo.Peer);
        host.AddressBook.Add(peer, Multiaddr.Parse(silo.Address));
        return peer;
    }

    /// <summary>A longer time limit does not help against a failure that came well before it, such as a refused connection.</summary>
    private static string RemedyAfter(long started, TimeSpan timeout) => Stopwatch.GetElapsedTime(started) < timeout * 0.9
        ? Remedy
        : $"The tool has waited {timeout.TotalSeconds:0.###} s. On a busy machine, raise --timeout. {Remedy}";

    /// <returns>The problem; null after a success.</returns>
    private static async Task<string?> TryAsync(Libp2pHost host, Multiaddr at, TimeSpan timeout, CancellationToken cancellationToken)
    {
        if (host.PeerId == at.PeerId!.Value)
            throw new ArgumentException("--identity is the key of the silo itself. Use the identity of an administrator.");
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        deadline.CancelAfter(timeout);
        try
        {
            await host.ConnectAsync(at, deadline.Token).ConfigureAwait(false);
            return null;
        }
        catch (Exception error) when (error is Libp2pException or OperationCanceledException && !cancellationToken.IsCancellationRequested)
        {
            return $"The silo at {at} cannot be reached: {error.Message} Check that the silo accepts peer "
                + $"{host.PeerId}: the peer must be a member or in the silo's Administrators, or the silo must have an AdminToken. "
                + "The silo closes all other connections.";
        }
    }

    private sealed class Link(PeerIdentity identity, Libp2pHost host, PeerId silo) : ISiloLink
    {
        public PeerId Self => host.PeerId;

        public PeerId Silo => silo;

        public ValueTask<ConnectionContext> OpenAsync(string protocol, CancellationToken cancellationToken) =>
            new Libp2pConnectionFactory(host, new ProtocolId(protocol))
                .ConnectAsync(new PeerEndPoint(silo), cancellationToken);

        public async ValueTask DisposeAsync()
        {
            await host.DisposeAsync().ConfigureAwait(false);
            identity.Dispose();
        }
    }
}
