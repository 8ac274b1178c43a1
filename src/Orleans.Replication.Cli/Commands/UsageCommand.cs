using System.CommandLine;
using System.Globalization;

namespace Orleans.Replication.Cli;

/// <summary><c>usage</c>: shows what fills the disks.</summary>
internal sealed class UsageCommand() : DataCommand(
    "usage", "Shows the size of the cluster's data by provider and grain type, and the files of this silo. Reads every record once.")
{
    protected override async Task<int> AskAsync(
        AdminClient client, ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var usage = (await client.AskDataAsync(new() { Usage = new() }, destination: null, cancellationToken)
            .ConfigureAwait(false)).Usage;
        report.Write(
            new
            {
                Data = usage.Rows.Select(row =>
                    new { row.Provider, row.Place, row.GrainType, row.Entries, row.Cleared, row.Bytes, Unused = row.IsUnused }),
                usage.MovingIn,
                usage.Silo,
                Files = usage.Files.ToDictionary(),
            },
            people =>
            {
                people.Table(
                    ["provider", "place", "grain type", "entries", "cleared", "bytes"],
                    usage.Rows.Select(row => (string[])[
                        DataFiles.Printable(row.Provider) + (row.IsUnused ? " (unused)" : ""), row.Place, DataFiles.Printable(
                            row.GrainType),
                        Number(row.Entries), Number(row.Cleared), Number(row.Bytes)]));
                people.Line(
                    $"{Number(usage.Rows.Sum(row => row.Bytes))} bytes of keys and values in one replica, before "
                    + "compression.");
                foreach (var move in usage.MovingIn)
                    people.Line($"PARTIAL: '{DataFiles.Printable(move)}' has not copied all data yet. The rest is not counted.");
                people.Table(
                    [$"files of silo {usage.Silo}", "bytes"],
                    usage.Files.OrderByDescending(kind => kind.Value).Select(kind => (string[])[kind.Key, Number(kind.Value)]));
            });
        return ExitCodes.Done;
    }

    private static string Number(long value) => value.ToString("N0", CultureInfo.InvariantCulture);
}
