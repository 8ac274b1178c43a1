using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Groups.Access;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.Raft.Time;
using Orleans.Replication.Raft.Versions;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Clustering.Connections;

/// <summary>Knows whether Orleans' ports require a proof. Below <see cref="Version"/>, a peer may be unable to give one.</summary>
/// <param name="replicas">Null on a silo without replicas.</param>
/// <param name="access">Null on a silo with replicas.</param>
/// <param name="libp2p">Null unless Orleans' connections use libp2p.</param>
internal sealed class ProofRequirement(
    IOptions<ConnectionOptions> connections, LifecycleLoops loops, [SiloClock] TimeProvider time,
    ILocalReplicas? replicas = null, AccessClient? access = null, SiloConnections? libp2p = null)
    : ILifecycleParticipant<ISiloLifecycle>, IDisposable
{
    /// <summary>The cluster version from which both ports require a proof.</summary>
    public const int Version = 9;

    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(1);

    private readonly CancellationTokenSource _risen = new();
    private volatile bool _hasReadMembers;

    /// <summary>True if libp2p has already checked and encrypted each connection that Orleans gets.</summary>
    public bool IsMetByTransport => libp2p is not null;

    /// <summary>True from the rise on, even if the replica goes out of service. A new cluster does not wait for its rise.</summary>
    public bool Holds => _risen.IsCancellationRequested || HasVersion || Versions is { RisesAtOnce: true };

    /// <summary>False while a starting replica may not have applied the rise yet. Orleans' first read of the members ends that.</summary>
    public bool IsKnown => _hasReadMembers || IsMetByTransport || Holds;

    /// <summary>Cancelled soon after the rise. Connections without a proof must then be replaced.</summary>
    public CancellationToken Risen => _risen.Token;

    private VersionKeeper? Versions => replicas?.Find(ReplicationGroups.Default)?.Started?.Versions;

    private bool HasVersion => (Versions?.Table.Current ?? access?.ClusterVersion) >= Version;

    /// <summary>Returns the time limit of a handshake on a port. An application with a slow network raises Orleans' own limit.</summary>
    public static Deadline Limit(ConnectionOptions options, TimeProvider time, CancellationToken ended) => new(
        options.OpenConnectionTimeout > HostSettings.MaxSilence ? options.OpenConnectionTimeout : HostSettings.MaxSilence,
        time, ended, CancellationToken.None);

    /// <inheritdoc cref="Limit(ConnectionOptions, TimeProvider, CancellationToken)"/>
    public Deadline Limit(CancellationToken ended) => Limit(connections.Value, time, ended);

    public void Participate(ISiloLifecycle observer)
    {
        observer.Subscribe(nameof(IsKnown), ReplicationStages.BeforeJoin, _ => Task.FromResult(_hasReadMembers = true));
        loops.Subscribe(observer, nameof(ProofRequirement), ReplicationStages.BeforeJoin, WaitForRiseAsync);
    }

    public void Dispose() => _risen.Dispose();

    private async Task WaitForRiseAsync(CancellationToken cancellationToken)
    {
        while (!HasVersion)
            await Task.Delay(Interval, time, cancellationToken).ConfigureAwait(false);
        await _risen.CancelAsync().ConfigureAwait(false);
    }
}
