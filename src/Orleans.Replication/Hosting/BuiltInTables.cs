using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Cluster.Identity;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Cluster.Stores;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.TypeNames;
using Orleans.Replication.Providers.Clustering.Membership;
using Orleans.Replication.Providers.GrainDirectories;
using Orleans.Replication.Providers.Journals;
using Orleans.Replication.Providers.Reminders;
using Orleans.Replication.Providers.States;
using Orleans.Replication.Providers.States.Collections;
using Orleans.Replication.Providers.Storage;
using Orleans.Replication.Providers.Streams;
using Orleans.Replication.Providers.Transactions;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Hosting;

/// <summary>
/// The tables of this package. Every group has all of them, even when no provider on this silo uses them: while the
/// configuration is being changed, a silo can receive commands for providers that it does not have yet.
/// </summary>
internal static class BuiltInTables
{
    public static void AddTo(IServiceCollection services)
    {
        StatesTable.Register(services);
        GrainStorageTable.Register(services);
        MembershipStateTable.Register(services);
        ReminderStateTable.Register(services);
        DirectoryStateTable.Register(services);
        LeaseTable.Register(services);
        TransactionStateTable.Register(services);
        JournalTable.Register(services);
        CollectionsTable.Register(services);
        TypeNameTable.Register(services);
        StreamPositionTable.Register(services);
        StoreMoveTable.Register(services);
        ShardTable.Register(services);
        GroupTables.Register(services, (_, _) => new HoldTable());
        GroupTables.Register(services, (_, _) => new FenceTable());
        services.AddKeyedSingleton<IReplicatedTable, CatalogTable>(ReplicationGroups.Default);
        IncarnationTable.Register(services);
    }
}
