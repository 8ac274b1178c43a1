using System.Collections.Concurrent;
using System.Diagnostics.CodeAnalysis;
using System.Runtime.CompilerServices;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Messaging;
using Orleans.Runtime;
using Orleans.TestingHost;

namespace Orleans.Replication.Testing.Silos;

/// <summary>
/// Connects a <see cref="TestCluster"/> with its <see cref="SiloGroup"/>. Its builder passes only text and type names to
/// the silos. So they find this object by an id in their configuration.
/// </summary>
[SuppressMessage("Design", "CA1001", Justification = "The semaphore has no wait handle, so there is nothing to dispose of.")]
internal sealed class TestClusterSetup
{
    private const string IdKey = "ReplicationTestGroup";

    private static readonly ConditionalWeakTable<TestClusterBuilder, TestClusterSetup> OfBuilders = [];
    private static readonly ConcurrentDictionary<string, TestClusterSetup> Built = [];

    private readonly SiloGroup _group;
    private readonly SemaphoreSlim _turnToJoin = new(1);
    private Action<RaftReplicationOptions>? _configure;

    private TestClusterSetup(TestClusterBuilder builder)
    {
        var id = builder.Properties[IdKey] = Guid.NewGuid().ToString("N");
        _group = new SiloGroup(() => builder.Options.InitialSilosCount);
        var ports = builder.PortAllocator = new ClusterLifetime(builder.PortAllocator, () =>
        {
            Built.TryRemove(id, out _);
            _group.CleanUp();
        });
        _group.BelongTo(ports);
        builder.AddSiloBuilderConfigurator<Configurator>().AddClientBuilderConfigurator<Configurator>().ConfigureBuilder(() =>
        {
            if (builder.PortAllocator != ports)
                throw new InvalidOperationException("Set the PortAllocator of the builder before you call AddRaftReplication().");
            if (!Built.TryAdd(id, this))
                throw SiloGroup.BuilderInUse();

            // Orleans would start a primary silo alone, but a group needs all its founders. It could not be killed either.
            builder.Options.UseTestClusterMembership = false;
        });
    }

    public static void AddTo(TestClusterBuilder builder, Action<RaftReplicationOptions>? configure) =>
        OfBuilders.GetValue(builder, static builder => new(builder))._configure += configure;

    private static TestClusterSetup Of(IConfiguration configuration) => Built.GetValueOrDefault(configuration[IdKey] ?? "")
        ?? throw new InvalidOperationException(
            "The test cluster is disposed, or runs its silos in other processes. AddRaftReplication() needs silos in the "
            + "process of the test: do not use StandaloneSiloHandle.");

    private sealed class Configurator : ISiloConfigurator, IClientBuilderConfigurator
    {
        public void Configure(ISiloBuilder siloBuilder)
        {
            var setup = Of(siloBuilder.Configuration);
            TestSetup.AddTo(siloBuilder, setup._group);
            siloBuilder.AddRaftReplication(setup._configure).UseRaftClustering();
            siloBuilder.Services.AddSingleton<ILifecycleParticipant<ISiloLifecycle>>(new JoinOrder(setup._turnToJoin));

            // Orleans derives the ports from the number of running silos. So an added silo may get those of a running one.
            siloBuilder.Services.AddOptions<EndpointOptions>().Configure<TestMember>((options, member) =>
                (options.SiloPort, options.GatewayPort) = (member.SiloPort, options.GatewayPort == 0 ? 0 : member.GatewayPort));
        }

        public void Configure(IConfiguration configuration, IClientBuilder clientBuilder)
        {
            var group = Of(configuration)._group;
            TestSetup.AddToClient(clientBuilder.Services, group);
            clientBuilder.Services.AddSingleton<IGatewayListProvider>(new Gateways(group));
        }
    }

    /// <summary>The gateways of the running silos.</summary>
    private sealed class Gateways(SiloGroup group) : IGatewayListProvider
    {
        public TimeSpan MaxStaleness => TimeSpan.FromMilliseconds(250);

        public bool IsUpdatable => true;

        public Task InitializeGatewayListProvider() => Task.CompletedTask;

        public Task<IList<Uri>> GetGateways() => Task.FromResult<IList<Uri>>(
            [.. group.Members.Select(member => member.Running?.Gateway?.ToGatewayUri()).OfType<Uri>()]);
    }
}
