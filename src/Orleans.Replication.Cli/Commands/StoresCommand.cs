using System.CommandLine;
using System.Globalization;
using Orleans.Replication.Cluster.Messages;

namespace Orleans.Replication.Cli;

/// <summary><c>stores</c>: shows the moves from and to other stores.</summary>
internal sealed class StoresCommand : RemoteCommand
{
    private readonly Option<bool> _check = new("--check") { Description = "Exits with 1 unless there are moves, and all are complete." };

    public StoresCommand() : base(
        "stores",
        """
        Shows the migrations of states and reminders from and to other stores, and whether those can go.

        The silos start them with MoveStatesFrom… and MoveStatesTo. To move data to shards, see 'move'. To convert the data of
        the preview, see 'migrate'.
        """)
    {
        Options.Add(_check);
        Subcommands.Add(new StoresCompareCommand(accepts: false));
        Subcommands.Add(new StoresCompareCommand(accepts: true));
    }

    protected override async Task<int> AskAsync(AdminClient client, ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var moves = (await client.AskAsync(new AdminRequest { Stores = new() }, cancellationToken).ConfigureAwait(false)).Stores.Moves;
        var json = moves.Select(move => new
        {
            move.Name,
            Phase = (StoreMovePhase)move.Phase,
            move.Summary,
            move.Rows,
            move.LateRows,
            move.Conflicts,
            move.Problems,
            WaitingRows = move.Waiting,
            move.Examples,
            Unplaced = move.Unplaced.Select(rows => new { rows.Kind, rows.Rows, rows.Remedy, rows.Examples, rows.IsAccepted }),
        });
        report.Write(new { Moves = json }, people =>
        {
            if (moves.Count == 0)
            {
                people.Line("The cluster has no move from or to another store.");
                return;
            }

            people.Table(
                ["move", "phase", "rows", "late", "conflicts", "problems", "without a grain"],
                moves.Select(move => (string[])[
                    move.Name, Text((StoreMovePhase)move.Phase), Text(move.Rows), Text(move.LateRows), Text(move.Conflicts), Text(move.Problems),
                    Text(move.Waiting)]));
            foreach (var line in moves.SelectMany(move => move.Examples.Select(example => $"  {example}").Prepend($"{move.Name}: {move.Summary}")))
                people.Line(line);
        });
        var isComplete = moves.Count > 0 && moves.All(move => move.Phase == (int)StoreMovePhase.Complete);
        return arguments.GetValue(_check) && !isComplete ? ExitCodes.NotDone : ExitCodes.Done;
    }

    private static string Text(long number) => number.ToString(CultureInfo.InvariantCulture);

    private static string Text(StoreMovePhase phase) =>
        phase == StoreMovePhase.NeedsAttention ? "needs attention" : phase.ToString().ToLowerInvariant();
}

/// <summary><c>stores compare</c> and <c>stores accept</c>: request a comparison.</summary>
internal sealed class StoresCompareCommand : RemoteCommand
{
    private const string CompareText = "Starts a comparison of both stores now. The move is not complete until that has found all equal.";

    private const string AcceptText = """
        Decides all conflicts of a move for this cluster, accepts the rows that 'stores' lists, and compares again.

        A move in deletes nothing, but grains that do not find their row then start empty. A move out overwrites the conflicts in the target.
        """;

    private readonly bool _accepts;
    private readonly Argument<string> _name = new("NAME") { Description = "A name that 'stores' lists, for example move-in/storage/Default." };

    public StoresCompareCommand(bool accepts) : base(accepts ? "accept" : "compare", accepts ? AcceptText : CompareText)
    {
        _accepts = accepts;
        Arguments.Add(_name);
    }

    protected override async Task<int> AskAsync(AdminClient client, ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var name = arguments.GetRequiredValue(_name);
        if (name.Length == 0)
            throw new ArgumentException("NAME is empty. 'stores' lists the moves.");
        await client.AskAsync(new AdminRequest { Stores = new() { Name = name, Accepts = _accepts } }, cancellationToken).ConfigureAwait(false);
        report.Write(new { Name = name, Accepts = _accepts }, people => people.Line("The comparison is requested. 'stores' shows its result."));
        return ExitCodes.Done;
    }
}
