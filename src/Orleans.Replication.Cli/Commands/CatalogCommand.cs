using System.CommandLine;
using System.Globalization;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Groups.Catalog;

namespace Orleans.Replication.Cli;

/// <summary><c>catalog</c>: lists what the cluster stores, and where.</summary>
internal sealed class CatalogCommand : RemoteCommand
{
    public CatalogCommand() : base(
        "catalog", "Lists what the cluster stores, and where: its service id, groups, providers and the states of grains. Works on any silo with a replica.")
    {
        Subcommands.Add(new CatalogChangeCommand(forget: false));
        Subcommands.Add(new CatalogChangeCommand(forget: true));
    }

    protected override async Task<int> AskAsync(AdminClient client, ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var reply = (await client.AskAsync(new AdminRequest { Catalog = new() }, cancellationToken).ConfigureAwait(false)).Catalog;
        var groups = await IncarnationsCommand.ListAsync(client, cancellationToken).ConfigureAwait(false);
        report.Write(
            new { Entries = reply.Entries.Select(ToJson), Incarnations = groups.Select(IncarnationsCommand.ToJson), reply.Problems },
            people =>
            {
                if (reply.Entries.Count == 0)
                {
                    people.Line("The cluster has no catalog before its version is 3. 'status' shows what the version upgrade waits for.");
                    return;
                }

                people.Table(
                    ["name", "place", "generation", "has left", "type, serializer"],
                    reply.Entries.Select(entry => (string[])[
                        entry.Name, Lines(entry.Places), entry.Generation.ToString(CultureInfo.InvariantCulture), Lines(entry.Left),
                        Lines(entry.StateTypes.Concat(entry.Serializers))]));
                IncarnationsCommand.WriteTable(people, groups);
                foreach (var problem in reply.Problems)
                    people.Line(problem);
            });
        return ExitCodes.Done;
    }

    private static string Lines(IEnumerable<string> values) => string.Join(Environment.NewLine, values);

    private static object ToJson(CatalogEntry entry) => new
    {
        entry.Name,
        entry.Places,
        entry.Generation,
        entry.Aliases,
        entry.Left,
        GrainType = entry.GrainType.Length == 0 ? null : entry.GrainType,
        StateName = entry.StateName.Length == 0 ? null : entry.StateName,
        entry.GrainClasses,
        entry.StateTypes,
        entry.Serializers,
    };
}

/// <summary><c>catalog set</c> and <c>catalog forget</c>: change one name on purpose. Idempotent.</summary>
internal sealed class CatalogChangeCommand : RemoteCommand
{
    private const string SetText = """
        Points a name to another place, so that silos with the new setting or attribute can start.

        No data is moved or deleted. Silos that still name the former place refuse the calls for this data from now on. To undo the
        change, set the former place again: its data is then served again.
        """;

    private const string ForgetText = """
        Removes a name that no silo uses any more, and ends its alarm. No data is deleted. A silo that has the name registers it again.
        """;

    private readonly bool _forget;
    private readonly Argument<string> _name = new("NAME") { Description = "A name that 'catalog' lists, for example storage/Default." };
    private readonly Argument<string[]> _places = new("PLACE")
    {
        Description = "The new place, as the message of the refused silo shows it.",
        Arity = ArgumentArity.OneOrMore,
    };

    public CatalogChangeCommand(bool forget) : base(forget ? "forget" : "set", forget ? ForgetText : SetText)
    {
        _forget = forget;
        Arguments.Add(_name);
        if (!forget)
            Arguments.Add(_places);
    }

    protected override async Task<int> AskAsync(AdminClient client, ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var name = arguments.GetRequiredValue(_name);
        var request = new CatalogRequest { Name = name, Forget = _forget, Places = { _forget ? [] : arguments.GetRequiredValue(_places) } };
        var reply = (await client.AskAsync(new AdminRequest { Catalog = request }, cancellationToken).ConfigureAwait(false)).Catalog;
        report.Write(new { Name = name, request.Places, Changed = reply.IsChanged }, people => people.Line((_forget, reply.IsChanged) switch
        {
            (true, true) => $"'{name}' was removed from the catalog. Its data was not deleted." + DescribeEvents(name, reply),
            (true, false) => $"The catalog has no '{name}'. Nothing was changed.",
            (false, true) => $"The catalog has '{name}' as {CatalogConflict.Quote(request.Places)} now. No data was moved. "
                + "Restart the silos with the new setting: until then, they refuse the calls for this data.",
            (false, false) => $"The catalog has '{name}' as {CatalogConflict.Quote(request.Places)} already.",
        }));
        return ExitCodes.Done;
    }

    private static string DescribeEvents(string forgotten, CatalogReply reply) => string.Concat(reply.Entries
        .Where(entry => entry.Places is [var place] && DataNames.Of(DataNames.Group, place) == forgotten)
        .Select(entry => entry.Name).Append(forgotten).Where(name => DataNames.KindOf(name) == DataNames.Streams)
        .Select(name => $" Undelivered events of '{name}' reach no subscriber, unless silos have it in the same place again."));
}
