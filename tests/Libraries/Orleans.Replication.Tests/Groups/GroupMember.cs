using System.Net;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Providers;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Providers.Clustering.Membership;
using Orleans.Replication.Providers.GrainDirectories;
using Orleans.Replication.Providers.Journals;
using Orleans.Replication.Providers.Reminders;
using Orleans.Replication.Providers.States;
using Orleans.Replication.Providers.Storage;
using Orleans.Replication.Providers.Streams;
using Orleans.Replication.Providers.Streams.Reading;
using Orleans.Replication.Providers.Transactions;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Tests.Cluster;
using Orleans.Replication.Serialization.States;
using Orleans.Runtime;
using Orleans.Serialization;
using Orleans.Storage;

namespace Orleans.Replication.Tests.Groups;

/// <summary>A member of a test's group with the providers on it, but without a silo around them. Can be stopped and started again on the same folder.</summary>
internal sealed class GroupMember(TestNetwork network, RaftPeer self, IReadOnlyList<RaftPeer> voters, string folder, TestGroupOptions options)
    : IReplicationHost, IAsyncDisposable
{
    private RaftNode? _node;
    private ServiceProvider? _services;

    public RaftGroup Group => _node?.Groups[ReplicationGroups.Default] ?? throw new InvalidOperationException($"{PeerId} is not running.");

    /// <summary>How the providers on this member use the group.</summary>
    public Func<IGroupClient>? Access { private get; set; }

    public IGroupClient Client => Access?.Invoke() ?? new LocalGroupClient(Group);

    public int MaxCommandBytes => options.MaxCommandBytes;

    public bool IsRunning => _node is not null;

    public bool IsLeader => IsRunning && Group.GetStatus().Role == RaftRole.Leader;

    public string PeerId => self.Id;

    public IReadOnlyList<RaftGroup> Groups => [Group];

    public RaftGroup GetGroup(string name) => _node is null ? throw new ReplicationUnavailableException($"{PeerId} is not running.") : Group;

    public IReadOnlyList<string> GetAddresses(string peerId) => [.. voters.Where(voter => voter.Id == peerId).Select(voter => voter.EndPoint.ToString()!)];

    public RaftPeer? ReadPeer(string? address) => voters.FirstOrDefault(voter => voter.EndPoint.ToString() == address);

    public IServiceProvider Services => _services ??= BuildServices();

    /// <summary>The group as silo services have it.</summary>
    public IReplicationGroup Transactions => Services.GetRequiredService<IReplicationGroup>();

    public IGrainStorage Storage(string provider) => Services.GetRequiredKeyedService<IGrainStorage>(provider);

    /// <summary>Makes the membership table of an Orleans cluster on this member.</summary>
    public RaftMembershipTable CreateMembershipTable(string clusterId, ShutdownLimit? shutdown = null, SiloAddress? self = null, string? peer = null) => new(
        Options.Create(new ClusterOptions { ClusterId = clusterId }),
        () => Client,
        () => self,
        () => peer,
        shutdown ?? NoLimit(),
        TimeProvider.System,
        NullLogger.Instance);

    /// <summary>Makes the reminder table of an Orleans service on this member.</summary>
    public RaftReminderTable CreateReminderTable(string serviceId) =>
        new(Options.Create(new ClusterOptions { ServiceId = serviceId }), _ => Client, () => [Client]);

    /// <summary>Makes a grain directory on this member.</summary>
    public RaftGrainDirectory CreateGrainDirectory(string name, ShutdownLimit? shutdown = null) => new(name, _ => Client, () => [Client], shutdown ?? NoLimit());

    /// <summary>Makes a grain's journal on this member.</summary>
    public Journal CreateJournal(GrainId grain) => new(JournalTable.Header("journals", grain), () => Client);

    /// <summary>Makes the storage of transactional states on this member.</summary>
    public RaftTransactionalStateStorageFactory CreateTransactionalStorage(string name) => new(
        name,
        new(Services.GetRequiredService<IGrainStorageSerializer>()),
        _ => Client,
        SiloServices.Serializer);

    public async Task StartAsync()
    {
        var group = new RaftGroupOptions
        {
            Voters = voters,
            Tables =
            [
                new GrainStorageTable(), new MembershipStateTable(), options.Reminders ?? new ReminderStateTable(), new DirectoryStateTable(), new TransactionStateTable(),
                new JournalTable(new JournalFeed()), new StreamPositionTable(), new LeaseTable(TimeProvider.System), new FenceTable(), States(),
            ],
            ProposalTimeout = options.ProposalTimeout,
            EvaluationTimeout = options.EvaluationTimeout,
            ReadTimeout = options.ReadTimeout,
            MaxCommandBytes = options.MaxCommandBytes,
            LogSegmentBytes = 256 << 10,
        };
        var node = new RaftNode(
            new RaftNodeOptions
            {
                ClusterId = "test",
                Local = self,
                DataDirectory = folder,
                RaftConnections = network.Dialler(self.Id, "raft"),
                RaftListener = network.Listen(self.Id, "raft"),
                GroupConnections = network.Dialler(self.Id, "group"),
                GroupListener = network.Listen(self.Id, "group"),
                IdentifyPeer = TestNetwork.Identify,
            },
            [group],
            NullLoggerFactory.Instance);
        _node = node;
        await Eventually.EndsAsync($"{PeerId} to start", node.StartAsync());
    }

    public async Task StopAsync()
    {
        if (Interlocked.Exchange(ref _node, null) is { } node)
            await Eventually.EndsAsync($"{PeerId} to stop", node.DisposeAsync().AsTask());
    }

    public async ValueTask DisposeAsync()
    {
        await StopAsync();
        if (_services is not null)
            await _services.DisposeAsync();
    }

    private StatesTable States() => new(Services.GetRequiredService<OperationRunner>())
    {
        History = new StateHistory(options.HistoryChanges),
    };

    private ServiceProvider BuildServices()
    {
        var services = new ServiceCollection();
        services.AddLogging(logging => logging.SetMinimumLevel(LogLevel.None));
        services.AddSerializer();
        services.AddSingleton<IReplicationHost>(this);
        services.AddKeyedTransient<IGroupClient>(KeyedService.AnyKey, (_, _) => Client);
        services.AddSingleton<IGrainStorageSerializer, OrleansGrainStorageSerializer>();
        services.AddSingleton<OperationRunner>();
        services.AddSingleton<ValueRecorder>();
        services.AddSingleton(typeof(StateSerializer<>));
        services.AddSingleton<IReplicationGroup>(provider => new ReplicationGroup(ReplicationGroups.Default, provider));
        services.AsSilo()
            .AddRaftGrainStorage(TestGroup.Tombstones)
            .AddRaftGrainStorage(TestGroup.Deletes, storage => storage.DeleteStateOnClear = true)
            .AddRaftGrainStorage(ProviderConstants.DEFAULT_PUBSUB_PROVIDER_NAME);
        ShutdownLimit.AddTo(services);
        var built = services.BuildServiceProvider();

        // A host creates the recorder at its start. Without one, transactions would depend on the hosts of other tests.
        built.GetRequiredService<ValueRecorder>();
        return built;
    }

    private static ShutdownLimit NoLimit() => new(Options.Create(new RaftReplicationOptions()), TimeProvider.System);
}
