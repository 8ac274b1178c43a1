using System.CommandLine;
using Orleans.Replication.Cluster.Shards;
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
    /// <summary>With these records, Orleans would first wait for the lost silos.</summary>
    private static readonly string[] OfLostSilos = [MembershipStateTable.TableName, DirectoryStateTable.TableName];

    private readonly Option<DirectoryInfo> _data = new("--data") { Description = "The data folder of the survivor. The silo must be stopped.", HelpName = "DIR", Required = true };
    private readonly Option<string> _group = new("--group")
    {
        Description = "The group or the shard. Default: default.",
        HelpName = "NAME",
        DefaultValueFactory = _ => "default",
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
        foreach (var option in (Option[])[_data, _group, _consent])
            Options.Add(option);
    }

    protected override Task<int> RunAsync(ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        if (!arguments.GetValue(_consent))
            throw new ArgumentException("This command loses the writes that only the lost members have, even if they were acknowledged. To continue, add --i-accept-data-loss.");
        using var folder = HeldFolder.Take(arguments.GetRequiredValue(_data).FullName, arguments.GetRequiredValue(_group));
        var done = new GroupRecovery(folder, folder.Group == ReplicationGroups.Default ? OfLostSilos : []).Run(cancellationToken);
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
            people.Line("Then start this silo: with Discovery as it is, and otherwise with itself as the only peer.");
        });
        return Task.FromResult(ExitCodes.Done);
    }

    /// <summary>Only the operator knows whether these groups have lost their majority too. A needless recovery loses writes.</summary>
    private static void DescribeOthers(Report people, HeldFolder deciding)
    {
        var state = ConfigurationOnDisk.NewestState(deciding);
        var isShard = new DirectoryInfo(GroupFolder.GroupsIn(deciding.DataDirectory)).GetDirectories().Select(folder => folder.Name)
            .Where(name => PathNames.IsGroup(name) && name != deciding.Group).Order(StringComparer.Ordinal)
            .ToLookup(name => name.LastIndexOf('.') is > 0 and var end
                && Database.Read(state, [.. StateKeys.Table(ShardTable.TableName), .. ShardTable.Key(name[..end])]) is not null);
        if (isShard[false].Any())
            people.Line($"Further groups usually have the same voters. Repeat this command with --group for: {string.Join(", ", isShard[false])}.");
        if (isShard[true].Any())
        {
            people.Line($"This silo has the shards {string.Join(", ", isShard[true])}. When all survivors run, "
                + "'shards' shows those without a leader. Recover only these, each on one of its silos.");
        }
    }
}
