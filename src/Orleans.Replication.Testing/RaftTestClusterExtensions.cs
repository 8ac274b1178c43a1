using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging.Abstractions;
using Orleans.Configuration;
using Orleans.Replication.Internals;
using Orleans.Replication.Testing;
using Orleans.Replication.Testing.Silos;

namespace Orleans.TestingHost;

/// <summary>Adds replication to Orleans' test clusters.</summary>
public static class RaftTestClusterExtensions
{
    /// <summary>
    /// Gives all silos of the cluster replicas of the same groups, with temporary folders and free ports on loopback.
    /// Clusters can run in parallel. Disposing of the cluster deletes the folders. Can be called more than once.
    /// </summary>
    /// <remarks>
    /// A cluster of one or two silos has one voter, of three or four silos three voters, and a larger one five. The other
    /// silos are learners. A silo that is restarted keeps its folder. A silo that is added takes the folder of a stopped
    /// silo; if no silo is stopped, it becomes a new member. Folders, addresses and <c>Discovery</c> in the options of the
    /// silos are replaced. A client that calls <c>AddRaftReplication()</c> gets its seeds and its token.
    /// </remarks>
    /// <param name="builder">The builder. Each cluster needs its own.</param>
    /// <param name="configure">Sets options on every silo.</param>
    public static InProcessTestClusterBuilder AddRaftReplication(
        this InProcessTestClusterBuilder builder, Action<RaftReplicationOptions>? configure = null)
    {
        ArgumentNullException.ThrowIfNull(builder);
        if (SiloGroup.Find(builder.PortAllocator) is null)
            AddGroup(builder, new(NullLoggerFactory.Instance));
        return configure is null ? builder : builder.ConfigureSilo((_, silo) => silo.Services.Configure(configure));
    }

    /// <summary>
    /// Gives all silos of the cluster replicas of the same groups, as
    /// <see cref="AddRaftReplication(InProcessTestClusterBuilder, Action{RaftReplicationOptions})"/> does. The silos also
    /// use <c>UseRaftClustering()</c>, so any silo may be killed. The cluster has no <see cref="TestCluster.Primary"/>.
    /// </summary>
    /// <param name="builder">The builder. Each cluster needs its own. Its silos must run in this process.</param>
    /// <param name="configure">Sets options on every silo.</param>
    public static TestClusterBuilder AddRaftReplication(
        this TestClusterBuilder builder, Action<RaftReplicationOptions>? configure = null)
    {
        ArgumentNullException.ThrowIfNull(builder);
        TestClusterSetup.AddTo(builder, configure);
        return builder;
    }

    /// <summary>
    /// Lets the silos keep their default grain directory, such as that of <c>UseRaftGrainDirectoryAsDefault()</c>. Without
    /// this call, Orleans replaces it with a directory in memory, which has no activation lease and no fencing tokens.
    /// </summary>
    /// <remarks>
    /// With the Raft directory, ordinary grains behave as in production. On a separated silo, their calls wait for a majority
    /// or time out. The grains of a killed silo wait for about one <see cref="RaftReplicationOptions.ActivationLease"/>.
    /// </remarks>
    /// <param name="builder">The builder.</param>
    /// <exception cref="NotSupportedException">This version of Orleans lacks the internal option for that.</exception>
    public static InProcessTestClusterBuilder KeepGrainDirectory(this InProcessTestClusterBuilder builder)
    {
        ArgumentNullException.ThrowIfNull(builder);
        TestClusterDirectory.TurnOff(new(NullLoggerFactory.Instance), builder.Options);
        return builder;
    }

    /// <summary>Returns the replicas of the cluster, to find their leader and to cause faults.</summary>
    /// <exception cref="InvalidOperationException"><c>AddRaftReplication()</c> was not called on the builder.</exception>
    public static TestReplicas GetReplicas(this InProcessTestCluster cluster)
    {
        ArgumentNullException.ThrowIfNull(cluster);
        return new(
            GroupOf(cluster.PortAllocator),
            () => cluster.Silos,
            silo => cluster.KillSiloAsync(silo),
            async silo => (await cluster.RestartSiloAsync(silo).ConfigureAwait(false))!);
    }

    /// <inheritdoc cref="GetReplicas(InProcessTestCluster)"/>
    public static TestReplicas GetReplicas(this TestCluster cluster)
    {
        ArgumentNullException.ThrowIfNull(cluster);
        return new(
            GroupOf(cluster.PortAllocator),
            () => cluster.Silos.OfType<InProcessSiloHandle>(),
            silo => cluster.KillSiloAsync(silo),
            async silo => (InProcessSiloHandle)(await cluster.RestartSiloAsync(silo).ConfigureAwait(false))!);
    }

    /// <param name="builder">The builder.</param>
    /// <param name="parts">Has no log. Each silo reports a missing part in its own.</param>
    internal static void AddGroup(InProcessTestClusterBuilder builder, InternalParts parts)
    {
        var group = new SiloGroup(() => builder.Options.InitialSilosCount);
        TestClusterPorts.TrySet(parts, builder, new ClusterLifetime(builder.PortAllocator, group.CleanUp));
        group.BelongTo(builder.PortAllocator);
        builder.ConfigureSilo((_, silo) =>
        {
            TestSetup.AddTo(silo, group);
            StartCheck.AddTo(silo.Services, TestClusterPorts.Check);
        });
        builder.ConfigureClientHost(client => TestSetup.AddToClient(client.Services, group));
    }

    private static SiloGroup GroupOf(ITestClusterPortAllocator ports) => SiloGroup.Find(ports)
        ?? throw new InvalidOperationException(
            "This test cluster has no replicas. Call AddRaftReplication() on the builder of the cluster, before Build(). "
            + "The call on a silo is not enough.");
}
