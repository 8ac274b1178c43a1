using System.CommandLine;
using System.Diagnostics;
using System.Globalization;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Groups.Catalog;

namespace Orleans.Replication.Cli;

/// <summary><c>move</c>: starts, shows and cancels the move of a provider's data. The cluster runs it, also without the tool.</summary>
internal sealed class MoveCommand : RemoteCommand
{
    private const string Text = """
        Moves the data of a provider to a shard set or a group, while the cluster serves. The settings of the silos stay valid.

        With --shards or --to, starts a move and shows its progress. With only a NAME, shows the progress of its move. Without a NAME,
        lists all moves. A move goes on when the tool ends.

        For a migration from or to Redis, SQL or Azure, see 'stores'. To convert the data of the preview, see 'migrate'.
        """;

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan LineInterval = TimeSpan.FromSeconds(2);

    private readonly Argument<string> _name = new("NAME")
    {
        Description = "A name that 'catalog' lists, for example storage/Default, or states/GROUP for replicated states.",
        Arity = ArgumentArity.ZeroOrOne,
    };

    private readonly Option<int?> _shards = new("--shards")
    {
        Description = "The number of shards. The set is created if necessary.",
        HelpName = "COUNT",
    };

    private readonly Option<string> _to = new("--to")
    {
        Description = "The group or shard set. Default: a name such as default-16.",
        HelpName = "NAME",
    };

    private readonly Option<int?> _replicas = new("--replicas")
    {
        Description = "The replicas of each new shard: 1, 3 or 5. Default: 3.",
        HelpName = "COUNT",
    };

    private readonly Option<bool> _yes = new("--yes") { Description = "Starts without asking." };
    private readonly Option<bool> _noWait = new("--no-wait") { Description = "Does not wait for the end of the move." };
    private readonly Option<bool> _cancel = new("--cancel") { Description = "Cancels the move before its switch, and deletes the copy." };

    public MoveCommand() : base("move", Text)
    {
        Arguments.Add(_name);
        foreach (var option in (Option[])[_shards, _to, _replicas, _yes, _noWait, _cancel])
            Options.Add(option);
    }

    protected override async Task<int> AskAsync(
        AdminClient client, ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var (request, errors) = (ReadRequest(arguments), arguments.InvocationConfiguration.Error);
        var reply = await AskAsync(client, request, cancellationToken).ConfigureAwait(false);
        if (reply.Plan is { } plan)
        {
            await ConfirmAsync(request.Name, plan, arguments.GetValue(_yes), errors, cancellationToken).ConfigureAwait(false);
            reply = await AskAsync(client, new(request) { Action = MoveAction.Start, To = plan.Move.To }, cancellationToken)
                .ConfigureAwait(false);
        }
        else if (request.Action == MoveAction.Plan && reply.Moves is not [{ Move.IsActive: true }])
        {
            report.Write(
                new { request.Name, Phase = MovePhase.Done },
                people => people.Line($"'{request.Name}' is there already. Nothing was changed."));
            return ExitCodes.Done;
        }

        if (request.Name.Length == 0)
            return List(reply, report);
        var status = reply.Moves.FirstOrDefault() ?? throw new AdminException(
            ExitCodes.NotDone, $"'{request.Name}' has never been moved. To move it, add --shards or --to.");
        if (!arguments.GetValue(_noWait))
            status = await WatchAsync(client, status, errors, cancellationToken).ConfigureAwait(false);
        report.Write(ToJson(status), people => people.Line(Describe(status)));
        return status.Move.Phase == MovePhase.Cancelled && request.Action != MoveAction.Cancel ? ExitCodes.NotDone : ExitCodes.Done;
    }

    private MoveRequest ReadRequest(ParseResult arguments)
    {
        var (shards, replicas, to) = (arguments.GetValue(_shards), arguments.GetValue(_replicas), arguments.GetValue(_to));
        var name = arguments.GetValue(_name) ?? "";
        var (starts, cancels) = ((shards ?? replicas) is not null || to is not null, arguments.GetValue(_cancel));
        if (name.Length == 0 && (starts || cancels))
            throw new ArgumentException("Name the data, for example: move storage/Default --shards 16. 'catalog' lists the names.");
        if (starts && cancels)
            throw new ArgumentException("--cancel needs only the NAME.");
        if (shards < 1 || replicas < 1)
            throw new ArgumentException("--shards and --replicas must be at least 1.");
        var action = starts ? MoveAction.Plan : cancels ? MoveAction.Cancel : MoveAction.Show;
        return new() { Action = action, Name = name, To = to ?? "", Shards = shards ?? 0, Replicas = replicas ?? 0 };
    }

