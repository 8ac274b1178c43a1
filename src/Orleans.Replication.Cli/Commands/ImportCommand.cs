using System.CommandLine;
using Orleans.Replication.Cluster.Messages;

namespace Orleans.Replication.Cli;

/// <summary><c>import</c>: checks a file of JSON Lines, raises the versions of the target, and then writes the entries.</summary>
internal sealed class ImportCommand : WritingCommand
{
    private readonly Argument<string> _path = DataFiles.PathArgument(
        "An export, JSON objects or an array of them, also with gzip; or - for the standard input.");
    private readonly Option<bool> _keep = new("--keep-existing")
    {
        Description = "Skips the entries that exist, also cleared ones.",
    };
    private readonly Option<bool> _overwrite = new("--overwrite") { Description = "Replaces the entries that exist." };
    private readonly Option<bool> _ifUnchanged = new("--if-unchanged")
    {
        Description =
            "Stores an entry only if it still has the etag of its line, and lists the others. For a corrected export.",
    };
    private readonly Option<bool> _check = new("--check") { Description = "Only checks the file, and writes nothing." };
    private readonly Option<bool> _keepTime = new("--keep-time")
    {
        Description = "Does not raise the time of the groups to that of the export. For an export whose clock was ahead.",
    };
    private readonly Option<long?> _fromLine = new("--from-line")
    {
        Description = "Skips the entries that start before this line.",
        HelpName = "NUMBER",
    };

    public ImportCommand() : base(
        "import", "Stores the entries of a file of JSON Lines. Writes nothing if a line is invalid, or if one of the entries exists.")
    {
        Arguments.Add(_path);
        foreach (var option in (Option[])[_keep, _overwrite, _ifUnchanged, _check, _keepTime, _fromLine])
            Options.Add(option);
    }

    protected override string PathOf(ParseResult arguments) => arguments.GetRequiredValue(_path);

    protected override async Task<int> AskAsync(
        AdminClient client, ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var (request, keeps, fromLine) = (RequestOf(arguments), arguments.GetValue(_keep), arguments.GetValue(_fromLine) ?? 1);
        (request.Overwrites, request.IfUnchanged) = (arguments.GetValue(_overwrite), arguments.GetValue(_ifUnchanged));
        var modes = ((Option<bool>[])[_keep, _overwrite, _ifUnchanged]).Where(arguments.GetValue).ToList();
        if (modes is [var one, var other, ..])
            throw new ArgumentException($"Use either {one.Name} or {other.Name}.");

        void List(CountedEntries entry) =>
            Note(arguments, $"Changed since the export, in line {entry.FirstLine}: {entry.First}");
        using var keys = CreatePlannedKeys(arguments);
        var check = new ImportRun(client, Input, request, fromLine) { Changed = arguments.GetValue(_check) ? List : null, Keys = keys };
        long TimeOf(FileSummary file) => arguments.GetValue(_keepTime) ? 0 : file.Time.UtcTicks;
        await CheckAsync(async () =>
        {
            await DataFiles.WithProgressAsync("Checking", Input.Length, bar => check.RunAsync(bar, cancellationToken))
                .ConfigureAwait(false);
            if (fromLine > Input.Summary.Lines + 1)
                throw new ArgumentException($"--from-line is {fromLine}, but the input has only {Input.Summary.Lines} lines.");
            if (check.Existing.Count > 0 && modes is [])
            {
                throw new AdminException(
                    ExitCodes.NotDone,
                    $"Entries that exist already: {Describe(check.Existing)} Add --keep-existing or --overwrite. For a corrected "
                    + "export of this cluster, add --if-unchanged.");
            }

            if (TimeOf(Input.Summary) is > 0 and var ticks)
            {
                var time = new RaiseRequest { Groups = { check.Groups }, CheckedTimeTicks = ticks };
                await client.AskDataAsync(new() { Raise = time }, destination: null, cancellationToken).ConfigureAwait(false);
            }
        }).ConfigureAwait(false);
        NoteFindings(arguments, check, Input.Summary.HasExport);
        RefuseDuplicates(keys, arguments);
        if (arguments.GetValue(_check))
        {
            if (keys is not null)
                await DuplicateKeys.NoteExistingAsync(client, text => Note(arguments, text), cancellationToken).ConfigureAwait(false);
            var refused = request.IfUnchanged ? check.Existing.Count : 0;
            report.Write(
                new { check.Entries, Existing = check.Existing.Count, Written = 0 },
                people => people.Line($"{check.Entries - refused:N0} entries can be imported. Nothing was written."));
            return refused == 0 ? ExitCodes.Done : ExitCodes.NotDone;
        }

        var writing = new ImportRequest(request) { Writes = true };
        var write = new ImportRun(client, Input, writing, fromLine) { Changed = List };
        await WriteAsync(client, write, check, TimeOf(Input.Summary), modes.FirstOrDefault(_keep), cancellationToken)
            .ConfigureAwait(false);
        var exitCode = Finish(write, keeps, request.IfUnchanged, arguments, report);
        return await CheckUniqueAsync(exitCode, client, arguments, cancellationToken).ConfigureAwait(false);
    }

