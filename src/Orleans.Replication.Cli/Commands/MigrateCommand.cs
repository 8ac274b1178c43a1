using System.CommandLine;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Upgrade;

namespace Orleans.Replication.Cli;

/// <summary><c>migrate</c>: converts data folders of format 1 into backups.</summary>
internal sealed class MigrateCommand : OperatorCommand
{
    private readonly Argument<string> _path = new("FILE")
    {
        Description = "The backup to create. It must not exist. If the folders have several groups, each group except 'default' gets FILE.GROUP.",
    };

    private readonly Option<DirectoryInfo[]> _from = new("--from")
    {
        Description = "The data folders of the stopped silos, or copies of them: all voters if possible, and at least a majority.",
        HelpName = "DIR",
        Required = true,
        AllowMultipleArgumentsPerToken = true,
    };

    private readonly Option<string?> _group = new("--group") { Description = "Converts only this group. Default: all groups.", HelpName = "NAME" };

    public MigrateCommand() : base(
        "migrate",
        """
        Converts the data folders of a cluster in format 1 into backups for 'restore'. Does not change the folders.

        It converts the most advanced state of each group. If a log has operations after that state, only the old build can run them.
        Then the command writes nothing, and prints the steps that lose no data.

        For a migration from or to Redis, SQL or Azure, see 'stores'. To move data to shards, see 'move'.
        """)
    {
        Arguments.Add(_path);
        Options.Add(_from);
        Options.Add(_group);
    }

    protected override async Task<int> RunAsync(ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var path = Path.GetFullPath(arguments.GetRequiredValue(_path));
        var folders = arguments.GetRequiredValue(_from).Select(folder => Path.TrimEndingDirectorySeparator(folder.FullName)).ToList();
        MigrationResult result;
        try
        {
            result = await FolderMigration.RunAsync(path, folders, arguments.GetValue(_group), TimeProvider.System, cancellationToken)
                .ConfigureAwait(false);
        }
        catch (RaftStorageException e)
        {
            var advice = e.IsDamage ? " If the other folders are a majority, leave this one out." : string.Empty;
            throw new RaftStorageException($"{e.Message}{advice} No backup was written.", e);
        }

        report.Write(result, people =>
        {
            foreach (var (file, source, backup) in result.Groups)
                people.Line($"{file}: group '{backup.Group}' up to log entry {backup.Index}, from {source}.");
            foreach (var group in result.Empty)
                people.Line($"Group '{group}' is empty, and needs no backup. Move groups/{group} out of each data folder.");
            foreach (var group in result.LeftOut)
                people.Line($"Group '{group}' was NOT converted. Run the command again with --group {group}.");
            people.Line("Restore each file on each voter, before you start any of them:");
            foreach (var (file, _, backup) in result.Groups)
                people.Line($"  orleans-replication restore {file} --data DIR --voters {string.Join(',', backup.Voters)} --replace");
        });
        return ExitCodes.Done;
    }
}
