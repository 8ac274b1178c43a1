using System.CommandLine;
using System.Globalization;
using Orleans.Replication.Cluster.Messages;

namespace Orleans.Replication.Cli;

/// <summary><c>incarnations</c>: shows which history the cluster uses for each group and shard, and which ones the silos have.</summary>
internal sealed class IncarnationsCommand : RemoteCommand
{
    public IncarnationsCommand() : base(
        "incarnations",
        "Shows the incarnation of each group and shard, what it descends from, and the silos that have another one. Works on any silo.") =>
        Subcommands.Add(new AdoptCommand());

    public static async Task<IReadOnlyList<GroupIncarnation>> ListAsync(AdminClient client, CancellationToken cancellationToken)
    {
        var request = new AdminRequest { Incarnations = new() };
        return (await client.AskAsync(request, string.Empty, null, cancellationToken).ConfigureAwait(false)).Incarnations.Groups;
    }

    public static object ToJson(GroupIncarnation group) => new
    {
        group.Group,
        Incarnation = Nothing(group.Incarnation),
        Origin = Nothing(group.Origin),
        Since = SinceOf(group),
        Former = group.Former.ToArray(),
        Folders = group.Folders.Select(folder => new { Silo = folder.Key, Incarnation = folder.Value }),
    };

    public static void WriteTable(Report people, IEnumerable<GroupIncarnation> groups, SiloNames? names = null) => people.Table(
        ["group", "incarnation", "origin", "after", "other folders"],
        groups.Select(group => (string[])[
            group.Group,
            Nothing(group.Incarnation) ?? "not recorded yet",
            $"{group.Origin} {SinceOf(group)?.ToString("u", CultureInfo.InvariantCulture)}",
            string.Join(Environment.NewLine, group.Former),
            string.Join(
                Environment.NewLine,
                group.Folders.Where(folder => folder.Value != group.Incarnation)
                    .Select(folder => $"{folder.Value} on {names?.Show(folder.Key) ?? folder.Key}"))]));

    protected override async Task<int> AskAsync(AdminClient client, ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var groups = await ListAsync(client, cancellationToken).ConfigureAwait(false);
        var names = await SiloNames.AskAsync(client, cancellationToken).ConfigureAwait(false);
        report.Write(groups.Select(ToJson), people => WriteTable(people, groups, names));
        return ExitCodes.Done;
    }

    private static string? Nothing(string text) => text.Length == 0 ? null : text;

    private static DateTimeOffset? SinceOf(GroupIncarnation group) => group.SinceTicks == 0 ? null : new(group.SinceTicks, TimeSpan.Zero);

    private sealed class AdoptCommand : RemoteCommand
    {
        private readonly Argument<string> _name = new("NAME") { Description = "A further group, a shard, or a whole shard set." };
        private readonly Argument<string> _incarnation =
            new("INCARNATION") { Description = "As listed by 'incarnations'. A running silo must have it." };

        public AdoptCommand() : base(
            "adopt",
            """
            Makes the cluster use another incarnation of a group or a shard, or an older copy of the current one.

            The writes that only the present incarnation has are no longer readable. No files are deleted. Afterwards, restart all silos and clients: active grains still have the former states.
            """)
        {
            Arguments.Add(_name);
            Arguments.Add(_incarnation);
        }

        protected override async Task<int> AskAsync(AdminClient client, ParseResult arguments, Report report, CancellationToken cancellationToken)
        {
            var (name, incarnation) = (arguments.GetRequiredValue(_name), arguments.GetRequiredValue(_incarnation));
            if (name.Length == 0)
                throw new ArgumentException("NAME is empty. Write the name of a group, a shard or a shard set.");
            var request = new AdminRequest { Incarnations = new() { Group = name, Adopt = incarnation } };
            await client.AskAsync(request, string.Empty, null, cancellationToken).ConfigureAwait(false);
            report.Write(
                new { Group = name, Incarnation = incarnation },
                people => people.Line($"The cluster now uses the incarnation {incarnation} of '{name}'. Restart all silos and clients."));
            return ExitCodes.Done;
        }
    }
}
