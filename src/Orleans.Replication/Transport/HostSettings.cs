using Orleans.Configuration;
using Orleans.Replication.Libp2p;

namespace Orleans.Replication.Transport;

/// <summary>Derives the options of the libp2p host from a silo's options.</summary>
internal static class HostSettings
{
    private static readonly TimeSpan ShortestKeptPeerTimeout = TimeSpan.FromMilliseconds(50);

    /// <summary>
    /// Creates options without addresses, identity and gater. A lost member is detected as fast as a lost leader. Members are dialled again at short intervals, so that they reconnect soon after a
    /// network failure: a dial that started during the failure may hang for a long time.
    /// </summary>
    public static Libp2pOptions Create(RaftReplicationOptions options)
    {
        var settings = new Libp2pOptions
        {
            Limits = options.Limits,
            Yamux = { KeepAliveInterval = options.KeepAliveInterval, KeepAliveTimeout = options.KeepAliveTimeout },
            KeptPeerTimeout = options.MaxElectionTimeout > ShortestKeptPeerTimeout ? options.MaxElectionTimeout : ShortestKeptPeerTimeout,
            DialTimeout = TimeSpan.FromSeconds(2),
            HandshakeTimeout = TimeSpan.FromSeconds(5),
            MaxReconnectDelay = TimeSpan.FromSeconds(1),
        };
        settings.BufferMessages(options.OrleansMessageBytes);
        return settings;
    }

    /// <summary>Lets a stream buffer a whole message, because Orleans reads a message only when all of it is there. Only a stream with such a message uses the memory.</summary>
    /// <param name="settings">The options of the host.</param>
    /// <param name="maxBytes">The largest message; 0 for none.</param>
    public static void BufferMessages(this Libp2pOptions settings, int maxBytes)
    {
        if (maxBytes <= settings.Yamux.MaxWindowBytes)
            return;
        settings.Yamux.MaxWindowBytes = maxBytes;
        settings.Limits = settings.Limits with { MaxBufferedBytesPerConnection = settings.Limits.MaxBufferedBytesPerConnection + maxBytes };
    }
}
