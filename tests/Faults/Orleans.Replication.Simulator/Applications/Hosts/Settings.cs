using System.Runtime.CompilerServices;
using System.Text.Json.Serialization.Metadata;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Core.Internal;
using Orleans.GrainDirectory;
using Orleans.Journaling.Json;
using Orleans.Replication.Providers.Storage.Migrations;
using Orleans.Replication.Simulator.Silos;
using Orleans.Storage;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Where the default grain storage and the reminders are.</summary>
internal enum StorePhase
{
    Before,
    MovingIn,
    Here,
    MovingOut,
    Left,
}

/// <summary>The application's configuration. A process keeps the one that it has started with.</summary>
internal sealed record Settings(OtherStore OldStore, OtherStore NextStore)
{
    public const string Secret = "the-secret-of-all-silos";
    public const string Streams = "events";
    public const string Directory = "raft";
    public const string Group = SiloCluster.FurtherGroup;
    public const string Set = SiloCluster.Set;

    public int Silos { get; init; } = 3;

    /// <summary>True if there is also a silo without a replica.</summary>
    public bool HasWorker { get; init; }

    /// <summary>True if the fourth of the <see cref="Silos"/> is a standby.</summary>
    public bool HasStandby { get; init; }

    public bool StandbyJoinsOrleans { get; init; } = true;

    /// <summary>True if the silos are in three zones, in turn.</summary>
    public bool HasZones { get; init; }

    public bool HasClient { get; init; }

    public bool CallsOverLibp2p { get; init; }

    /// <summary>The group or shard set that the providers name.</summary>
    public string Place { get; init; } = ReplicationGroups.Default;

    public string StreamPlace { get; init; } = Group;

    public bool HasShards { get; init; }

    public bool HasRaftAsDefaultDirectory { get; init; } = true;

    public bool HasNamedDirectory { get; init; } = true;

    /// <summary>True for a build with <see cref="OrdinaryGrain"/> and its provider.</summary>
    public bool HasOrdinaryGrains { get; init; }

    public bool HasStateChanges { get; init; }

    /// <summary>The time after which an agent forgets a stream; null for Orleans' 30 minutes.</summary>
    public TimeSpan? StreamsIdleAfter { get; init; }

    /// <summary>Chooses the build of <see cref="PermitGrain"/>.</summary>
    public TimeSpan ReadLease { get; init; }

    /// <summary>The class of the grain type of <see cref="IDevice"/>; null for a build without it.</summary>
    public Type? DeviceClass { get; init; }

    /// <summary>The receiver of the messages of <see cref="ISender"/> grains; null for a build without them.</summary>
    public Mailbox? Mailbox { get; init; }

    /// <summary>The triggers and indexes that the build declares for those grains.</summary>
    public SenderRules SenderRules { get; init; }

    /// <summary>The period of <see cref="VisitorGrain"/>; null for a build without <see cref="Declarations"/>.</summary>
    public TimeSpan? Expiry { get; init; }

    /// <summary>True if the <see cref="Declarations"/> include an index of <see cref="BatchedGrain"/>.</summary>
    public bool IndexesBatches { get; init; }

    /// <summary>True if the <see cref="Declarations"/> include the feeds of the <see cref="Warehouse"/>.</summary>
    public bool HasFeeds { get; init; }

    /// <summary>True if a call filter refuses calls that do not come from the application, as one for tenants would.</summary>
    public bool RefusesStrangers { get; init; }

    public bool StoresInRaft => Store is not (StorePhase.Before or StorePhase.Left);

    public bool StoresBinary { get; init; }

    public bool DeletesOnClear { get; init; }

    public bool MapsOldRows { get; init; }

    /// <summary>True for rarer heartbeats and polls than the defaults. An idle second then takes fewer steps.</summary>
    public bool IsRelaxed { get; init; } = true;

    public int Version { get; init; } = ClusterVersions.Newest;

    public StorePhase Store { get; init; } = StorePhase.Here;

    public string? RestoreFrom { get; init; }

    /// <summary>True if silos without data wait for the command <c>init</c>, as in production.</summary>
    public bool NeedsInit { get; init; }

    /// <summary>The store for a backup every two minutes, and a recovery point every five seconds; null for none.</summary>
    public PointStore? Points { get; init; }

    /// <summary>For scenarios: further settings of each silo.</summary>
    public Action<ISiloBuilder>? More { get; init; }

    /// <summary>For scenarios: replaces the settings of the client.</summary>
    public Action<IClientBuilder, Node>? Client { get; init; }

    public static Settings Default(Simulation sim) => new(new(sim, OldKeys.Redis), new(sim, OldKeys.Redis));

