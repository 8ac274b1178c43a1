using System.CommandLine;
using System.Text.Json.Nodes;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Data;
using Orleans.Replication.Raft.Backups;
using Orleans.Runtime;

namespace Orleans.Replication.Cli;

/// <summary><c>state revert</c>: counts what has changed between two backups, asks, and then puts it back.</summary>
internal sealed partial class StateRevertCommand : DataCommand
{
    private const int MaxExamples = 3;
    private const string Unanswered = " Some grains did not answer. If they are active, they keep their copies until a write fails.";

    private readonly EntrySelection _selection;
    private readonly Argument<string> _grain = DataFiles.Verbatim("GRAIN", $"Only this grain. {StateCommands.GrainText}");
    private readonly Option<FileInfo> _to = BackupOption("--to", "The backup from before the damage.");
    private readonly Option<FileInfo> _bad = BackupOption("--bad", "The backup from after the damage. Later writes stay.");
    private readonly Option<bool> _skip = new("--skip-changed")
    {
        Description = "Reverts the other entries, although some were written after the second backup.",
    };
    private readonly Option<List<string>> _types = new("--type")
    {
        Description = "Only this grain type, as in a grain id. Can be repeated.",
        HelpName = "TYPE",

        // A generic type has commas.
        CustomParser = result => [.. result.Tokens.Select(token => token.Value)],
    };
    private readonly Option<bool> _wholeGrains = new("--whole-grains")
    {
        Description = "All selected entries of a grain stay if one does. With false, a repeated transfer can pay twice.",
        DefaultValueFactory = _ => true,
    };
    private readonly Option<bool> _byValue = new("--by-value")
    {
        Description = "Counts an entry as unchanged if it has the content of the second backup, apart from expired items. "
            + "Only with stopped callers: a payment and an equal refund look like no change.",
    };
    private readonly Option<List<string>> _members = new("--member")
    {
        Description = "Puts back only this member, such as Address.Street, and keeps all other writes. Can be repeated.",
        HelpName = "PATH",

        // A key of a dictionary can have commas.
        CustomParser = result => [.. result.Tokens.Select(token => token.Value)],
    };
    private readonly Option<FileInfo?> _grains = new("--grains")
    {
        Description = "Only the grains in this file. Each line is a grain id, or a line of a dry run.",
        HelpName = "FILE",
    };
    private readonly Option<bool> _keepDeleted = new("--keep-deleted")
    {
        Description = "Does not bring back an entry that was deleted or cleared between the backups.",
    };
    private readonly Option<bool> _dryRun = new("--dry-run") { Description = "Lists the entries, and writes nothing." };
    private readonly Option<bool> _values =
        new("--values") { Description = "With --dry-run: prints both values of each entry." };
    private readonly Option<bool> _unchecked =
        new("--unchecked") { Description = "Also puts back values that a grain could not read." };
    private readonly Option<bool> _yes = new("--yes") { Description = "Reverts without asking." };

    public StateRevertCommand() : base(
        "revert",
        """
        Undoes all writes between two backups, while the cluster serves. Never overwrites a write from after the second one.

        With --member, only those members go back, and all other writes stay.
        Otherwise, only a revert of all types, with stopped callers, keeps each transfer whole.
        Shows the counts, and asks first. Deactivates the grains. After an interruption, repeat the command.
        """)
    {
        (_selection, _grain.Arity) = (new(Provider), ArgumentArity.ZeroOrOne);
        Arguments.Add(_grain);
        Option[] options =
        [
            _to, _bad, _types, .. _selection.WithinType, _grains, _members, _keepDeleted, _skip, _wholeGrains, _byValue, _dryRun,
            _values, _unchecked, AllowDuplicates, _yes, Scratch,
        ];
        foreach (var option in options)
            Options.Add(option);
    }

