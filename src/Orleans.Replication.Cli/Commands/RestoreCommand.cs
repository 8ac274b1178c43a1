using System.CommandLine;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Cli;

/// <summary><c>restore</c>: creates a group or a shard set from a backup, on one member.</summary>
internal sealed class RestoreCommand : OperatorCommand
{
    private readonly Argument<string> _path = new("PATH") { Description = "The backup: a file, or the folder of a shard set. It is verified before anything is changed." };

    private readonly Option<DirectoryInfo> _data = new("--data")
    {
        Description = "The data folder of the silo. The silo must be stopped. The identity.key in this folder defines the member; 'keygen' creates it.",
        HelpName = "DIR",
        Required = true,
    };

    private readonly Option<string[]> _voters = new("--voters", "--silos")
    {
        Description = "The voters of the restored group, including this silo: 1, 3 or 5 peer ids, or addresses that end with a peer id. For a shard set: all silos, in any number. Must be the same on every member.",
        HelpName = "PEERS",
        Required = true,
        AllowMultipleArgumentsPerToken = true,
    };

    private readonly Option<string?> _cluster = new("--cluster") { Description = "The cluster id of the restored group. Default: the cluster id in the backup.", HelpName = "NAME" };
    private readonly Option<string?> _incarnation = new("--incarnation")
    {
        Description = "The incarnation of the restored group. Must be the same on every member. Needed only to restore the same backup for the same voters again.",
        HelpName = "NAME",
    };

    private readonly Option<bool> _replace = new("--replace") { Description = "Renames an existing group folder with data. Without this option, the command refuses to run if such a folder exists. No data is deleted." };

    public RestoreCommand() : base(
        "restore",
        """
        Creates a group from a backup, on one member. Stop all voters. Run the command on each of them, with the same backup and the same voters. Then start them.

        For a shard set, stop all silos, and run the command on each of them with the same --silos. Each silo gets its share of the shards.

        The restored cluster has the data of the backup, and an empty list of silos. The silos of the restored and of the original cluster refuse each other, so both clusters can run.

        The restored group is another incarnation. It refuses members of the former group that were not restored, so they cannot bring back later data. To add such a member, empty its
        group folder first. Do not restore a single member to repair it. Empty its group folder instead: then it catches up from the other members.
        """)
    {
        Arguments.Add(_path);
        foreach (var option in (Option[])[_data, _voters, _cluster, _incarnation, _replace])
            Options.Add(option);
    }

    protected override async Task<int> RunAsync(ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var data = arguments.GetRequiredValue(_data).FullName;
        var path = Path.GetFullPath(arguments.GetRequiredValue(_path));
        var options = new RaftRestoreOptions
        {
            DataDirectory = data,
            Member = MemberOf(data),
            Voters = [.. arguments.GetRequiredValue(_voters).Select(IdOf)],
            Cluster = arguments.GetValue(_cluster),
            Incarnation = arguments.GetValue(_incarnation),
            ReplaceExisting = arguments.GetValue(_replace),
        };
        if (Directory.Exists(path))
        {
            var set = await new SetRestore(path, options).RunAsync(cancellationToken).ConfigureAwait(false);
            report.Write(set, people => Describe(people, set));
            return ExitCodes.Done;
        }

        var restored = await RaftBackup.RestoreAsync(path, options, cancellationToken).ConfigureAwait(false);
        report.Write(restored, people =>
        {
            people.Line($"Restored group '{restored.Backup.Group}' in {restored.Folder}, up to log entry {restored.Backup.Index}.");
            if (restored.MovedTo is { } aside)
                people.Line($"The previous group folder is now {aside}.");
            people.Line($"The incarnation is {restored.Incarnation}. Check that it is the same on every voter before you start them.");
        });
        return ExitCodes.Done;
    }

    private static void Describe(Report people, SetRestoreResult restored)
    {
        people.Line($"Restored this silo's share of set '{restored.Set}': {string.Join(", ", restored.Shards.DefaultIfEmpty("no shards"))}.");
        foreach (var aside in restored.MovedTo)
            people.Line($"A previous shard folder is now {aside}.");
        people.Line($"The incarnation is {restored.Incarnation}. Check that it is the same on every silo before you start them.");
    }

    private static string MemberOf(string data)
    {
        var key = Path.Combine(data, "identity.key");
        if (!File.Exists(key))
            throw new ArgumentException($"'{key}' does not exist, so the member is unknown. Create it with 'orleans-replication keygen --data {data}', or copy the silo's original file there.");
        using var identity = PeerIdentity.LoadOrCreate(key);
        return identity.PeerId.ToString();
    }

    private static string IdOf(string voter)
    {
        if (PeerId.TryParse(voter, null, out var id))
            return id.ToString();
        return Multiaddr.TryParse(voter, null, out var address) && address.PeerId is { } peer
            ? peer.ToString()
            : throw new ArgumentException($"--voters has '{voter}', which is neither a peer id nor an address that ends with a peer id.");
    }
}