    public static Settings Draw(Simulation sim)
    {
        var (hasWorker, hasShards) = (sim.Chance(0.35), sim.Chance(0.3));
        var streamPlace = hasShards && sim.Chance(0.5) ? Set : hasWorker ? ReplicationGroups.Default : Group;
        Settings drawn = new(new(sim, sim.Pick(OldKeys.Redis, OldKeys.AdoNet)), new(sim, OldKeys.Redis))
        {
            Silos = sim.Pick(1, 3, 3, 3, 4),
            HasWorker = hasWorker,
            HasClient = sim.Chance(0.35),
            CallsOverLibp2p = !hasWorker && sim.Chance(0.4),
            Place = hasShards ? Set : sim.Pick(ReplicationGroups.Default, ReplicationGroups.Default, Group),
            StreamPlace = streamPlace,
            HasShards = hasShards,
            HasStateChanges = !hasWorker && streamPlace == Group,
            StreamsIdleAfter = sim.Chance(0.6) ? Seconds(sim.Between(8, 20)) : null,
            StoresBinary = sim.Chance(0.3),
            DeletesOnClear = sim.Chance(0.5),
            IsRelaxed = sim.Chance(0.85),
            MapsOldRows = sim.Chance(0.5),
            Version = sim.Chance(0.2) ? ClusterVersions.Oldest : ClusterVersions.Newest,
            Store = sim.Chance(0.3) ? sim.Pick(StorePhase.Before, StorePhase.MovingOut) : StorePhase.Here,
            RefusesStrangers = sim.Chance(0.5),
            Expiry = sim.Pick<TimeSpan?>(null, Declarations.Short, Declarations.Long),
            IndexesBatches = true,
            HasFeeds = true,
        };
        return drawn.Silos == 4 ? drawn with { HasStandby = sim.Chance(0.5), HasZones = sim.Chance(0.5) } : drawn;
    }

    public void Apply(ISiloBuilder silo, Node node)
    {
        silo.Configure<RaftReplicationOptions>(ConfigureAll).Configure<GrainDirectoryOptions>(options => options.CacheSize = 1000);
        if (node.Role == Role.Worker)
            silo.UseRemoteRaftReplication(options => ConfigureAccess(options, node));
        else
            silo.AddRaftReplication(options => ConfigureReplicas(options, node));
        silo.ConfigureEndpoints(node.Address, EndpointOptions.DEFAULT_SILO_PORT, EndpointOptions.DEFAULT_GATEWAY_PORT)
            .UseRaftClustering(options => options.UseRaftDirectory = UsesRaftDirectory())
            .UseTransactions()
            .AddRaftGrainStorage("PubSubStore", options => options.Group = Place)
            .AddRaftLogConsistencyProviderAsDefault(options => options.Group = Place)
            .AddRaftTransactionalStateStorageAsDefault(options => options.Group = Place)
            .AddRaftJournalStorageAsDefault(options => options.Group = Place)
            .UseJsonJournalFormat(new DefaultJsonTypeInfoResolver())
            .AddRaftStreams(Streams, ConfigureStreams);
        if (HasNamedDirectory)
            silo.AddRaftGrainDirectory(Directory, options => options.Group = Place);
        AddStores(silo);
        silo.Services.Configure<RaftGrainDirectoryOptions>(
            GrainDirectoryAttribute.DEFAULT_GRAIN_DIRECTORY, options => options.Group = Place);
        if (HasOrdinaryGrains)
            silo.AddRaftGrainStorage(OrdinaryGrain.Provider, options => options.Group = Place);
        else
            silo.Services.PostConfigure<GrainTypeOptions>(types => types.Classes.ExceptWith(OrdinaryHistory.Classes));
        if (Points is not null && node.Role == Role.Silo)
            silo.Services.AddSingleton<IBackupStore>(Points);
        Declarations.AddTo(silo, this);
        Senders.AddTo(silo, this);
        silo.Services.PostConfigure<GrainTypeOptions>(types => types.Classes.ExceptWith([.. BasketKeeper.Classes, typeof(ErrandGrain)]));
        if (RefusesStrangers)
            silo.AddIncomingGrainCallFilter(RefuseStranger);
        if (CallsOverLibp2p)
            silo.UseLibp2pTransport();
        if (IsRelaxed)
            silo.Services.Configure<StreamPullingAgentOptions>(Streams, options => options.GetQueueMsgsTimerPeriod = Ms(500));
        if (StreamsIdleAfter is { } idle)
            silo.Services.Configure<StreamPullingAgentOptions>(Streams, options => options.StreamInactivityPeriod = idle);
        if (StoresBinary)
            silo.Services.AddSingleton<IGrainStorageSerializer, OrleansGrainStorageSerializer>();
        silo.Services.Configure<GrainTypeOptions>(types => types.Classes.ExceptWith(PermitGrain.ClassesOtherThan(ReadLease)));
        silo.Services.Configure<GrainTypeOptions>(types => types.Classes.ExceptWith(DeviceBuilds.OtherThan(DeviceClass)));
        if (!node.HasAllClasses)
            silo.Services.PostConfigure<GrainTypeOptions>(types => types.Classes.ExceptWith([typeof(RareGrain), typeof(RareInboxGrain)]));
        silo.Services.AddHealthChecks().AddRaftReplicationHealthChecks();
        More?.Invoke(silo);
    }

