using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Network.Transport;

/// <summary>The transport of a silo without the silo.</summary>
internal static class Loopback
{
    /// <summary>Creates a transport with an identity of its own, which listens on loopback when it is started.</summary>
    public static Libp2pTransport CreateTransport(TestFolder folder, Action<RaftReplicationOptions>? configure = null)
    {
        var options = new RaftReplicationOptions { DataDirectory = folder.Sub("silo") };
        configure?.Invoke(options);
        return new Libp2pTransport(Options.Create(options), NullLoggerFactory.Instance);
    }
}
