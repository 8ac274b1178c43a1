using System.CommandLine;
using System.Text.Json.Nodes;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Data;
using Orleans.Replication.Raft.Backups;
using Orleans.Runtime;

namespace Orleans.Replication.Cli;

/// <summary><c>state revert</c>: counts what has changed between two backups, asks, and then puts it back.</summary>
internal sealed class StateRevertCommand : DataCommand
{
    private const int MaxExamples = 3;

    private readonly EntrySelection _selection;
    private readonly Argument<string> _grain = DataFiles.Verbatim("GRAIN", $"Only this grain. {StateCommands.GrainText}");
    private readonly Option<FileInfo> _to = BackupOption("--to", "The backup from before the damage.");
    private readonly Option<FileInfo> _bad = BackupOption("--bad", "The backup from after the damage. Later writes stay.");
    private readonly Option<bool> _skip = new("--skip-changed")
    {
        Description = "Reverts the other entries, although some were written after the second backup.",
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

        Shows the counts, and asks first. Deactivates the grains. After an interruption, repeat the command.
        """)
    {
        (_selection, _grain.Arity) = (new(Provider), ArgumentArity.ZeroOrOne);
        Arguments.Add(_grain);
        Option[] options = [_to, _bad, .. _selection.Options, _skip, _dryRun, _values, _unchecked, _yes, Scratch];
        foreach (var option in options)
            Options.Add(option);
    }

    protected override async Task<int> AskAsync(
        AdminClient client, ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        if (arguments.GetValue(_values) && !arguments.GetValue(_dryRun))
            throw new ArgumentException("--values needs --dry-run.");
        var (filter, scratch) = (FilterOf(_selection.Read(arguments)), arguments.GetValue(Scratch)?.FullName);
        var first = await OpenAsync(_to, arguments, cancellationToken).ConfigureAwait(false);
        var second = await OpenAsync(_bad, arguments, cancellationToken).ConfigureAwait(false);
        BackupDifference.RequireOrder(first.Manifest!, second.Manifest!);
        using BackupData before = new(first, DataFiles.TemporaryName(scratch)) { KeepsGroupsOpen = true },
            after = new(second, DataFiles.TemporaryName(scratch)) { KeepsGroupsOpen = true };
        var good = await before.OpenAsync(cancellationToken).ConfigureAwait(false);
        var bad = await after.OpenAsync(cancellationToken).ConfigureAwait(false);
        var grain = arguments.GetValue(_grain) is { } text
            ? GrainKeys.Of(ListedText.ParseGrain(text)) ?? bad.Map.ParseGrain(ListedText.Parse(text))
            : default(GrainId?);
        var difference = new BackupDifference(good, bad, filter, grain);
        difference.RequireComplete([.. before.NeededMoves, .. after.NeededMoves]);

        var run = new RevertRun(client, new(good, services: null), first.Manifest!.Groups[0].Incarnation, scratch);
        await using var closing = run.ConfigureAwait(false);
        var (options, examples) = (new ImportRequest { Unchecked = arguments.GetValue(_unchecked) }, new List<string>());
        using var values = new ShownValues(() => Task.FromResult(client), note => Note(arguments, note));
        await CheckAsync(async () =>
        {
            await run.PlanAsync(difference, ListAsync, cancellationToken).ConfigureAwait(false);
            await run.CheckAsync(options, cancellationToken).ConfigureAwait(false);
        }).ConfigureAwait(false);
        if (!difference.HasSelected)
        {
            throw new ArgumentException(
                "Neither backup has an entry that fits the selection. 'state list --from BACKUP' shows the names.");
        }

        Note(arguments, Describe(run, first, second, examples));
        var writes = await ConfirmAsync(run, arguments, cancellationToken).ConfigureAwait(false);
        if (writes)
            await WriteAsync(run, options, arguments, cancellationToken).ConfigureAwait(false);
        return Finish(run, writes, arguments, report);

        async Task ListAsync(ChangedEntry entry, RevertStep step)
        {
            if (examples.Count < MaxExamples && step is RevertStep.PutBack or RevertStep.Delete)
                examples.Add(entry.Id.ToString());
            if (!arguments.GetValue(_dryRun) && step is not (RevertStep.Changed or RevertStep.InDoubt))
                return;
            var hasValues = arguments.GetValue(_values);
            var to = hasValues ? await values.ShowAsync(good, entry.Id, cancellationToken).ConfigureAwait(false) : null;
            var damaged = hasValues ? await values.ShowAsync(bad, entry.Id, cancellationToken).ConfigureAwait(false) : null;
            var (shown, name, provider) = (ListedText.Of(entry.Id.Grain), entry.Id.Name, entry.Id.Provider);
            report.WriteLine(
                new { Step = step, Grain = shown, Name = name, Provider = provider, To = to, Bad = damaged },
                () => $"{NameOf(step)}\t{shown}\t{ListedText.Of(name)}\t{DataFiles.Printable(provider)}"
                    + (hasValues ? Format("to: ", to) + Format("bad:", damaged) : ""));
        }
    }

    private static Option<FileInfo> BackupOption(string name, string description) =>
        new(name) { Description = description, HelpName = "BACKUP", Required = true };

    private static string NameOf(RevertStep step) => step switch
    {
        RevertStep.PutBack => "put back",
        RevertStep.Delete => "delete",
        RevertStep.Done => "done",
        RevertStep.Changed => "changed",
        _ => "in doubt",
    };

    private static string Format(string label, JsonNode? value) => $"{Environment.NewLine}  {label} {ShownValues.Format(value)}";

    private static StateFilter FilterOf(DeleteAllRequest selected) => new()
    {
        GrainType = selected.GrainType.Length > 0 ? GrainType.Create(selected.GrainType) : default(GrainType?),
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

    private static string Describe(RevertRun run, BackupArchive first, BackupArchive second, List<string> examples) =>
        $"Between {first.Manifest!.Created:u} and {second.Manifest!.Created:u}: "
        + $"{run[RevertStep.PutBack]:N0} entries to put back, and {run[RevertStep.Delete]:N0} to delete."
        + (run[RevertStep.Done] > 0 ? $" {run[RevertStep.Done]:N0} have their former value already." : "")
        + (examples.Count > 0 ? $" For example: {string.Join("; ", examples)}." : "");

    private static async Task WriteAsync(
        RevertRun run, ImportRequest options, ParseResult arguments, CancellationToken cancellationToken)
    {
        try
        {
            var import = await run.WriteAsync(
                options, entry => Note(arguments, $"Written meanwhile, and left: {entry}"), cancellationToken)
                .ConfigureAwait(false);
            if (import.WithoutHolders.Count > 0)
                Note(arguments,
                    $"Locks, elections and semaphores that have returned without holders: {import.WithoutHolders.Count:N0}.");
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

    private static int Finish(RevertRun run, bool hasWritten, ParseResult arguments, Report report)
    {
        var (putBack, deleted) = hasWritten ? (run[RevertStep.PutBack], run[RevertStep.Delete]) : (0, 0);
        var (done, changed, inDoubt) = (run[RevertStep.Done], run[RevertStep.Changed], run[RevertStep.InDoubt]);
        report.WriteLine(
            new { PutBack = putBack, Deleted = deleted, Done = done, Changed = changed, InDoubt = inDoubt, run.MayBeActive },
            () => !hasWritten ? "Nothing was written." : $"Put back {putBack:N0} entries, and deleted {deleted:N0}."
                + (run.MayBeActive
                    ? " Some grains did not answer. If they are active, they keep their copies until a write fails."
                    : ""));
        if (changed > 0)
        {
            Note(arguments, $"Entries that stay, because they were written after the second backup: {changed:N0}. "
                + "Those that are still wrong need 'export', an edit, and 'import --if-unchanged'.");
        }

        if (inDoubt > 0)
        {
            Note(arguments,
                $"Entries in doubt, which stay: {inDoubt:N0}. The first backup lacks their provider, or has a row of a "
                + "former store that may be theirs. Look at them with 'state get --from'.");
        }

        return changed + inDoubt == 0 ? ExitCodes.Done : ExitCodes.NotDone;
    }

    /// <returns>False if nothing is to be written.</returns>
    private async Task<bool> ConfirmAsync(RevertRun run, ParseResult arguments, CancellationToken cancellationToken)
    {
        if (run[RevertStep.PutBack] + run[RevertStep.Delete] == 0)
            return false;
        if (run[RevertStep.Changed] + run[RevertStep.InDoubt] > 0 && !arguments.GetValue(_skip))
        {
            Note(arguments, "Some entries cannot be reverted, and reverting only the others can undo one side of a transfer. "
                + "To do that nevertheless, add --skip-changed.");
            return false;
        }

        if (arguments.GetValue(_dryRun))
            return false;
        Note(arguments,
            "Good writes between the two backups are undone with the bad ones. If the selection has only one side of a "
            + "transfer, or if a grain writes during the command, the other side stays.");
        if (!arguments.GetValue(_yes))
            await Confirmation.RequireAsync("Revert them?", arguments.InvocationConfiguration.Error, cancellationToken)
                .ConfigureAwait(false);
        return true;
    }
}
