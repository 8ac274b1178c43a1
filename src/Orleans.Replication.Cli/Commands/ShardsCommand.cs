using System.CommandLine;
using System.Globalization;
using Orleans.Replication.Cluster.Messages;

namespace Orleans.Replication.Cli;

/// <summary><c>shards</c>: shows where the replicas of all shards are, and moves them away from a silo.</summary>
internal sealed class ShardsCommand : RemoteCommand
{
    private readonly Option<string?> _leave = new("--leave")
    {
        Description = "Moves all replicas away from the silo with this name or peer id. It stays a member; 'members remove' does this too, and then removes the silo.",
    };

    private readonly Option<string?> _stay = new("--stay") { Description = "Undoes --leave: the silo with this name or peer id gets replicas again." };

    public ShardsCommand() : base("shards", "Shows all shards: the silos with replicas, the leader, and the state. Works on any silo.")
    {
        Options.Add(_leave);
        Options.Add(_stay);
    }

    protected override bool IsForAllGroups => true;

    protected override async Task<int> AskAsync(AdminClient client, ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var (leave, stay) = (arguments.GetValue(_leave), arguments.GetValue(_stay));
        var request = new ShardsRequest { Leaves = leave is not null };
        if ((leave ?? stay) is { } chosen)
            request.Silo = await SiloNames.ResolveAsync(client, chosen, cancellationToken).ConfigureAwait(false);
        var reply = (await client.AskAsync(new AdminRequest { Shards = request }, cancellationToken).ConfigureAwait(false)).Shards;
        var names = await SiloNames.AskAsync(client, cancellationToken).ConfigureAwait(false);
        var silos = reply.Silos.Union(reply.Shards.SelectMany(shard => shard.Members.Select(member => member.PeerId))).Order(StringComparer.Ordinal)
            .Select(silo => new { PeerId = silo, Name = names.Find(silo), Replicas = Count(shard => shard.Members.Any(member => member.PeerId == silo)), Leads = Count(shard => shard.Leader == silo), State = StateOf(silo) }).ToList();
        report.Write(
            new { Silos = silos, Shards = reply.Shards.Select(shard => new { shard.Name, shard.State, Leader = shard.Leader.Length == 0 ? null : shard.Leader, Silos = shard.Silos.ToArray(), Members = shard.Members.Select(member => new { member.PeerId, member.Role }) }) },
            people =>
            {
                if (reply.Shards.Count == 0)
                {
                    people.Line("The silos have no shard sets. To add one, set Orleans:Replication:Shards on all silos.");
                    return;
                }

                people.Table(
                    ["silo", "replicas", "leads", "state", "name"],
                    silos.Select(silo => (string[])[silo.PeerId, Text(silo.Replicas), Text(silo.Leads), silo.State, silo.Name ?? ""]));
                people.Table(
                    ["shard", "state", "leader", "replicas"],
                    reply.Shards.Select(shard => (string[])[
                        shard.Name, shard.State, shard.Leader.Length == 0 ? "none" : names.Show(shard.Leader),
                        string.Join(Environment.NewLine, shard.Silos.Select(names.Show))]));
            });
        return ExitCodes.Done;

        int Count(Func<ShardStatus, bool> holds) => reply.Shards.Count(holds);

        string StateOf(string silo) => !reply.Silos.Contains(silo) ? "does not answer"
            : reply.Standbys.Contains(silo) ? "standby"
            : reply.Leaving.Contains(silo) ? "leaves" : "running";
    }

    private static string Text(int number) => number.ToString(CultureInfo.InvariantCulture);
}
