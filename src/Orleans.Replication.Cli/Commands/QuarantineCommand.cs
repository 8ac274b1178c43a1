using System.CommandLine;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Backups;

namespace Orleans.Replication.Cli;

/// <summary><c>quarantine</c>: works on the files that a silo has moved to quarantine.</summary>
internal sealed class QuarantineCommand : System.CommandLine.Command
{
    public QuarantineCommand() : base("quarantine", "Works on the files that a stopped silo has in quarantine.") =>
        Subcommands.Add(new QuarantineUndoCommand());
}

/// <summary><c>quarantine undo</c>: moves intact files back.</summary>
internal sealed class QuarantineUndoCommand : OperatorCommand
{
    private readonly Option<DirectoryInfo> _data = new("--data")
    {
        Description = "The data folder of the silo. The silo must be stopped.",
        HelpName = "DIR",
        Required = true,
    };

    private readonly Option<string> _group = new("--group")
    {
        Description = "The group. Default: default.",
        HelpName = "NAME",
        DefaultValueFactory = _ => "default",
    };

    public QuarantineUndoCommand() : base(
        "undo",
        "Verifies the files of a group in quarantine, and moves them back. Changes nothing if they are damaged, or if the silo has "
        + "taken part in the group with other files since.")
    {
        Options.Add(_data);
        Options.Add(_group);
    }

    protected override Task<int> RunAsync(ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var group = arguments.GetRequiredValue(_group);
        try
        {
            var folder = QuarantineUndo.Run(arguments.GetRequiredValue(_data).FullName, group, cancellationToken);
            report.Write(
                new { Group = group, Quarantine = folder },
                people => people.Line($"The files of group '{group}' were verified and moved back from '{folder}'. Start the silo."));
            return Task.FromResult(ExitCodes.Done);
        }
        catch (RaftStorageException e) when (e.IsDamage)
        {
            throw new AdminException(ExitCodes.Damaged, e.Message);
        }
    }
}
