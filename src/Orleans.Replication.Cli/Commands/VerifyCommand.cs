using System.CommandLine;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Backups;

namespace Orleans.Replication.Cli;

/// <summary><c>verify</c>: checks the checksums of a backup, or of the data folder of a stopped silo.</summary>
internal sealed class VerifyCommand : OperatorCommand
{
    private readonly Argument<string> _path = new("PATH")
    {
        Description = "A backup, a recovery point, a folder with those or with the backup of a shard set, "
            + "or the data folder of a stopped silo.",
    };
    private readonly Option<string?> _group = new("--group") { Description = "The group to verify in a data folder. Default: all groups.", HelpName = "NAME" };
    private readonly Option<DirectoryInfo?> _scratch = new("--scratch") { Description = "The folder to unpack a backup into during the verification. Default: the system's temporary folder.", HelpName = "DIR" };

    public VerifyCommand() : base(
        "verify", "Reads all data in a backup or in the data folder of a stopped silo, checks all checksums, and reports each problem. Changes nothing. Exit code 3 means that there is damage.")
    {
        Arguments.Add(_path);
        Options.Add(_group);
        Options.Add(_scratch);
    }

    protected override async Task<int> RunAsync(ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var path = arguments.GetRequiredValue(_path);
        var scratch = arguments.GetValue(_scratch)?.FullName;
        Dictionary<string, BackupNeeds> needs = [];
        var found = SetBackup.IsIn(path)
            ? await VerifyBackupsAsync(path, scratch, needs, cancellationToken).ConfigureAwait(false)
            : Directory.Exists(path) ? GroupsIn(path, arguments.GetValue(_group)).Select(group => (What: $"group '{group}'", Result: RaftGroupFolder.Verify(path, group, cancellationToken))).ToList()
            : [("backup", await (needs["backup"] = new()).VerifyAsync(path, scratch, cancellationToken, takesPoint: true)
                .ConfigureAwait(false))];
        if (found is [("backup", { IsPoint: true } point)])
            found = [("recovery point", point)];
        report.Write(
            found.Select(item => new
            {
                Path = path,
                item.What,
                item.Result.IsWhole,
                item.Result.Problems,
                IsPartial = item.Result.Backup is null ? (bool?)null : item.Result.Cluster is null,
                NeedsOldStore = needs.GetValueOrDefault(item.What)?.Moves ?? [],
                item.Result.Backup,
                item.Result.Cluster,
                item.Result.Files,
                item.Result.Bytes,
                item.Result.LogEntries,
                item.Result.AppliedIndex,
                item.Result.Sessions,
                item.Result.Records,
            }),
            people =>
            {
                foreach (var (what, result) in found)
                {
                    Describe(people, what, result);
                    BackupNeeds.Describe(people, needs.GetValueOrDefault(what)?.Moves ?? [], indent: "  ");
                }

                if (SetBackup.IsIn(path) && SetBackup.Read(path) is { } set)
                    people.Line(BackupScope.OfSet(set.Set));
                else if (found is [(_, { Backup: { } single, Cluster: null })])
                    people.Line(BackupScope.OfGroup(single.Group));
            });
        return found.TrueForAll(item => item.Result.IsWhole) ? ExitCodes.Done : ExitCodes.Damaged;
    }

    /// <summary>Verifies the backup of a set, or else each backup in a folder, such as that of a schedule.</summary>
    private static async Task<List<(string What, RaftVerification Result)>> VerifyBackupsAsync(
        string folder, string? scratch, Dictionary<string, BackupNeeds> needs, CancellationToken cancellationToken)
    {
        if (SetBackup.IsDescribedIn(folder))
            return await SetBackup.VerifyAsync(folder, scratch, cancellationToken).ConfigureAwait(false);

        // A schedule may delete old backups meanwhile.
        var found = new List<(string What, RaftVerification Result)>();
        foreach (var file in Directory.GetFiles(folder, "*.backup").Order(StringComparer.Ordinal).Where(File.Exists))
        {
            var name = Path.GetFileName(file);
            found.Add((name, await (needs[name] = new()).VerifyAsync(file, scratch, cancellationToken).ConfigureAwait(false)));
        }

        // There may be thousands, so only the damaged ones are listed.
        var points = Directory.GetFiles(folder, $"*{PointFolder.PointEnding}").Order(StringComparer.Ordinal);
        foreach (var file in points.Where(File.Exists))
        {
            var verifying = BackupFile.VerifyAsync(file, scratch, inspect: null, cancellationToken, takesPoint: true);
            if (await verifying.ConfigureAwait(false) is { IsWhole: false } damaged)
                found.Add((Path.GetFileName(file), damaged));
        }

        if (points.Any(File.Exists))
        {
            var chains = await PointFolder.ReadAsync(folder, cancellationToken).ConfigureAwait(false);
            var foreign = chains.Damaged.Where(file => !found.Exists(one => one.What == file.Key))
                .Select(file => $"{file.Key}: {file.Value}");
            if (chains.Files.Select(file => file.Gap).OfType<string>().Union(foreign).ToList() is [_, ..] gaps)
                found.Add(("recovery points", new() { Problems = gaps.ConvertAll(DataFiles.Printable) }));
        }

        // Shards without the description of their set cannot be restored as a set.
        if (found.Exists(file => SetBackup.IsShard(file.What, file.Result)))
            found.InsertRange(0, await SetBackup.VerifyAsync(folder, scratch, cancellationToken).ConfigureAwait(false));
        return found;
    }

    private static List<string> GroupsIn(string dataDirectory, string? named)
    {
        if (named is not null)
            return [named];
        var groups = Path.Combine(dataDirectory, DataFolder.Groups);
        var found = Directory.Exists(groups)
            ? Directory.EnumerateDirectories(groups).Select(folder => Path.GetFileName(folder)).Where(name => !name.Contains(".before-", StringComparison.Ordinal)).Order(StringComparer.Ordinal).ToList()
            : [];
        return found.Count > 0 ? found : throw new ArgumentException($"'{dataDirectory}' is not a data folder, because it has no groups. Specify the DataDirectory of a silo, or a backup.");
    }

    private static void Describe(Report people, string what, RaftVerification result)
    {
        var where = result.Cluster is { } whole ? $" of the whole cluster '{whole.Cluster}', made {whole.Created:u}: {BackupScope.Describe(whole)}"
            : result.Backup is { } info ? $" of group '{info.Group}' in cluster '{info.Cluster}', made {info.Created:u} by {info.Member}"
            : string.Empty;
        people.Line($"{(result.IsWhole ? "intact" : "DAMAGED")}: {what}{where}");
        people.Line(
            $"  applied up to log entry {result.AppliedIndex}; {result.Files} files, {result.Bytes:N0} bytes; {result.LogEntries} log entries; {result.Sessions} sessions; "
            + $"records: {(result.Records.Count == 0 ? "none" : string.Join(", ", result.Records.Select(table => $"{table.Value} in {table.Key}")))}");
        foreach (var problem in result.Problems)
            people.Line($"  - {problem}");
    }
}
