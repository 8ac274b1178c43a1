using Orleans.Replication.Libp2p;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Network.Transport;

namespace Orleans.Replication.Cli;

/// <summary>Connects the tool with a silo that it can trust: one with a known peer id, or one that proves the token.</summary>
internal static class SiloDial
{
    /// <returns>The silo. The host is connected with it, and knows its address.</returns>
    /// <exception cref="AdminException">No silo can be reached, or none proves the token.</exception>
    public static async Task<PeerId> ConnectAsync(
        Libp2pHost host, SiloSeeds at, RpcToken token, TimeSpan timeout, CancellationToken cancellationToken)
    {
        if (at.Names is [var name, ..] && !token.IsSet)
        {
            throw new ArgumentException(
                $"Without a token, the tool cannot check who answers at {SiloSeeds.Show(name)}. Pass the silos' AdminToken in "
                + $"{RemoteCommand.TokenVariable} or with --token-file. Or write the address with the peer id of the silo, "
                + "like /ip4/10.0.0.1/tcp/4001/p2p/12D3KooW….");
        }

        var problems = new List<string>();
        foreach (var address in at.Addresses.Select(text => Multiaddr.Parse(text)))
        {
            if (await TryAsync(host, address, timeout, cancellationToken).ConfigureAwait(false) is not { } problem)
                return address.PeerId!.Value;
            problems.Add(problem);
        }

        if (at.Names.Count == 0)
            throw new AdminException(ExitCodes.Unavailable, string.Join(Environment.NewLine, problems));
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        deadline.CancelAfter(timeout);
        var search = new SiloSearch(at.Names, token, timeout, TimeProvider.System);
        var result = await search.FindAsync(new Libp2pTransport(host), deadline.Token).ConfigureAwait(false);
        cancellationToken.ThrowIfCancellationRequested();
        if (result.Silo is not { } silo)
        {
            problems.Add($"The silo at {string.Join(", ", at.Names.Select(SiloSeeds.Show))} "
                + $"{(result.IsRefused ? "has not proven the token" : "cannot be reached")}. Nothing was requested. {result.Problem}");
            throw new AdminException(result.IsRefused ? ExitCodes.NotDone : ExitCodes.Unavailable, string.Join(Environment.NewLine, problems));
        }

        var peer = PeerId.Parse(silo.Peer);
        host.AddressBook.Add(peer, Multiaddr.Parse(silo.Address));
        return peer;
    }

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
            return $"The silo at {at} cannot be reached: {error.Message} Check that the silo is running, and that it accepts peer "
                + $"{host.PeerId}: the peer must be a member or in the silo's Administrators, or the silo must have an AdminToken. "
                + "The silo closes all other connections.";
        }
    }
}
