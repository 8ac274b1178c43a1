using System.CommandLine;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Cli;

/// <summary><c>backup</c>: fetches a backup from a running silo.</summary>
internal sealed class BackupCommand : RemoteCommand
{
    private readonly Argument<string> _path = new("PATH") { Description = "The file to create; with --set, the folder. It must not exist. A backup with this name is always complete and verified." };
    private readonly Option<string?> _set = new("--set") { Description = "Backs up all shards of this shard set, one after the other, each from a silo with a replica.", HelpName = "NAME" };
    private readonly Option<bool> _stale = new("--stale") { Description = "Backs up the silo's replica as it is, without asking the leader. Works without a quorum, but the latest writes may be missing." };

    public BackupCommand() : base(
        "backup", "Fetches a backup of a group from a silo, and verifies it. The group stays available. The backup contains the state up to one log entry, with checksums for all data.")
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
                new { Folder = path, Set = set, Bytes = bytes, Shards = shards.Select(shard => shard.Backup) },
                people => people.Line($"{path}: all {shards.Count} shards of set '{set}', {bytes:N0} bytes, verified. The group 'default' needs a backup of its own."));
            return ExitCodes.Done;
        }

        var verified = await FetchAsync(client, request, client.Group, path, cancellationToken).ConfigureAwait(false);
        report.Write(new { File = path, Bytes = new FileInfo(path).Length, verified.Backup }, people => Describe(people, path, verified));
        return ExitCodes.Done;
    }

    /// <summary>Fetches the backup of one group. The file gets its name only after it is verified.</summary>
    /// <exception cref="AdminException">The silo did not send an intact backup.</exception>
    public static async Task<RaftVerification> FetchAsync(AdminClient client, AdminRequest request, string group, string path, CancellationToken cancellationToken)
    {
        var unfinished = path + ".unfinished";
        RaftVerification verified;
        try
        {
            var file = CreatePrivate(unfinished);
            await using (file.ConfigureAwait(false))
            {
                await client.AskAsync(request, group, file, cancellationToken).ConfigureAwait(false);
                DiskFlush.File(file);
            }

            verified = await RaftBackup.VerifyAsync(unfinished, Path.GetDirectoryName(path), cancellationToken).ConfigureAwait(false);
            if (!verified.IsWhole)
                throw new AdminException(ExitCodes.Damaged, $"The received backup is damaged, and was deleted: {string.Join(' ', verified.Problems)}");
            DurableFile.Publish(unfinished, path);
        }
        finally
        {
            File.Delete(unfinished);
        }

        return verified;
    }

    /// <summary>Creates a file that only its owner can read, because a backup contains all data of the group.</summary>
    private static FileStream CreatePrivate(string path)
    {
        File.Delete(path);
        var options = new FileStreamOptions { Mode = FileMode.CreateNew, Access = FileAccess.Write };
        if (!OperatingSystem.IsWindows())
            options.UnixCreateMode = UnixFileMode.UserRead | UnixFileMode.UserWrite;
        return new FileStream(path, options);
    }

    private static void Describe(Report people, string path, RaftVerification verified)
    {
        var info = verified.Backup!;
        people.Line($"{path}: group '{info.Group}' up to log entry {info.Index} of term {info.Term}, {verified.Bytes:N0} bytes, verified.");
    }
}
