using System.Net;
using System.Text;
using Orleans.Replication.Cluster.Identity;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Providers.Clustering.Membership;
using Orleans.Replication.Providers.GrainDirectories;
using Orleans.Replication.Providers.Journals;
using Orleans.Replication.Providers.Reminders;
using Orleans.Replication.Providers.Storage;
using Orleans.Replication.Providers.Streams;
using Orleans.Replication.Providers.Streams.Reading;
using Orleans.Replication.Providers.Transactions;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Groups.Tables;

/// <summary>Commands that the providers send: one of each kind, for the same few records, so that one command finds what another has written.</summary>
internal static class CommandSamples
{
    public const string ClusterId = "c";
    public const string ServiceId = "s";
    public const string Provider = "p";

    public static readonly GrainId Grain = GrainId.Create("account", "Ада/1");

    public static readonly SiloAddress Silo = SiloAddress.New(IPAddress.Loopback, 11111, 7);

    /// <summary>All of them.</summary>
    public static IReadOnlyList<Command> All { get; } = [.. Membership(), .. Storage(), .. Reminders(), .. Directory(),
        .. Transactions(), .. Journals(), .. Positions(), .. Shards(), Identity()];

    /// <summary>The names of the tables.</summary>
    public static TheoryData<string> Tables => new(All.Select(command => command.Table).Distinct());

    /// <summary>The table of a command.</summary>
    public static IReplicatedTable Table(string name) => name switch
    {
        MembershipStateTable.TableName => new MembershipStateTable(),
        GrainStorageTable.TableName => new GrainStorageTable(),
        ReminderStateTable.TableName => new ReminderStateTable(),
        DirectoryStateTable.TableName => new DirectoryStateTable(),
        LeaseTable.TableName => new LeaseTable(TimeProvider.System),
        TransactionStateTable.TableName => new TransactionStateTable(),
        JournalTable.TableName => new JournalTable(new()),
        StreamPositionTable.TableName => new StreamPositionTable(),
        ShardTable.TableName => new ShardTable(),
        IncarnationTable.TableName => new IncarnationTable(null),
        _ => throw new ArgumentOutOfRangeException(nameof(name), name, "There is no such sample."),
    };

    private static Command Identity() =>
        IncarnationTable.Write("orders.0", new("restored", OriginKind.Restored) { Former = ["founded"], Voters = ["a"] }, version: 0);

    private static IEnumerable<Command> Membership()
    {
        var keys = new MembershipKeys(ClusterId);
        var entry = new MembershipEntry
        {
            SiloAddress = Silo,
            Status = SiloStatus.Active,
            SuspectTimes = [Tuple.Create(Silo, DateTime.UnixEpoch)],
            HostName = "host",
            SiloName = "silo",
            StartTime = DateTime.UnixEpoch,
        };
        yield return Change(keys.Version, new MembershipCommand.Write(ClusterId, entry, 0, 1, "peer"));
        yield return Change(keys.Version, new MembershipCommand.Write(ClusterId, entry, 1, 2, string.Empty));
        yield return Change(keys.Heartbeat(Silo), new MembershipCommand.Heartbeat(ClusterId, Silo, DateTime.UnixEpoch));
        yield return Change(keys.Version, new MembershipCommand.RemoveDefunct(ClusterId, DateTime.UnixEpoch));
        yield return Change(keys.Version, new MembershipCommand.RemoveAll(ClusterId));

        static Command Change(byte[] key, MembershipCommand change) => new(MembershipStateTable.TableName, key, change.Encode());
    }

    private static IEnumerable<Command> Storage()
    {
        var key = GrainStorageTable.Key(Provider, Grain, "state");
        foreach (var record in new[] { GrainRecord.Encode("{}"u8), GrainRecord.Tombstone, GrainRecord.Deletion })
            yield return new(GrainStorageTable.TableName, key, record);
    }

    private static IEnumerable<Command> Reminders()
    {
        var key = ReminderStateTable.Key(ServiceId, Grain, "wake");
        yield return new(ReminderStateTable.TableName, key, ReminderRecord.Encode(DateTime.UnixEpoch, TimeSpan.FromMinutes(1)));
        yield return new(ReminderStateTable.TableName, key, ReminderRecord.Remove);
        yield return new(ReminderStateTable.TableName, ReminderStateTable.Service(ServiceId), ReminderRecord.RemoveAll);
    }

    private static IEnumerable<Command> Directory()
    {
        var (key, entry) = (DirectoryStateTable.Entry(Provider, Grain), new DirectoryEntry(Silo, ActivationId.NewId(), 3));
        yield return Change(key, new DirectoryCommand.Register(entry, entry));
        yield return Change(key, new DirectoryCommand.Register(entry with { Lease = 1 }, entry));
        foreach (var wish in Enum.GetValues<LeaseWish>())
            yield return LeaseTable.ToCommand(new(Silo, wish, 0, TimeSpan.FromSeconds(10), 0, wish == LeaseWish.Nothing ? [Silo] : []));
        yield return Change(key, new DirectoryCommand.Unregister(entry.Activation));
        var many = new DirectoryCommand.UnregisterMany([EntryRemoval.Of(Grain, entry.Activation)]);
        yield return Change(DirectoryStateTable.Directory(Provider), many);
        yield return Change(DirectoryStateTable.Directory(Provider), new DirectoryCommand.UnregisterStep(Silo, default));

        static Command Change(byte[] key, DirectoryCommand change) => new(DirectoryStateTable.TableName, key, change.Encode());
    }

    private static IEnumerable<Command> Transactions()
    {
        var key = TransactionStateTable.Header(Provider, Grain, "state");
        var prepared = new PreparedState(1, Encoding.UTF8.GetBytes("t"), Encoding.UTF8.GetBytes("{}"));
        foreach (var change in new TransactionalChange[] { new(default, [prepared], null, null), new(default, [], 1, null), new(default, [prepared, prepared], 1, 1) })
            yield return new(TransactionStateTable.TableName, key, change.Encode());
    }

    private static IEnumerable<Command> Journals()
    {
        var key = JournalTable.Header(Provider, Grain);
        yield return new(JournalTable.TableName, key, new JournalCommand(Guid.NewGuid(), [new byte[] { 1 }, new byte[] { 2, 3 }]).Encode());
        yield return new(JournalTable.TableName, key, JournalCommand.Clear);
    }

    private static IEnumerable<Command> Positions() => [new(StreamPositionTable.TableName, StreamPositionTable.Queue(Provider, 4, 1), StreamPositionTable.Encode(7))];

    private static IEnumerable<Command> Shards()
    {
        var map = ShardMap.Create(2, 3);
        yield return new(ShardTable.TableName, ShardTable.Key("orders"), ShardTable.Encode(map));
        yield return new(ShardTable.TableName, ShardTable.Key("orders"), ShardTable.Encode(map with { Shards = [new(["a", "b", "c"], "b", Genesis: null), new(["b", "c", "d"], "d", new([new("a", "a1"), new("b", "b1"), new("c", "c1")]))], Leaving = ["a"] }));
    }
}