    protected override async Task<int> AskAsync(
        AdminClient client, ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        if (arguments.GetValue(_values) && !arguments.GetValue(_dryRun))
            throw new ArgumentException("--values needs --dry-run.");
        var members = ReadMembers(arguments);
        var filters = ReadFilters(arguments);
        var scratch = arguments.GetValue(Scratch)?.FullName;
        var first = await OpenAsync(_to, arguments, cancellationToken).ConfigureAwait(false);
        var second = await OpenAsync(_bad, arguments, cancellationToken).ConfigureAwait(false);
        BackupDifference.RequireOrder(first.Manifest!, second.Manifest!);
        using BackupData before = new(first, scratch) { KeepsGroupsOpen = true },
            after = new(second, scratch) { KeepsGroupsOpen = true };
        var good = await before.OpenAsync(cancellationToken).ConfigureAwait(false);
        var bad = await after.OpenAsync(cancellationToken).ConfigureAwait(false);
        var grain = arguments.GetValue(_grain) is { } text ? ListedText.ParseGrain(text, bad.Map) : default(GrainId?);
        var listed = arguments.GetValue(_grains) is { } file ? GrainList.Read(file, bad.Map) : null;
        var selection = new RevertSelection(good, bad, filters, grain, listed);
        selection.RequireComplete([.. before.NeededMoves, .. after.NeededMoves]);
        var silo = new RevertRequests(client, first.Manifest!.Groups[0].Incarnation, good, bad)
        {
            ByValue = arguments.GetValue(_byValue),
            KeepsDeleted = arguments.GetValue(_keepDeleted),
        };

        // Also without a difference, the backups must be of this cluster.
        await CheckAsync(() => silo.CompareAsync([], cancellationToken)).ConfigureAwait(false);
        using var plan = new RevertPlan(scratch);
        var period = $"Between {first.Manifest.Created:u} and {second.Manifest!.Created:u}";
        var revert = new Revert(client, selection, plan, period, arguments, report);
        var reverting = members.Count > 0
            ? RevertMembersAsync(revert, members, cancellationToken)
            : RevertEntriesAsync(revert, silo, cancellationToken);
        return await reverting.ConfigureAwait(false);
    }

    private async Task<int> RevertEntriesAsync(Revert revert, RevertRequests silo, CancellationToken cancellationToken)
    {
        var (client, selection, plan, _, arguments, report) = revert;
        var (good, bad) = (selection.Good, selection.Bad);
        using var import = new RevertImport(client, new(good, services: null), plan, arguments.GetValue(Scratch)?.FullName)
        {
            Unchecked = arguments.GetValue(_unchecked),
        };
        var run = new RevertRun(plan, silo, import, NoteLeft) { WholeGrains = arguments.GetValue(_wholeGrains) };
        using var keys = CreatePlannedKeys(arguments);
        using var values = new ShownValues(() => Task.FromResult(client), note => Note(arguments, note));
        await CheckAsync(async () =>
        {
            await run.PlanAsync(selection, cancellationToken).ConfigureAwait(false);
            foreach (var (entry, step, _) in plan.ReadAll())
                await ListAsync(entry.Id, step).ConfigureAwait(false);
            await run.CheckAsync(keys, cancellationToken).ConfigureAwait(false);
        }).ConfigureAwait(false);

        NotePlan(revert, Describe(revert));
        RefuseDuplicates(keys, arguments);
        var writes = await ConfirmAsync(plan, arguments, cancellationToken).ConfigureAwait(false);
        if (writes)
            await WriteAsync(run, plan, arguments, cancellationToken).ConfigureAwait(false);
        var exitCode = Finish(run, plan, writes, arguments, report);
        return writes ? await CheckUniqueAsync(exitCode, client, arguments, cancellationToken).ConfigureAwait(false) : exitCode;

        void NoteLeft(EntryId entry, RevertStep step) =>
            Note(arguments, step == RevertStep.Kept ? $"Kept with its grain: {entry}" : $"Written meanwhile, and left: {entry}");

        async Task ListAsync(EntryId entry, RevertStep step)
        {
            if (!arguments.GetValue(_dryRun) && step is not (RevertStep.Changed or RevertStep.InDoubt or RevertStep.Kept))
                return;
            var hasValues = arguments.GetValue(_values);
            var to = hasValues ? await values.ShowAsync(good, entry, cancellationToken).ConfigureAwait(false) : null;
            var damaged = hasValues ? await values.ShowAsync(bad, entry, cancellationToken).ConfigureAwait(false) : null;
            report.WriteLine(
                new { Step = step, Grain = ListedText.Of(entry.Grain), entry.Name, entry.Provider, To = to, Bad = damaged },
                () => RevertSteps.LineOf(step, entry) + (hasValues ? Format("to: ", to) + Format("bad:", damaged) : ""));
        }
    }

