using System.CommandLine;
using System.Text;
using Orleans.Replication.Cluster.Backups.Schedule;
using Orleans.Replication.Cluster.Identity;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Cluster.Sites;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Model;
using Orleans.Replication.Providers.Clustering.Membership;
using Orleans.Replication.Providers.GrainDirectories;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Backups;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Cli;

/// <summary><c>recover</c>: rebuilds a group from one survivor.</summary>
internal sealed class RecoverCommand : OperatorCommand
{
    private const string HowToStart =
        "Then start this silo: with Discovery as it is, and otherwise with itself as the only peer. If the lost silos could start "
        + "again, give all remaining and new silos another ClusterSecret first. Otherwise, the lost ones would stop this cluster.";

    /// <summary>
    /// With the first three, Orleans would wait for the lost silos. The survivor's ledger of backups may lack the last
    /// files in the store, and only these have the lost writes.
    /// </summary>
    public static readonly IReadOnlyList<string> DroppedTables =
        [MembershipStateTable.TableName, DirectoryStateTable.TableName, SiteTable.TableName, BackupLedgerTable.TableName];

    private readonly Option<DirectoryInfo> _data = new("--data") { Description = "The data folder of the survivor. The silo must be stopped.", HelpName = "DIR", Required = true };
    private readonly Option<string> _group = new("--group")
    {
        Description = "The group or the shard. Default: default.",
        HelpName = "NAME",
        DefaultValueFactory = _ => "default",
    };
    private readonly Option<bool> _all = new("--all")
    {
        Description = "Recovers every group and shard in the folder. Use it when this silo is the only one left, such as a standby.",
    };
    private readonly Option<bool> _consent = new("--i-accept-data-loss") { Description = "Confirms that writes are lost if only the lost members have them, even if they were acknowledged." };

    public RecoverCommand() : base(
        "recover",
        """
        Rebuilds a group from one survivor, a voter or a learner, after a majority of its voters was permanently lost. This is the last resort: if a majority can be started again, do that instead.

        If there are several survivors, use the one with the most recent log. 'log dump' shows the term and the index of the last entry: the highest term wins, then the highest index. The
        survivor becomes the only voter of the group, and keeps its whole log. The group gets a new incarnation, which refuses the former members. To add a former member again, empty its
        group folder first. Before you run this command, copy the data folder. If the command is interrupted, repeat it.
        """)
    {
        foreach (var option in (Option[])[_data, _group, _all, _consent])
            Options.Add(option);
    }

    protected override Task<int> RunAsync(ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        if (!arguments.GetValue(_consent))
            throw new ArgumentException("This command loses the writes that only the lost members have, even if they were acknowledged. To continue, add --i-accept-data-loss.");
        if (arguments.GetValue(_all))
        {
            return arguments.GetResult(_group) is { Implicit: false }
                ? throw new ArgumentException("Use either --all or --group.")
                : Task.FromResult(RecoverAll(arguments.GetRequiredValue(_data).FullName, report, cancellationToken));
        }

        using var folder = HeldFolder.Take(arguments.GetRequiredValue(_data).FullName, arguments.GetRequiredValue(_group));
        var done = RecoveryOf(folder).Run(cancellationToken);
        report.Write(done, people =>
        {
            people.Line(
                $"Member {done.Member} is now the only voter of group '{folder.Group}'. "
                + $"Incarnation {done.Incarnation}, last log entry {done.LastIndex}.");
            if (done.Undecided > 0)
                people.Line($"This member did not know whether the last {done.Undecided} entries were committed. They are kept, because they may have been acknowledged.");
            if (folder.Group == ReplicationGroups.Default)
                DescribeOthers(people, folder);
            people.Line($"Stop the other survivors, and move their folder 'groups/{folder.Group}' away. Keep their other folders.");
            people.Line(folder.Group == ReplicationGroups.Default ? HowToStart : "Then start the silos.");
        });
        return Task.FromResult(ExitCodes.Done);
    }

