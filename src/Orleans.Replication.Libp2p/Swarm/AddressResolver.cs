using System.Net;
using System.Net.Sockets;
using Orleans.Replication.Libp2p.Addresses;

namespace Orleans.Replication.Libp2p.Swarm;

/// <summary>
/// Resolves the names in addresses (libp2p specs, addressing/README.md). <c>/dns</c>, <c>/dns4</c> and <c>/dns6</c> use address records.
/// <c>/dnsaddr</c> uses the TXT records <c>dnsaddr=…</c> of the name with the prefix <c>_dnsaddr.</c>; each is an address, which may contain a name
/// again.
/// </summary>
internal sealed class AddressResolver(NameService names)
{
    /// <summary>Maximum number of <c>/dnsaddr</c> names that are followed one after another.</summary>
    private const int MaxDepth = 4;

    /// <summary>Maximum number of addresses for one name. Otherwise, the owner of a name could make this host dial very many addresses.</summary>
    private const int MaxAddresses = 32;

    private const string TextPrefix = "dnsaddr=";

    /// <summary>
    /// Resolves an address. An address without a name is returned unchanged, and so is one through a relay: the name is that of the relay, which is
    /// resolved when the relay is dialled.
    /// </summary>
    /// <param name="peer">The peer that the address belongs to. TXT records with the id of another peer are ignored.</param>
    /// <param name="address">Its address.</param>
    /// <param name="cancellationToken">Cancels the call.</param>
    /// <exception cref="Libp2pException">A name could not be resolved, or has no address of the peer.</exception>
    internal async ValueTask<IReadOnlyList<Multiaddr>> ResolveAsync(PeerId peer, Multiaddr address, CancellationToken cancellationToken)
    {
        if (!IsName(address) || address.Relay is not null)
            return [address];

        List<Multiaddr> resolved = [];
        try
        {
            await ResolveAsync(peer, address, MaxDepth, resolved, cancellationToken).ConfigureAwait(false);
        }
#pragma warning disable CA1031 // The resolvers throw many types of exceptions. The dialler handles all of them in the same way.
        catch (Exception error) when (error is not OperationCanceledException)
#pragma warning restore CA1031
        {
            throw new Libp2pException($"{address} cannot be resolved: {error.Message}", error);
        }

        return resolved.Count > 0 ? resolved : throw new Libp2pException($"{address} has no address of peer {peer}.");
    }

    private async Task ResolveAsync(PeerId peer, Multiaddr address, int depth, List<Multiaddr> resolved, CancellationToken cancellationToken)
    {
        if (resolved.Count >= MaxAddresses)
            return;

        var first = address.Parts.IsEmpty ? default : address.Parts[0];
        if (first.Protocol == MultiaddrProtocol.Dnsaddr)
        {
            if (depth > 0)
                await FollowAsync(peer, first.Value, depth, resolved, cancellationToken).ConfigureAwait(false);
        }
        else if (address.TryGetTcpEndPoint(out var endPoint) && endPoint is DnsEndPoint name)
        {
            var found = await names.GetAddressesAsync(name.Host, name.AddressFamily, cancellationToken).ConfigureAwait(false);
            resolved.AddRange(found.Take(MaxAddresses - resolved.Count).Select(ip => Multiaddr.FromTcp(new IPEndPoint(ip, name.Port))));
        }
        else if (address.WithoutPeerId() is { } bare)
        {
            resolved.Add(bare);
        }
    }

    private async Task FollowAsync(PeerId peer, string name, int depth, List<Multiaddr> resolved, CancellationToken cancellationToken)
    {
        foreach (var text in await names.GetTextsAsync($"_dnsaddr.{name}", cancellationToken).ConfigureAwait(false))
        {
            if (text.StartsWith(TextPrefix, StringComparison.Ordinal)
                && Multiaddr.TryParse(text[TextPrefix.Length..], null, out var entry)
                && (entry.PeerId is not { } named || named == peer))
            {
                await ResolveAsync(peer, entry, depth - 1, resolved, cancellationToken).ConfigureAwait(false);
            }
        }
    }

    private static bool IsName(Multiaddr address) =>
        address.Parts is [{ Protocol: var first }, ..]
        && (first == MultiaddrProtocol.Dnsaddr || first == MultiaddrProtocol.Dns || first == MultiaddrProtocol.Dns4 || first == MultiaddrProtocol.Dns6);
}

/// <summary>
/// Queries DNS. Address records come from the system's resolver, which also knows the hosts file and local names, or from the configured DNS servers.
/// TXT records always come from DNS servers. Results are not cached, because the host dials again when an address may have changed.
/// </summary>
internal sealed class NameService
{
    private readonly DnsResolverOptions _options;
    private readonly SharedLookups<(string Name, AddressFamily Family), IPAddress[]> _addresses;
    private readonly SharedLookups<string, IReadOnlyList<string>> _texts;

    /// <param name="servers">The DNS servers; empty for those of the system.</param>
    internal NameService(IReadOnlyList<IPEndPoint> servers)
    {
        _options = new() { Servers = [.. servers] };
        _addresses = new(key => servers.Count == 0 ? Dns.GetHostAddressesAsync(key.Name, key.Family) : QueryAddressesAsync(key.Name, key.Family));
        _texts = new(QueryTextsAsync);
    }

    /// <exception cref="Exception">The name cannot be resolved. Any type of exception is possible.</exception>
    internal Task<IPAddress[]> GetAddressesAsync(string name, AddressFamily family, CancellationToken cancellationToken)
    {
        cancellationToken.ThrowIfCancellationRequested();
        return _addresses.JoinAsync((name, family)).WaitAsync(cancellationToken);
    }

    /// <exception cref="Exception">The name cannot be resolved. Any type of exception is possible.</exception>
    internal Task<IReadOnlyList<string>> GetTextsAsync(string name, CancellationToken cancellationToken)
    {
        cancellationToken.ThrowIfCancellationRequested();
        return _texts.JoinAsync(name).WaitAsync(cancellationToken);
    }

    /// <returns>No addresses if the name does not exist.</returns>
    private async Task<IPAddress[]> QueryAddressesAsync(string name, AddressFamily family)
    {
        using var resolver = new DnsResolver(_options);
        var answer = await resolver.ResolveAddressesAsync(name, family).ConfigureAwait(false);
        return [.. answer.Records.Select(record => record.Address)];
    }

    /// <returns>No texts if the name does not exist.</returns>
    private async Task<IReadOnlyList<string>> QueryTextsAsync(string name)
    {
        using var resolver = new DnsResolver(_options);
        var answer = await resolver.ResolveTxtAsync(name).ConfigureAwait(false);
        return [.. answer.Records.Select(record => string.Concat(record.Values))];
    }
}
