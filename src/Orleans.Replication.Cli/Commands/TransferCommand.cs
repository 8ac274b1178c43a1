using System.CommandLine;
using Orleans.Replication.Cluster.Messages;

namespace Orleans.Replication.Cli;

/// <summary><c>transfer</c>: transfers the leadership of a group.</summary>
internal sealed class TransferCommand : RemoteCommand
{
    private readonly Option<string?> _to = new("--to") { Description = "The name or peer id of the new leader. It must be a voter and up to date. Default: an election decides.", HelpName = "SILO" };

    public TransferCommand() : base("transfer", "Transfers the leadership of a group to another voter, for example before maintenance on the leader's machine. Works on any silo of the group.") =>
        Options.Add(_to);

    protected override async Task<int> AskAsync(AdminClient client, ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var to = arguments.GetValue(_to) is { } silo
            ? await SiloNames.ResolveAsync(client, silo, cancellationToken).ConfigureAwait(false)
            : null;
        var request = new AdminRequest { Transfer = new TransferRequest { To = to ?? string.Empty } };
        var response = await client.AskAsync(request, cancellationToken).ConfigureAwait(false);
        var outcome = response.Done is { WasLeader: true }
            ? "That silo leads already. Nothing was changed."
            : "The leader has stepped down. 'status' shows the new leader.";
        report.Write(new { client.Group, To = to }, people => people.Line(outcome));
        return ExitCodes.Done;
    }
}
