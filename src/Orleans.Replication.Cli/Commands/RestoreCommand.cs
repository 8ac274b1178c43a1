using System.CommandLine;
using Orleans.Replication.Cluster.Backups.Restores;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Backups;

namespace Orleans.Replication.Cli;

/// <summary><c>restore</c>: gives a stopped silo a backup, or creates its share of it for known voters.</summary>
internal sealed class RestoreCommand : OperatorCommand
{
    private const string OneGroup = "The backup is partial: it has only this group. Further groups and shard sets need their own restore.";

    private readonly Argument<string> _path = new("PATH") { Description = "The backup: a file, or the folder of a shard set. It is verified before anything is changed." };

    private readonly Option<DirectoryInfo> _data = new("--data")
    {
        Description =
            "The data folder of the silo. The silo must be stopped. With --voters, its identity.key defines the member; "
            + "'keygen' creates it.",
        HelpName = "DIR",
        Required = true,
    };

    private readonly Option<string[]> _voters = new("--voters", "--silos")
    {
        Description =
            "Only for a part of a cluster. The voters of the restored group, including this silo: 1, 3 or 5 peer ids, or "
            + "addresses that end with a peer id. For a shard set: all silos, in any number. Must be the same on every member.",
        HelpName = "PEERS",
        AllowMultipleArgumentsPerToken = true,
    };

    private readonly Option<string?> _group = new("--group")
    {
        Description = "Restores only this group of a cluster's backup. Needs --voters.",
        HelpName = "NAME",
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
        Gives a new or stopped silo the backup of a cluster. Run the command on every silo, with the same backup. Then start them with their usual settings: they found the cluster
        with it. The setting RestoreFrom does the same.

        With --voters, creates the groups in the backup at once. Stop all voters. Run the command on each of them, with the same backup and the same voters. Then start them.

        For a shard set, stop all silos, and run the command on each of them with the same --silos. Each silo gets its share of the shards.

        The restored cluster has the data of the backup, and an empty list of silos. The silos of the restored and of the original cluster refuse each other, so both clusters can run.

        The restored group is another incarnation. It refuses members of the former group that were not restored, so they cannot bring back later data. To add such a member, empty its
        group folder first. Do not restore a single member to repair it. Empty its group folder instead: then it catches up from the other members.
        """)
    {
        Arguments.Add(_path);
        foreach (var option in (Option[])[_data, _voters, _group, _cluster, _incarnation, _replace])
            Options.Add(option);
    }

    protected override async Task<int> RunAsync(ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var data = arguments.GetRequiredValue(_data).FullName;
        var path = Path.GetFullPath(arguments.GetRequiredValue(_path));
        if (arguments.GetResult(_voters) is null)
        {
            if (((Option[])[_group, _cluster, _incarnation]).FirstOrDefault(option => arguments.GetResult(option) is not null) is { } extra)
                throw new ArgumentException(
                    $"{extra.Name} needs --voters. Without it, the silos restore the whole backup, with their own ClusterId.");
            var given = await new BackupDeposit(path, data).RunAsync(arguments.GetValue(_replace), cancellationToken).ConfigureAwait(false);
            report.Write(given, people => Describe(people, given));
            return ExitCodes.Done;
        }

        StartLock.RequireFree(data);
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

        var backup = await BackupArchive.OpenAsync(path, cancellationToken).ConfigureAwait(false);
        var needs = new BackupNeeds();
        var groups = await new VotersRestore(backup, options, needs).RunAsync(arguments.GetValue(_group), cancellationToken)
            .ConfigureAwait(false);
        report.Write(groups[^1], people =>
        {
            foreach (var restored in groups)
            {
                people.Line($"Restored group '{restored.Backup.Group}' in {restored.Folder}, up to log entry {restored.Backup.Index}.");
                if (restored.MovedTo is { } aside)
                    people.Line($"The previous group folder is now {aside}.");
            }

            if (backup.Manifest is null)
                people.Line(OneGroup);
            BackupNeeds.Describe(people, needs.Moves);
            people.Line($"The incarnation is {groups[^1].Incarnation}. Check that it is the same on every voter before you start them.");
        });
        return ExitCodes.Done;
    }

    private static void Describe(Report people, DepositedBackup given)
    {
        people.Line($"Verified {given.Groups.Count} group(s), and copied the backup to {given.File}.");
        if (given.IsPartial)
            people.Line(OneGroup);
        BackupNeeds.Describe(people, given.NeedsOldStore);
        if (given.MovedTo is { } aside)
            people.Line($"The previous data is now in {aside}.");
        people.Line("Do the same on every silo, then start them with their usual settings.");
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
        var key = Path.Combine(data, DataFolder.Key);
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
