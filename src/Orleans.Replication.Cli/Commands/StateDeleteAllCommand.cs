using System.CommandLine;
using System.Globalization;
using Orleans.Replication.Cluster.Messages;

namespace Orleans.Replication.Cli;

/// <summary><c>state delete-all</c>: counts the entries of a grain type, asks, and then deletes them.</summary>
internal sealed class StateDeleteAllCommand : DataCommand
{
    private readonly Option<string?> _type = DataFiles.VerbatimOption("--type", "TYPE", "The grain type, as in a grain id.");
    private readonly Option<string?> _prefix = DataFiles.VerbatimOption(
        "--prefix", "TEXT", "Only grains whose key starts with this text.");
    private readonly Option<string?> _name = DataFiles.VerbatimOption(
        "--name", "NAME", "Only states and reminders with this name.");
    private readonly Option<bool> _yes = new("--yes") { Description = "Deletes without asking." };

    public StateDeleteAllCommand() : base(
        "delete-all",
        """
        Deletes all entries of a grain type: states, collections, journals, transactional states and reminders.

        Shows the counts, and asks first. Deactivates the grains. After an interruption, repeat the command.
        """)
    {
        _type.Required = true;
        foreach (var option in (Option[])[_type, _prefix, _name, Provider, _yes])
            Options.Add(option);
    }

    protected override async Task<int> AskAsync(
        AdminClient client, ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var request = RequestOf(arguments);
        var reply = await client.AskDataAsync(new() { DeleteAll = request }, destination: null, cancellationToken)
            .ConfigureAwait(false);
        var total = reply.DeleteAll.Providers.Sum(count => count.Entries + count.Cleared);
        foreach (var line in Describe(request, reply.DeleteAll, total))
            Note(arguments, line);
        if (total > 0)
        {
            if (!arguments.GetValue(_yes))
            {
                await Confirmation.RequireAsync("Delete them?", arguments.InvocationConfiguration.Error, cancellationToken)
                    .ConfigureAwait(false);
            }

            reply = await DeleteAsync(client, new(request) { Deletes = true }, total, cancellationToken).ConfigureAwait(false);
        }

        var (deleted, changed) = (reply.DeleteAll.Providers.Sum(count => count.Entries), reply.DeleteAll.Changed);
        var providers = reply.DeleteAll.Providers.Select(count => new { count.Provider, Deleted = count.Entries, count.Cleared });
        report.Write(
            new { Deleted = deleted, Changed = changed, reply.MayBeActive, Providers = providers },
            people => people.Line($"Deleted {deleted:N0} entries."
                + (reply.MayBeActive
                    ? " Some grains did not answer. If they are active, they keep their copies until a write fails."
                    : "")));
        if (changed == 0)
            return ExitCodes.Done;
        Note(arguments, $"Entries that stay, because they were written meanwhile: {changed:N0}. "
            + "Stop the callers of these grains, and repeat the command.");
        return ExitCodes.NotDone;
    }

    private static IEnumerable<string> Describe(DeleteAllRequest request, DeleteAllReply found, long total)
    {
        var grains = $"the grain type '{request.GrainType}'"
            + (request.KeyPrefix.Length > 0 ? $" with the key prefix '{request.KeyPrefix}'" : "");
        yield return total > 0
            ? $"These entries of {grains} will be deleted:"
            : $"No entry of {grains} matches. 'usage' shows the providers and grain types that have data.";
        foreach (var count in found.Providers.Where(count => count.Entries + count.Cleared > 0))
        {
            yield return $"  {count.Provider}: {count.Entries:N0}"
                + (count.Cleared > 0 ? $", and the records of {count.Cleared:N0} cleared states" : "")
                + (count.KeepsRecords ? ". Each leaves a small record, because another store may still have the state" : "");
        }

        foreach (var count in found.Providers.Where(count => count.HasMovedIn))
            yield return $"Rows that still wait in 'move-in/{count.Provider}' are not deleted. 'stores' counts them.";
        if (total > 0)
            yield return "Active grains are deactivated. A grain that is called again starts empty. Only a backup can undo this.";
    }

    private static async Task<DataReply> DeleteAsync(
        AdminClient client, DeleteAllRequest request, long total, CancellationToken cancellationToken)
    {
        var (reply, done) = (new DataReply(), 0L);
        try
        {
            await DataFiles.WithProgressAsync("Deleting", total, async progressed =>
            {
                using var progress = new LineSink(line => progressed(done = long.Parse(line.Span, CultureInfo.InvariantCulture)));
                reply = await client.AskDataAsync(new() { DeleteAll = request }, progress, cancellationToken)
                    .ConfigureAwait(false);
            }).ConfigureAwait(false);
            return reply;
        }
        catch (Exception error) when (error is AdminException or OperationCanceledException)
        {
            throw new AdminException(
                (error as AdminException)?.ExitCode ?? ExitCodes.NotDone,
                $"{(error is AdminException ? error.Message : "Interrupted.")} The deletion is incomplete: {done:N0} of "
                + $"{total:N0} are done, and some more may be. Repeat the command to delete the rest.",
                error);
        }
    }

    private DeleteAllRequest RequestOf(ParseResult arguments)
    {
        // An unset variable in a script must not widen the deletion.
        foreach (var option in (Option<string?>[])[_type, _prefix, Provider])
        {
            if (arguments.GetValue(option) is "")
                throw new ArgumentException($"{option.Name} is empty.");
        }

        var request = new DeleteAllRequest
        {
            GrainType = ListedText.Parse(arguments.GetValue(_type) ?? ""),
            KeyPrefix = ListedText.Parse(arguments.GetValue(_prefix) ?? ""),
            Provider = arguments.GetValue(Provider) ?? "",
        };
        if (arguments.GetValue(_name) is { } name)
            request.Name = ListedText.Parse(name);
        return request;
    }
}
