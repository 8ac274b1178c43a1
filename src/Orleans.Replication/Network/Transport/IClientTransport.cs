using Microsoft.Extensions.Logging;

namespace Orleans.Replication.Network.Transport;

/// <summary>The transport of a process without a replica. It only opens connections.</summary>
internal interface IClientTransport : ISiloTransport
{
    /// <summary>Starts the transport. Can be called again.</summary>
    ValueTask StartClientAsync(CancellationToken cancellationToken);

    /// <summary>Starts the transport, and sets the addresses of a silo. Can be called again.</summary>
    ValueTask PrepareAsync(string peerId, IReadOnlyList<string> addresses, CancellationToken cancellationToken);

    /// <summary>Returns how long a connected peer has not answered.</summary>
    TimeSpan SilenceOf(string peerId);
}

/// <summary>A service that replaces <see cref="Libp2pTransport.CreateClient"/>. The simulator registers one.</summary>
internal delegate IClientTransport ClientTransportFactory(
    TimeSpan connectTimeout, TimeSpan silenceTimeout, int maxMessageBytes, ILoggerFactory loggers);