    private static int Finish(ImportRun write, bool keeps, bool ifUnchanged, ParseResult arguments, Report report)
    {
        NoteDifferences(arguments, write);
        var (skipped, written) = (write.Existing.Count, write.Entries - write.Existing.Count - write.Same);
        var mayBeActive = written > 0 && write.MayBeActive;
        report.Write(
            new { write.Entries, Existing = skipped, Written = written, MayBeActive = mayBeActive },
            people => people.Line($"Imported {written:N0} of {write.Entries:N0} entries."
                + (write.Same > 0 ? $" {write.Same:N0} had their value already." : "")
                + (keeps ? $" Kept {skipped:N0} that exist." : "")
                + (keeps && skipped > 0 ? $" The first is {DataFiles.Printable(write.Existing.First)}." : "")
                + (mayBeActive
                    ? " A grain that is active may still have its former state, and then its next write fails. If the "
                        + "application has used these grains, restart the silos, one at a time."
                    : "")));
        if (skipped == 0 || keeps)
            return ExitCodes.Done;
        Note(arguments, ifUnchanged
            ? $"Entries that were not written, because their etag has changed: {skipped:N0}. To correct one, export it again."
            : "Entries that were not written, because the file has them twice or a grain has just written them: "
                + Describe(write.Existing));
        return ExitCodes.NotDone;
    }

    private static string Describe(CountedEntries entries) =>
        $"{entries.Count:N0}. The first is in line {entries.FirstLine}: {entries.First}.";

    private async Task WriteAsync(
        AdminClient client, ImportRun write, ImportRun check, long timeTicks, Option resume, CancellationToken cancellationToken)
    {
        try
        {
            // First, so that no grain sees an imported state with a version or a time below those of its source.
            var raise = new RaiseRequest
            {
                Groups = { check.Groups },
                Counter = Input.Summary.Counter,
                IsExport = Input.Summary.HasExport,
                Sources = { Input.Summary.Sources },
                TimeTicks = timeTicks,
            };
            await client.AskDataAsync(new() { Raise = raise }, destination: null, cancellationToken).ConfigureAwait(false);
            await DataFiles.WithProgressAsync("Writing", Input.Length, bar => write.RunAsync(bar, cancellationToken))
                .ConfigureAwait(false);
        }
        catch (Exception error) when (error is AdminException or ArgumentException or IOException or OperationCanceledException)
        {
            throw new AdminException(
                (error as AdminException)?.ExitCode ?? ExitCodes.NotDone,
                $"{(error is OperationCanceledException ? "Interrupted." : error.Message)} The import is incomplete: {write.Entries:N0} of "
                + $"{check.Entries:N0} entries are done, and some more may be. To resume, repeat the command with: {resume.Name} "
                + $"--from-line {write.ResumeLine}",
                error);
        }
    }
}
