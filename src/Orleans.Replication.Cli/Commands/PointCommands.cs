using System.CommandLine;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Backups;

namespace Orleans.Replication.Cli;

/// <summary>A command for a folder with scheduled backups and their recovery points. It needs no silo.</summary>
internal abstract class PointFolderCommand : OperatorCommand
{
    private readonly Argument<string> _folder = new("FOLDER")
    {
        Description = "The folder of the scheduled backups, or a copy of their bucket or container.",
    };

    protected PointFolderCommand(string name, string description) : base(name, description) => Arguments.Add(_folder);

    protected Task<PointFolder> ReadFolderAsync(ParseResult arguments, CancellationToken cancellationToken) =>
        arguments.GetRequiredValue(_folder) is var folder && Directory.Exists(folder)
            ? PointFolder.ReadAsync(folder, cancellationToken)
            : throw new ArgumentException(
                $"'{folder}' is not a folder. Name the folder with the backups. Copy a bucket to one first.");
}

/// <summary><c>points</c>: lists the times to which a folder can go back.</summary>
internal sealed class PointsCommand() : PointFolderCommand(
    "points", "Lists the backups and recovery points in a folder, and finds gaps. Reads only their headers. Exit code 3 means a gap.")
{
    protected override async Task<int> RunAsync(ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var folder = await ReadFolderAsync(arguments, cancellationToken).ConfigureAwait(false);
        report.Write(
            new
            {
                Points = folder.Files.Select(
                    file => new { file.Name, Time = PointFolder.Show(file.Time), file.Bytes, file.History, file.Gap }),
                Damaged = folder.Damaged.Select(file => new { Name = file.Key, Problem = file.Value }),
            },
            people =>
            {
                foreach (var line in Describe(folder))
                    people.Line(line);
            });
        return folder.Damaged.Count == 0 && folder.Files.All(file => file.Gap is null) ? ExitCodes.Done : ExitCodes.Damaged;
    }

    private static IEnumerable<string> Describe(PointFolder folder)
    {
        foreach (var history in folder.Files.GroupBy(file => file.History))
        {
            yield return $"History {DataFiles.Printable(history.Key)}:";
            foreach (var file in history)
            {
                yield return $"{PointFolder.Show(file.Time)}\t{DataFiles.Printable(file.Name)}\t{file.Bytes}"
                    + (file.Gap is null ? "" : $"\tGAP: {DataFiles.Printable(file.Gap)}");
            }

            yield return history.LastOrDefault(file => file.Gap is null) is { } usable
                ? $"The newest usable point is of {PointFolder.Show(usable.Time)}."
                : "No point is usable.";
            foreach (var last in PointOrder.FindAbandoned([.. history]))
                yield return OtherPoints.DescribeAbandoned(last);
        }

        foreach (var (name, problem) in folder.Damaged)
            yield return DataFiles.Printable($"DAMAGED: {name}. {problem}");
    }
}

/// <summary><c>merge</c>: makes an ordinary backup of a recovery point.</summary>
internal sealed class MergeCommand : PointFolderCommand
{
    private readonly Argument<string> _path = new("PATH")
    {
        Description = "The backup to create. It must not exist. A backup with this name is always complete and verified.",
    };
    private readonly Option<string?> _until = new("--until")
    {
        Description = $"Takes the newest point that is not later: {PointTime.Forms}. Default: the newest point.",
        HelpName = "TIME",
    };
    private readonly Option<string?> _history = new("--history")
    {
        Description = "The cluster, as 'points' names it. Needed only if the folder has several for that time.",
        HelpName = "NAME",
    };
    private readonly Option<DirectoryInfo?> _scratch = new("--scratch")
    {
        Description = "The folder for the unpacked data. Default: the folder of PATH.",
        HelpName = "DIR",
    };

    public MergeCommand() : base(
        "merge", "Makes an ordinary backup of the cluster at a recovery point, and verifies it. Needs no silo and no application.")
    {
        Arguments.Add(_path);
        foreach (var option in (Option[])[_until, _history, _scratch])
            Options.Add(option);
    }

    protected override async Task<int> RunAsync(ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var path = Path.GetFullPath(arguments.GetRequiredValue(_path));
        if (Path.Exists(path))
            throw new ArgumentException($"'{path}' already exists. Choose another name: a backup never replaces a file.");
        if (Path.GetDirectoryName(path) is not { } beside || !Directory.Exists(beside))
            throw new ArgumentException($"The folder of '{path}' does not exist.");
        var folder = await ReadFolderAsync(arguments, cancellationToken).ConfigureAwait(false);
        var until = PointTime.Parse(_until.Name, arguments.GetValue(_until), folder);
        var chain = folder.Choose(until, arguments.GetValue(_history));
        using var merge = new PointMerge(folder, chain, arguments.GetValue(_scratch)?.FullName ?? beside);
        var needs = new BackupNeeds();
        var verified = await MergeAsync(merge, chain.Sum(file => file.Bytes), path, needs, cancellationToken)
            .ConfigureAwait(false);
        var time = PointFolder.Show(chain[^1].Time);
        report.Write(
            new { File = path, verified.Bytes, Point = chain[^1].Name, Time = time, Files = chain.Count, verified.Cluster },
            people =>
            {
                people.Line($"{path}: the whole cluster at {time}, {verified.Bytes:N0} bytes, verified.");
                people.Line($"  It is made of {chain.Count:N0} file(s), up to {DataFiles.Printable(chain[^1].Name)}.");
                BackupNeeds.Describe(people, needs.Moves, indent: "  ");
            });
        OtherPoints.Warn(arguments.InvocationConfiguration.Error, folder, chain[^1], arguments.GetValue(_history));
        return ExitCodes.Done;
    }

    private static async Task<RaftVerification> MergeAsync(
        PointMerge merge, long bytes, string path, BackupNeeds needs, CancellationToken cancellationToken)
    {
        var (cut, verified) = (default(ClusterBackupInfo), default(RaftVerification));
        try
        {
            await DataFiles.WithProgressAsync(
                "Merging", bytes, async bar => cut = await merge.ReplayAsync(bar, cancellationToken).ConfigureAwait(false))
                .ConfigureAwait(false);
        }
        catch (RaftStorageException error) when (error.IsDamage)
        {
            throw new AdminException(ExitCodes.Damaged, error.Message, error);
        }

        // The second half of the bar is the verification.
        var (total, read) = (cut!.Groups.Sum(group => group.Bytes), 0L);
        await DataFiles.WithProgressAsync("Writing and verifying", 2 * total, async bar =>
        {
            verified = await BackupFile.WriteVerifiedAsync(
                path, file => merge.WriteAsync(cut, file, bar, cancellationToken), cancellationToken, (group, state) =>
                {
                    needs.Inspect(group, state);
                    bar(total + (read += group.Bytes));
                }).ConfigureAwait(false);
        }).ConfigureAwait(false);
        return verified!.IsWhole
            ? verified
            : throw new AdminException(
                ExitCodes.Damaged, $"The new backup is damaged, and was deleted: {string.Join(' ', verified.Problems)}");
    }
}