    private static Option<FileInfo> BackupOption(string name, string description) =>
        new(name) { Description = description, HelpName = "BACKUP", Required = true };

    private static string Format(string label, JsonNode? value) => $"{Environment.NewLine}  {label} {ShownValues.Format(value)}";

    private static StateFilter FilterOf(DeleteAllRequest selected, string? type) => new()
    {
        GrainType = type is null ? default(GrainType?) : GrainType.Create(ListedText.Parse(type)),
        KeyPrefix = selected.KeyPrefix,
        Provider = selected.Provider.Length > 0 ? selected.Provider : null,
        Name = selected.HasName ? selected.Name : null,
    };

    private static async Task<BackupArchive> OpenAsync(
        Option<FileInfo> option, ParseResult arguments, CancellationToken cancellationToken)
    {
        var path = arguments.GetRequiredValue(option).FullName;
        if (Directory.Exists(path))
            throw new ArgumentException(
                $"{option.Name} is the folder '{path}'. Name one backup. 'merge' makes one of any minute.");
        return await BackupArchive.OpenAsync(path, cancellationToken).ConfigureAwait(false) is { Manifest: not null } archive
            ? archive
            : throw new ArgumentException($"{option.Name} is a partial backup. A revert needs backups of the whole cluster.");
    }

    private static void NotePlan(Revert revert, string counts) =>
        Note(revert.Arguments, $"{counts} {revert.Selection.Listed?.Unused}".TrimEnd());

    private static string Describe(Revert revert)
    {
        var (plan, period) = (revert.Plan, revert.Period);
        if (revert.Selection.Listed is { IsEmpty: true })
            return "The file of --grains lists no grain, so this revert repairs nothing.";
        if (plan.IsEmpty && revert.Selection.Listed?.Unused is not null)
            return $"{period}: this revert repairs nothing.";
        if (plan.IsEmpty)
        {
            return $"{period}: no selected entry differs, so this revert repairs nothing. If both backups have the damage, "
                + "take an earlier time for --to. If neither has it, take a later time for --bad. "
                + "'state history GRAIN --from FOLDER --since 1d' shows when a damaged grain has changed.";
        }

        var examples = plan.ReadAll().Where(one => one.Writes).Take(MaxExamples).Select(one => one.Entry.Id).ToList();
        return $"{period}: {plan[RevertStep.PutBack]:N0} entries to put back, and {plan[RevertStep.Delete]:N0} to delete."
            + (plan[RevertStep.Done] > 0 ? $" {plan[RevertStep.Done]:N0} have their former value already." : "")
            + (plan[RevertStep.Deleted] > 0 ? $" {plan[RevertStep.Deleted]:N0} stay deleted." : "")
            + (examples.Count > 0 ? $" For example: {string.Join("; ", examples)}." : "");
    }

    private static async Task WriteAsync(
        RevertRun run, RevertPlan plan, ParseResult arguments, CancellationToken cancellationToken)
    {
        await AsIncompleteAsync(() => run.WriteAsync(cancellationToken)).ConfigureAwait(false);
        foreach (var grain in plan.FindSplitGrains())
            Note(arguments, $"A write during the command has split {ListedText.Of(grain)}: only some entries went back.");
        if (run.WithoutHolders > 0)
            Note(arguments, $"Locks, elections and semaphores that have returned without holders: {run.WithoutHolders:N0}.");
    }

    /// <summary>Runs a step that writes, and adds to its errors that the revert is incomplete.</summary>
    private static async Task AsIncompleteAsync(Func<Task> write)
    {
        try
        {
            await write().ConfigureAwait(false);
        }
        catch (Exception error)
            when (error is AdminException or ArgumentException or IOException or OperationCanceledException)
        {
            // That sentence is only about the last command of the silo.
            var reason = error is OperationCanceledException
                ? "Interrupted."
                : error.Message.Replace(" Nothing was written.", "", StringComparison.Ordinal);
            throw new AdminException(
                (error as AdminException)?.ExitCode ?? ExitCodes.NotDone,
                $"{reason} The revert is incomplete. Repeat the command.", error);
        }
    }

