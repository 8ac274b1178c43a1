using System.Net;
using Orleans.Configuration;

namespace Orleans.Replication.Network.Transport;

/// <summary>A silo's name in <see cref="RaftReplicationOptions.Discovery"/>: <c>host:port</c>.</summary>
internal static class SiloName
{
    /// <exception cref="FormatException">It has no port, or no host.</exception>
    public static (string Host, int Port) Parse(string name)
    {
        var colon = name.LastIndexOf(':');
        var host = colon > 0 ? name[..colon].Trim('[', ']') : string.Empty;
        var isHost = IPAddress.TryParse(host, out var address) ? !address.Equals(IPAddress.Any) && !address.Equals(IPAddress.IPv6Any) : Uri.CheckHostName(host) == UriHostNameType.Dns;
        return isHost && int.TryParse(name.AsSpan(colon + 1), System.Globalization.NumberStyles.None, System.Globalization.CultureInfo.InvariantCulture, out var port) && port is > 0 and <= IPEndPoint.MaxPort
            ? (host, port)
            : throw new FormatException($"'{name}' is no name of a silo. Write a host name or an address with the port of {nameof(RaftReplicationOptions.ListenAddresses)}, for example silos.example.org:4001.");
    }
}