    public void Apply(IClientBuilder client, Node node)
    {
        client.AddRaftReplication(options => ConfigureAccess(options, node)).AddRaftStreams(Streams, ConfigureStreams);
        _ = CallsOverLibp2p ? client.UseLibp2pTransport() : client.UseRaftClustering();
    }

    public override string ToString() =>
        $"{Silos} silos{(HasZones ? " in zones" : "")}{(HasStandby ? " with a standby" : "")}"
        + $"{(HasWorker ? ", a worker" : "")}{(HasClient ? ", a client" : "")}, version {Version}, "
        + $"data in {Place}, streams in {StreamPlace}, {Store}"
        + (HasRaftAsDefaultDirectory ? "" : ", Orleans' directory");

    private static Task RefuseStranger(IIncomingGrainCallContext call) =>
        call.InterfaceMethod.DeclaringType is var called
        && (called == typeof(IGrainManagementExtension) || (call.Grain is VisitorBase && called != typeof(IVisitor)))
            ? throw new UnauthorizedAccessException("The call has no tenant.")
            : call.Invoke();

    private static void ConfigureAccess(RaftAccessOptions options, Node node) =>
        (options.Seeds, options.AccessToken) = ([.. node.Deployment.Seeds], Secret + "-access");

    private void ConfigureAll(RaftReplicationOptions options)
    {
        options.NewestVersion = Version;
        if (Store == StorePhase.Left)
            options.CatalogChanges =
                ["grain/stored/stored@1", "grain/placed/placed@1", "grain/placed/draft@1", "grain/twin/state@1",
                    "grain/briefdata/brief@1", "grain/visitor/seen@1", "grain/visitor/notes@1", "grain/guest/glimpse@1"];
        if (HasShards)
            options.Shards[Set] = new() { Count = 2 };
    }

    private void ConfigureReplicas(RaftReplicationOptions options, Node node)
    {
        (options.Discovery, options.Voters) = ([$"{NameServer.NameOfAll}:{SiloCluster.Port}"], Math.Min(Silos, 3));
        (options.ClusterSecret, options.AdminToken, options.AccessToken) = (Secret + "-cluster", Secret, Secret + "-access");
        (options.DataDirectory, options.RestoreFrom, options.LogSegmentBytes) = (node.Machine.Folder, RestoreFrom, 64 << 10);
        options.DeadVoterGracePeriod = TimeSpan.FromHours(1);
        options.RequireExistingCluster = NeedsInit;
        var number = node.Machine.Id[0] - 'A';
        (options.Zone, options.Standby) = (HasZones ? $"zone-{number % 3}" : null, HasStandby && number == 3);
        options.StandbyJoinsOrleans = StandbyJoinsOrleans;
        options.Groups.Add(Group);
        if (Points is not null)
            options.Backups = new() { Schedule = "*/2 * * * *", KeepLast = 1, PointEvery = Seconds(5) };
        if (IsRelaxed)
            (options.MinElectionTimeout, options.MaxElectionTimeout) = (Seconds(2), Seconds(3));
    }

    private void ConfigureStreams(RaftStreamOptions options) =>
        (options.Group, options.StateChanges, options.Queues) = (StreamPlace, HasStateChanges, 2);

    /// <summary>A break can replace this method.</summary>
    [MethodImpl(MethodImplOptions.NoInlining)]
    private bool UsesRaftDirectory() => HasRaftAsDefaultDirectory;

    private void AddStores(ISiloBuilder silo)
    {
        if (!StoresInRaft)
        {
            var other = Store == StorePhase.Before ? OldStore : NextStore;
            other.AddStorage(silo, "Default");
            other.AddReminders(silo);
            return;
        }

        silo.AddRaftGrainStorageAsDefault(options => (options.Group, options.DeleteStateOnClear) = (Place, DeletesOnClear))
            .UseRaftReminderService(options => options.Group = Place);
        if (Store == StorePhase.MovingIn)
        {
            StateMigrationIn.Add(silo.Services, "Default", ConfigureMoveIn, (services, _) => OldStore.Open(services));
            silo.MoveRemindersFrom(OldStore.AddReminders);
        }
        else if (Store == StorePhase.MovingOut)
        {
            NextStore.AddStorage(silo, "next");
            silo.MoveStatesTo("Default", "next").MoveRemindersTo(NextStore.AddReminders);
        }
    }

    private void ConfigureMoveIn(StateMoveInOptions options)
    {
        if (MapsOldRows)
            options.MapState<StoredGrain>("stored").MapState<PlacedGrain>("placed");
    }
}