    private int Finish(RevertRun run, RevertPlan plan, bool hasWritten, ParseResult arguments, Report report)
    {
        var (putBack, deleted) = hasWritten ? (plan[RevertStep.PutBack], plan[RevertStep.Delete]) : (0, 0);
        var (done, changed, inDoubt) = (plan[RevertStep.Done], plan[RevertStep.Changed], plan[RevertStep.InDoubt]);
        report.WriteLine(
            new
            {
                PutBack = putBack,
                Deleted = deleted,
                Done = done,
                Changed = changed,
                InDoubt = inDoubt,
                run.MayBeActive,
                Kept = plan[RevertStep.Kept],
                plan.SplitGrains,
                KeptDeleted = plan[RevertStep.Deleted],
            },
            () => !hasWritten ? "Nothing was written." : $"Put back {putBack:N0} entries, and deleted {deleted:N0}."
                + (run.MayBeActive ? Unanswered : ""));
        if (changed > 0)
        {
            Note(arguments, $"Entries that stay, because they were written after the second backup: {changed:N0}. "
                + "Those that are still wrong need 'export', an edit, and 'import --if-unchanged'.");
        }

        if (changed > 0 && !arguments.GetValue(_byValue))
        {
            Note(arguments, "A save of the same value, or an expired item, also counts as a write. Only if all callers have "
                + "been stopped since the second backup, add --by-value.");
        }

        if (plan[RevertStep.Kept] > 0)
            Note(arguments, $"Entries that stay with another entry of their grain: {plan[RevertStep.Kept]:N0}.");
        if (inDoubt > 0)
        {
            Note(arguments,
                $"Entries in doubt, which stay: {inDoubt:N0}. The first backup lacks their provider, or has a row of a "
                + "former store that may be theirs. Look at them with 'state get --from'.");
        }

        return changed + inDoubt == 0 ? ExitCodes.Done : ExitCodes.NotDone;
    }

    /// <returns>One filter for each type.</returns>
    private List<StateFilter> ReadFilters(ParseResult arguments)
    {
        var selected = _selection.Read(arguments);
        var types = arguments.GetValue(_types) ?? [];
        if (types.Contains(""))
            throw new ArgumentException("--type is empty.");
        return [.. types.Distinct().DefaultIfEmpty().Select(type => FilterOf(selected, type))];
    }

    /// <returns>False if nothing is to be written.</returns>
    private async Task<bool> ConfirmAsync(RevertPlan plan, ParseResult arguments, CancellationToken cancellationToken)
    {
        if (plan[RevertStep.PutBack] + plan[RevertStep.Delete] == 0)
            return false;
        foreach (var grain in plan.FindSplitGrains())
            Note(arguments, $"This revert splits {ListedText.Of(grain)}: some of its entries go back, and others stay.");
        if (plan.SplitGrains > 0)
        {
            Note(arguments, "A split grain can keep a balance and lose the id of its transfer, so that a repetition pays twice. "
                + "To leave these grains as they are, remove '--whole-grains false'.");
        }

        if (plan[RevertStep.Changed] + plan[RevertStep.InDoubt] > 0 && !arguments.GetValue(_skip))
        {
            Note(arguments, "Some entries cannot be reverted, and reverting only the others can undo one side of a transfer. "
                + "To do that nevertheless, add --skip-changed.");
            return false;
        }

        if (arguments.GetValue(_dryRun))
            return false;
        Note(arguments,
            "Good writes between the two backups are undone with the bad ones. If the selection has only one side of a "
            + "transfer, or if a grain writes during the command, the other side stays. To keep the good writes, use --member.");
        if (arguments.GetValue(_byValue))
            Note(arguments, "--by-value needs stopped callers: a payment and an equal refund look like no change.");
        if (!arguments.GetValue(_yes))
            await ConfirmationPrompt.RequireAsync("Revert them?", arguments.InvocationConfiguration.Error, cancellationToken)
                .ConfigureAwait(false);
        return true;
    }

    /// <summary>What both kinds of revert work with.</summary>
    /// <param name="Period">Names the times of the two backups.</param>
    private sealed record Revert(
        AdminClient Client, RevertSelection Selection, RevertPlan Plan, string Period, ParseResult Arguments, Report Report);
}
