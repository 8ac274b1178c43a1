using System.CommandLine;
using System.Globalization;
using Orleans.Replication.Cluster.Messages;

namespace Orleans.Replication.Cli;

/// <summary><c>state delete-all</c>: counts the entries of a grain type, asks, and then deletes them.</summary>
internal sealed class StateDeleteAllCommand : DataCommand
{
    private readonly EntrySelection _selection;
    private readonly Option<bool> _yes = new("--yes") { Description = "Deletes without asking." };

    public StateDeleteAllCommand() : base(
        "delete-all",
        """
        Deletes all entries of a grain type: states, collections, journals, transactional states and reminders.

        Shows the counts and some grains, and asks first. Deactivates the grains. After an interruption, repeat the command.
        """)
    {
        _selection = new(Provider) { Type = { Required = true } };
        foreach (var option in _selection.Options.Append(_yes))
            Options.Add(option);
    }

    protected override async Task<int> AskAsync(
        AdminClient client, ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var request = _selection.Read(arguments);
        var reply = await client.AskDataAsync(new() { DeleteAll = request }, destination: null, cancellationToken)
            .ConfigureAwait(false);
        var total = reply.DeleteAll.Providers.Sum(SizeOf);
        foreach (var line in Describe(request, reply.DeleteAll, total))
            Note(arguments, line);
        NoteAdvice(arguments, reply.Advice);
        if (total > 0)
        {
            if (!arguments.GetValue(_yes))
            {
                await ConfirmationPrompt.RequireAsync("Delete them?", arguments.InvocationConfiguration.Error, cancellationToken)
                    .ConfigureAwait(false);
            }

            reply = await DeleteAsync(client, new(request) { Deletes = true }, total, cancellationToken).ConfigureAwait(false);
        }

        return Finish(reply, arguments, report);
    }

    private static int Finish(DataReply reply, ParseResult arguments, Report report)
    {
        var (counts, changed) = (reply.DeleteAll.Providers, reply.DeleteAll.Changed);
        var (deleted, waiting) = (counts.Sum(count => count.Entries), counts.Sum(count => count.Waiting));
        var ofCleared = counts.Sum(count => count.Cleared) is > 0 and var cleared
            ? $", and the records of {cleared:N0} cleared states"
            : "";
        report.Write(
            new
            {
                Deleted = deleted,
                Left = changed + waiting,
                UncertainRows = counts.Sum(count => count.Uncertain),
                reply.MayBeActive,
                Providers = counts.Select(count => new { count.Provider, Deleted = count.Entries, count.Cleared }),
            },
            people => people.Line($"Deleted {deleted:N0} entries{ofCleared}." + (reply.MayBeActive
                ? " Some grains did not answer. If they are active, they keep their copies until a write fails."
                : "")));
        if (changed > 0)
        {
            Note(arguments, $"Entries that stay, because they were written meanwhile: {changed:N0}. "
                + "Stop the callers of these grains, and repeat the command.");
        }

        if (waiting > 0)
        {
            Note(arguments, $"Entries that stay in rows of a former store: {waiting:N0}. "
                + "Repeat the command when the disks have room, on a silo that has their provider and their grain class.");
        }

        return changed + waiting == 0 ? ExitCodes.Done : ExitCodes.NotDone;
    }

    private static long SizeOf(ProviderCount count) => count.Entries + count.Cleared + count.Waiting;

    private static IEnumerable<string> Describe(DeleteAllRequest request, DeleteAllReply found, long total)
    {
        var grains = $"the grain type '{request.GrainType}'"
            + (request.KeyPrefix.Length > 0 ? $" with the key prefix '{request.KeyPrefix}'" : "");
        yield return total > 0
            ? $"These entries of {grains} will be deleted:"
            : $"No entry of {grains} matches. 'usage' shows the providers and grain types that have data. "
                + "A generic type ends with its number of arguments, as in register`1.";
        foreach (var count in found.Providers.Where(count => SizeOf(count) > 0))
        {
            yield return $"  {count.Provider}: {count.Entries + count.Waiting:N0}"
                + (count.Waiting > 0 ? $", of which {count.Waiting:N0} wait in rows of a former store" : "")
                + (count.Cleared > 0 ? $", and the records of {count.Cleared:N0} cleared states" : "")
                + (count.KeepsRecords ? ". A state that another store may still have leaves a small record" : "");
        }

        if (found.Examples.Count > 0)
            yield return $"For example: {string.Join(", ", found.Examples.Select(DataFiles.Printable))}.";

        foreach (var count in found.Providers.Where(count => count.Uncertain > 0))
        {
            yield return $"{count.Uncertain:N0} rows of a former store in {count.Provider} may belong to these grains. "
                + "They are not deleted, because their grain is not certain. A grain takes its row at its first call.";
        }

        if (total > 0)
        {
            yield return "Active grains are deactivated. A grain that is called again starts empty, also by a reminder that "
                + "Orleans has not dropped yet. Only a backup can undo this.";
        }
    }

    private static async Task<DataReply> DeleteAsync(
        AdminClient client, DeleteAllRequest request, long total, CancellationToken cancellationToken)
    {
        var (reply, done) = (new DataReply(), 0L);
        try
        {
            await DataFiles.WithProgressAsync("Deleting", total, async progressed =>
            {
                using var progress =
                    new LineSink(line => progressed(done = long.Parse(line.Span, CultureInfo.InvariantCulture)));
                reply = await client.AskDataAsync(new() { DeleteAll = request }, progress, cancellationToken)
                    .ConfigureAwait(false);
            }).ConfigureAwait(false);
            return reply;
        }
        catch (Exception error) when (error is AdminException or OperationCanceledException)
        {
            // That sentence is only about the last command of the silo.
            var reason = error is AdminException
                ? error.Message.Replace(" Nothing was written.", "", StringComparison.Ordinal)
                : "Interrupted.";
            throw new AdminException(
                (error as AdminException)?.ExitCode ?? ExitCodes.NotDone,
                $"{reason} The deletion is incomplete. Of {total:N0} entries, {done:N0} are certainly deleted, and "
                + "thousands more may be. Repeat the command to see what is left, and to delete it.",
                error);
        }
    }
}
