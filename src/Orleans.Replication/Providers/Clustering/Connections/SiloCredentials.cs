using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Groups.Access;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Network.Transport;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Clustering.Connections;

/// <summary>
/// The keys and secrets that count on Orleans' ports: the same as on the port of the replicas. A silo has the key of a member, the
/// <see cref="RaftReplicationOptions.ClusterSecret"/> or the <see cref="RaftReplicationOptions.AccessToken"/>.
/// </summary>
/// <param name="transport">Null on a silo without replicas.</param>
/// <param name="silos">Null on a silo without replicas.</param>
/// <param name="access">Null on a silo with replicas.</param>
internal sealed class SiloCredentials(
    IOptions<RaftReplicationOptions> options, PortHandshakes handshakes,
    ISiloTransport? transport = null, KnownSilos? silos = null, AccessClient? access = null)
    : ILifecycleParticipant<ISiloLifecycle>, IDisposable
{
    private PortIdentity? _identity;

    /// <summary>Available before Orleans opens its ports.</summary>
    public PortIdentity Identity => _identity ?? throw new InvalidOperationException("The silo has not started.");

    public IReadOnlyList<RpcToken> OfSilos =>
        field ??= access is null ? [options.Value.ClusterSecrets(), options.Value.AccessTokens()] : [access.Token];

    /// <summary>A silo without replicas does not know the <see cref="RaftReplicationOptions.GatewayToken"/>.</summary>
    public IReadOnlyList<RpcToken> OfClients => field ??= access is null ? options.Value.TokensOfClients() : [access.Token];

    public bool IsMember(string peer) => peer == Identity.PeerId || silos?.Contains(peer) == true;

    /// <remarks>The key is read once, so that the silo can still connect after its folder is gone.</remarks>
    public void Participate(ISiloLifecycle observer) => observer.Subscribe(nameof(SiloCredentials), ReplicationStages.AfterHost, _ =>
    {
        if (!handshakes.IsSecuredByTransport)
            _identity = LoadKeyOfMember() ?? CreateKey();
        return Task.CompletedTask;
    });

    public void Dispose() => _identity?.Dispose();

    /// <summary>Null without replicas, and if a transport of the application has other peer ids.</summary>
    private PortIdentity? LoadKeyOfMember()
    {
        if (access is not null || transport is null || !File.Exists(Path.Combine(options.Value.DataDirectory, DataFolder.Key)))
            return null;
        using var key = DataFolder.LoadIdentity(options.Value.DataDirectory);
        return key.PeerId.ToString() == transport.PeerId ? new(key) : null;
    }

    private PortIdentity CreateKey()
    {
        var hasOthers = options.Value.Peers.Count > 1 || options.Value.JoinAddresses.Count > 0;
        if (hasOthers && !OfSilos.Any(token => token.IsSet))
        {
            throw new ReplicationConfigurationException(
                $"This silo cannot authenticate as a member on Orleans' silo port: its transport does not use the file {DataFolder.Key}. "
                + $"Write the same {nameof(RaftReplicationOptions.ClusterSecret)} on every silo, for example from 'openssl rand -hex 32'.");
        }

        return PortIdentity.Generate();
    }
}