    private static GroupRecovery RecoveryOf(HeldFolder folder) =>
        new(folder, folder.Group == ReplicationGroups.Default ? DroppedTables : [])
        {
            AcceptsRemoved = SetAsideFolder.IsMarked(folder.DataDirectory),
        };

    private static IEnumerable<string> OtherGroupsIn(string data) => new DirectoryInfo(GroupFolder.GroupsIn(data)).GetDirectories()
        .Select(folder => folder.Name).Where(name => PathNames.IsGroup(name) && name != ReplicationGroups.Default).Order(StringComparer.Ordinal);

    /// <summary>Begins with <c>default</c>: a cluster takes over the groups that were recovered beside its own incarnation.</summary>
    private static int RecoverAll(string data, Report report, CancellationToken cancellationToken)
    {
        var (recovered, failed) = (new List<string>(), new Dictionary<string, string>());
        Recover(ReplicationGroups.Default);
        foreach (var group in OtherGroupsIn(data).Union(ReadRecordedGroups(data)).ToList())
        {
            try
            {
                Recover(group);
            }
            catch (RaftStorageException error)
            {
                failed[group] = error.Message;
            }
        }

        report.Write(new { Recovered = recovered, Failed = failed }, people =>
        {
            people.Line($"This silo is now the only voter of {NameList.Of(recovered)}.");
            foreach (var (group, reason) in failed)
                people.Line($"'{group}' was not recovered, and needs another survivor or a backup: {reason}");
            people.Line($"Keep the former silos stopped, and remove the setting Standby if this silo has it. {HowToStart}");
        });
        return failed.Count == 0 ? ExitCodes.Done : ExitCodes.NotDone;

        void Recover(string group)
        {
            using var folder = HeldFolder.Take(data, group);
            if (RecoveryOf(folder) is { IsNeedless: false } recovery)
                recovery.Run(cancellationToken);
            recovered.Add(group);
        }
    }

    /// <summary>The groups and shards of the cluster, so that one without a folder is reported. Empty before cluster version 3.</summary>
    private static IEnumerable<string> ReadRecordedGroups(string data)
    {
        using var deciding = HeldFolder.Take(data, ReplicationGroups.Default);
        var (incarnations, catalog) = (StateKeys.Table(IncarnationTable.TableName), StateKeys.Table(CatalogTable.TableName));
        var (groups, names) = (new List<string>(), new HashSet<string>());
        Database.ReadAll(ConfigurationOnDisk.NewestState(deciding), (key, _) =>
        {
            if (key.AsSpan().StartsWith(incarnations))
                groups.Add(FieldReader.Key(key.AsSpan(incarnations.Length)).Text());
            else if (key.AsSpan().StartsWith(catalog))
                names.Add(Encoding.UTF8.GetString(key.AsSpan(catalog.Length)));
        });
        return groups.Where(group => group != ReplicationGroups.Default && (IsKept(group) || IsKept(group.Split('.')[0])));

        bool IsKept(string name) => names.Contains(DataNames.Of(DataNames.Group, name));
    }

    /// <summary>Only the operator knows whether these groups have lost their majority too. A needless recovery loses writes.</summary>
    private static void DescribeOthers(Report people, HeldFolder deciding)
    {
        var state = ConfigurationOnDisk.NewestState(deciding);
        var isShard = OtherGroupsIn(deciding.DataDirectory)
            .ToLookup(name => name.LastIndexOf('.') is > 0 and var end
                && Database.Read(state, [.. StateKeys.Table(ShardTable.TableName), .. ShardTable.Key(name[..end])]) is not null);
        if (isShard[false].Any())
            people.Line($"Further groups usually have the same voters. Repeat this command with --group for: {string.Join(", ", isShard[false])}.");
        if (isShard[true].Any())
        {
            people.Line($"This silo has the shards {string.Join(", ", isShard[true])}. When all survivors run, "
                + "'shards' shows those without a leader. Recover only these, each on one of its silos. "
                + "If no other silo has survived, repeat this command with --all.");
        }
    }
}
