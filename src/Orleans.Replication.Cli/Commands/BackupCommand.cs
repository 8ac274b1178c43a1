using System.CommandLine;
using System.CommandLine.Parsing;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Backups;

namespace Orleans.Replication.Cli;

/// <summary><c>backup</c>: fetches a backup from a running silo.</summary>
internal sealed class BackupCommand : RemoteCommand
{
    private readonly Argument<string> _path = new("PATH") { Description = "The file to create; with --set, the folder. It must not exist. A backup with this name is always complete and verified." };
    private readonly Option<string?> _set = new("--set")
    {
        Description = "Backs up only the shards of this shard set, one after the other, each from a silo with a replica.",
        HelpName = "NAME",
    };
    private readonly Option<bool> _stale = new("--stale")
    {
        Description =
            "Backs up only the silo's replica of one group, as it is, without asking the leader. "
            + "Works without a quorum, but the latest writes may be missing.",
    };

    public BackupCommand() : base(
        "backup",
        "Takes a backup of all groups and shards at one consistent cut, and verifies it. New writes wait for a moment. "
        + "With --group, --set or --stale, the backup is partial.")
    {
        Arguments.Add(_path);
        Options.Add(_set);
        Options.Add(_stale);
    }

    protected override async Task<int> AskAsync(AdminClient client, ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var path = Path.TrimEndingDirectorySeparator(Path.GetFullPath(arguments.GetRequiredValue(_path)));
        if (Path.Exists(path))
            throw new ArgumentException($"'{path}' already exists. Choose another name: a backup never replaces a file.");
        var request = new AdminRequest { Backup = new BackupRequest { Stale = arguments.GetValue(_stale) } };
        if (arguments.GetValue(_set) is { } set)
        {
            if (client.Group != "default")
                throw new ArgumentException("Use either --set or --group.");
            var download = new SetDownload(client, request);
            await using var closing = download.ConfigureAwait(false);
            var shards = await download.RunAsync(set, path, cancellationToken).ConfigureAwait(false);
            var bytes = shards.Sum(shard => shard.Bytes);
            report.Write(
                new { Folder = path, Set = set, Bytes = bytes, IsPartial = true, Shards = shards.Select(shard => shard.Backup) },
                people => people.Line($"{path}: all {shards.Count} shards of set '{set}', {bytes:N0} bytes, verified.\n  {BackupScope.OfSet(set)}"));
            return ExitCodes.Done;
        }

        request.Backup.Whole = !request.Backup.Stale && arguments.GetResult("--group") is not OptionResult { Implicit: false };
        var needs = new BackupNeeds();
        var verified = await FetchAsync(client, request, client.Group, path, cancellationToken, needs).ConfigureAwait(false);
        report.Write(
            new { File = path, Bytes = new FileInfo(path).Length, IsPartial = verified.Cluster is null, verified.Backup, verified.Cluster },
            people =>
            {
                Describe(people, path, verified, request.Backup);
                BackupNeeds.Describe(people, needs.Moves, indent: "  ");
            });
        return ExitCodes.Done;
    }

    /// <summary>Fetches a backup. The file gets its name only after it is verified.</summary>
    /// <exception cref="AdminException">The silo did not send an intact backup.</exception>
    public static async Task<RaftVerification> FetchAsync(
        AdminClient client, AdminRequest request, string group, string path, CancellationToken cancellationToken,
            BackupNeeds? needs = null)
    {
        var verified = await BackupFile.WriteVerifiedAsync(
            path, file => client.AskAsync(request, group, file, cancellationToken), cancellationToken,
                needs is null ? null : needs.Inspect)
            .ConfigureAwait(false);
        return verified.IsWhole
            ? verified
            : throw new AdminException(ExitCodes.Damaged, $"The received backup is damaged, and was deleted: {string.Join(' ', verified.Problems)}");
    }

    private static void Describe(Report people, string path, RaftVerification verified, BackupRequest request)
    {
        if (verified.Cluster is { } cluster)
        {
            people.Line($"{path}: the whole cluster at one cut, {verified.Bytes:N0} bytes, verified.");
            people.Line(
                $"  It has {BackupScope.Describe(cluster)}. Writes waited for at most "
                + $"{Math.Ceiling(cluster.Pause.TotalMilliseconds):N0} ms.");
            return;
        }

        var info = verified.Backup!;
        people.Line($"{path}: group '{info.Group}' up to log entry {info.Index} of term {info.Term}, {verified.Bytes:N0} bytes, verified.");
        people.Line($"  {BackupScope.OfGroup(info.Group)}");
        if (request.Stale)
            people.Line("  The latest writes may be missing.");
    }
}

/// <summary>Describes how much of a cluster a backup has.</summary>
internal static class BackupScope
{
    public static string OfGroup(string group) => $"PARTIAL: it has only the group '{group}'. Other groups and shards of the cluster are not in it.";

    public static string OfSet(string set) =>
        $"PARTIAL: it has only the set '{set}', and each shard is from another moment. The group 'default' needs a backup of its own.";

    public static string Describe(ClusterBackupInfo cluster)
    {
        var shards = cluster.Sets.SelectMany(set => Enumerable.Range(0, set.Count).Select(shard => SetBackup.GroupOf(set.Name, shard)));
        var groups = cluster.Groups.Select(group => group.Name).Except(shards).Select(group => $"group '{group}'");
        return string.Join(", ", groups.Concat(cluster.Sets.Select(set => $"set '{set.Name}' with {set.Count} shard(s)")));
    }
}
