using System.CommandLine;
using Orleans.Replication.Cluster.Messages;

namespace Orleans.Replication.Cli;

/// <summary><c>compact</c>: removes cleared and replaced records from the files now.</summary>
internal sealed class CompactCommand() : RemoteCommand(
    "compact",
    "Removes cleared and replaced data from the files now, on one silo after the other. Without --group: of all groups and sets.")
{
    protected override bool IsForAllGroups => true;

    protected override async Task<int> AskAsync(AdminClient client, ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        // The asked silo need not have a replica of the group, so the group is not part of the hello.
        var request = new AdminRequest { Compact = new CompactRequest { Group = client.Group } };
        var silos = (await client.AskAsync(request, string.Empty, null, cancellationToken).ConfigureAwait(false)).Compact.Silos;
        if (silos.All(silo => silo is { Groups: 0, Problem: "" }))
            throw new ArgumentException($"No silo has a group or a shard set '{client.Group}'.");
        report.Write(
            new { Silos = silos.Select(silo => new { silo.Silo, silo.Groups, silo.BytesBefore, silo.BytesAfter, silo.Problem }) },
            people =>
            {
                foreach (var silo in silos)
                {
                    var sizes = $"{silo.Groups} groups, from {silo.BytesBefore / 1048576.0:0.0} MiB to {silo.BytesAfter / 1048576.0:0.0} MiB";
                    people.Line(silo.Problem.Length == 0 ? $"{silo.Silo}: {sizes}." : $"{silo.Silo}: not complete. {silo.Problem}");
                }
            });
        return silos.All(silo => silo.Problem.Length == 0) ? ExitCodes.Done : ExitCodes.NotDone;
    }
}