    private static async Task<MoveReply> AskAsync(AdminClient client, MoveRequest request, CancellationToken cancellationToken) =>
        (await client.AskAsync(new AdminRequest { Move = request }, cancellationToken).ConfigureAwait(false)).Move;

    private static async Task ConfirmAsync(
        string name, PlannedMove plan, bool isConfirmed, TextWriter errors, CancellationToken cancellationToken)
    {
        var target = plan.Move.ToCount == 0
            ? $"the group '{plan.Move.To}'"
            : $"the {(plan.IsNewSet ? "new " : "")}set '{plan.Move.To}' of {plan.Move.ToCount} shards with {plan.Replicas} replicas each";
        await errors.WriteLineAsync(
            $"'{name}' moves from '{plan.Move.From}' to {target}. Until the end, the disks hold the data twice.", cancellationToken)
            .ConfigureAwait(false);
        foreach (var warning in plan.Warnings)
            await errors.WriteLineAsync($"- {warning}", cancellationToken).ConfigureAwait(false);
        if (!isConfirmed)
            await ConfirmationPrompt.RequireAsync("Start the move?", errors, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Shows the progress until the move has ended. A silo that does not answer gets the time of <c>--timeout</c>.</summary>
    private static async Task<MoveStatus> WatchAsync(
        AdminClient client, MoveStatus status, TextWriter errors, CancellationToken cancellationToken)
    {
        var (name, shown, sinceLine, sinceAnswer) = (status.Name, default(MoveStatus), Stopwatch.StartNew(), Stopwatch.StartNew());
        while (status.Move.IsActive)
        {
            if (status.Move.Phase != shown?.Move.Phase || (sinceLine.Elapsed >= LineInterval && !status.Equals(shown)))
            {
                await errors.WriteLineAsync(Describe(shown = status), cancellationToken).ConfigureAwait(false);
                sinceLine.Restart();
            }

            await Task.Delay(PollInterval, cancellationToken).ConfigureAwait(false);
            try
            {
                status = (await AskAsync(client, new() { Name = name }, cancellationToken).ConfigureAwait(false)).Moves.FirstOrDefault()
                    ?? throw new AdminException(ExitCodes.NotDone, $"The catalog no longer has a move of '{name}'.");
                sinceAnswer.Restart();
            }
            catch (AdminException error) when (error.ExitCode == ExitCodes.Unavailable)
            {
                if (sinceAnswer.Elapsed >= client.Timeout)
                    throw new AdminException(
                        error.ExitCode,
                        $"{error.Message} The move goes on. 'move {DataNames.ForShell(name)}' shows it on any silo.", error);
            }
        }

        return status;
    }

    private static int List(MoveReply reply, Report report)
    {
        report.Write(new { Moves = reply.Moves.Select(ToJson) }, people =>
        {
            foreach (var line in reply.Moves.Select(Describe).DefaultIfEmpty("No data has been moved."))
                people.Line(line);
        });
        return ExitCodes.Done;
    }

    private static string Describe(MoveStatus status)
    {
        var (name, move) = (status.Name, status.Move);
        var copied = string.Create(CultureInfo.InvariantCulture, $"{status.Records:N0} records, {status.Bytes / (double)(1 << 20):N1} MiB");
        var deleted = string.Create(CultureInfo.InvariantCulture, $"{status.Deleted:N0} records");
        return string.Join(' ', status.Problems.Prepend(move.Phase switch
        {
            MovePhase.Preparing => $"'{name}': preparing '{move.To}'.",
            MovePhase.Copying => $"'{name}': copying to '{move.To}': {copied}.",
            MovePhase.Holding => $"'{name}': switching to '{move.To}'.",
            MovePhase.Cleaning => $"'{name}' is served from '{move.To}'. Deleting the copy in '{move.From}': {deleted}.",
            MovePhase.Done => $"'{name}' has moved from '{move.From}' to '{move.To}': {copied}.",
            MovePhase.Cancelling => $"'{name}' stays in '{move.From}'. Deleting the copy in '{move.To}': {deleted}.",
            _ => $"The move of '{name}' to '{move.To}' was cancelled. The data is in '{move.From}'. {move.Reason}".TrimEnd(),
        }));
    }

    private static object ToJson(MoveStatus status) => new
    {
        status.Name,
        status.Move.From,
        status.Move.To,
        Shards = status.Move.ToCount,
        status.Move.Phase,
        status.Records,
        status.Bytes,
        status.Deleted,
        HoldSeconds = TimeSpan.FromTicks(status.Move.HoldTicks).TotalSeconds,
        status.Move.FailedHolds,
        Problems = status.Problems.Append(status.Move.Reason).Where(problem => problem.Length > 0),
    };
}
