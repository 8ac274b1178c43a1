using Microsoft.Extensions.Logging;
using Orleans.Configuration;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Network.Transport;

/// <summary>Checks the relays in the addresses of a silo's options. A silo connects only with members, so a relay must be one.</summary>
internal static partial class OutsideRelays
{
    /// <summary>
    /// Refuses a first voter without data whose <see cref="RaftReplicationOptions.Peers"/> lead through another relay than one of
    /// them. Other silos only log it: the relay may have joined later, or the members may reach each other without it.
    /// </summary>
    /// <exception cref="ReplicationConfigurationException">The silo is refused.</exception>
    public static void Check(RaftReplicationOptions options, string self, ILogger logger)
    {
        var peers = ClusterPeers.Of(options).Addresses;
        var list = options.JoinAddresses.Count > 0 ? nameof(options.JoinAddresses) : nameof(options.Peers);
        foreach (var address in peers.Values.SelectMany(addresses => addresses))
        {
            if (Multiaddr.Parse(address).Relay?.PeerId?.ToString() is not { } relay || relay == self || peers.ContainsKey(relay))
                continue;
            var problem = $"{nameof(RaftReplicationOptions)}.{list} has '{address}', but the relay {relay} is not in {list}. "
                + $"A silo connects only with members, so the relay must be a silo of this cluster, with {nameof(options.RelaysPeers)}. "
                + $"Use a silo in {list} as the relay, or write a direct address.";
            if (options.JoinAddresses.Count == 0 && !GroupFolder.HasData(options.DataDirectory, ReplicationGroups.Default))
                throw new ReplicationConfigurationException(problem);
            LogProblem(logger, problem);
        }
    }

    [LoggerMessage(Level = LogLevel.Warning, Message = "{Problem}")]
    private static partial void LogProblem(ILogger logger, string problem);
}
