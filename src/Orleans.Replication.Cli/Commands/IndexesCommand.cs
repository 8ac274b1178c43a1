using System.CommandLine;
using System.Text.Json.Nodes;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Data;

namespace Orleans.Replication.Cli;

/// <summary><c>indexes</c>: lists the indexes of states.</summary>
internal sealed class IndexesCommand : RemoteCommand
{
    public IndexesCommand() : base("indexes", "Lists the indexes of states, with their sizes and the progress of their builds.")
    {
        Subcommands.Add(new IndexFindCommand());
        Subcommands.Add(new IndexDuplicatesCommand());
        Subcommands.Add(new IndexRebuildCommand());
    }

    protected override async Task<int> AskAsync(
        AdminClient client, ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var request = new AdminRequest { Rules = new(), WithIndexSizes = true };
        var indexes = (await client.AskAsync(request, cancellationToken).ConfigureAwait(false)).Rules.Indexes;
        report.Write(new { Indexes = indexes.Select(RulesText.ToJson) }, people =>
        {
            if (indexes.Count == 0)
            {
                people.Line("The cluster has no index. Silos declare one with AddStateIndex.");
                return;
            }

            people.Table(
                ["index", "grain type", "state", "keys", "phase", "ready groups", "entries"],
                indexes.Select(one => (string[])[
                    one.Name, ListedText.Of(one.GrainType), ListedText.Of(one.StateName), one.KeyKind, one.Phase,
                    FormattableString.Invariant($"{one.ReadyGroups} of {one.Groups}"), RulesText.Describe(one.Size)]));
            foreach (var index in indexes.Where(one => one.Problem.Length > 0 || RulesText.IsTrigger(one)))
                people.Line(RulesText.Describe(index));
        });
        return ExitCodes.Done;
    }
}

/// <summary><c>indexes find</c>: reads one page of an index.</summary>
internal sealed class IndexFindCommand : RemoteCommand
{
    private const string Text = """
        Finds grains by a key of an index. Prints the key and the grain id of each hit.

        Without a key or a condition, it lists the whole index. For a tuple, write its parts one after the other. The
        conditions are then for the next part.
        """;

    private readonly Argument<string> _index = new("INDEX") { Description = "The name of the index." };
    private readonly Argument<string[]> _parts = new("KEY") { Description = "The key.", Arity = ArgumentArity.ZeroOrMore };
    private readonly Option<string?> _prefix =
        DataFiles.VerbatimOption("--prefix", "TEXT", "Only keys that start with this text.");
    private readonly Option<string?> _from = DataFiles.VerbatimOption("--from", "KEY", "Only this key, and higher ones.");
    private readonly Option<string?> _before = DataFiles.VerbatimOption("--before", "KEY", "Only lower keys.");
    private readonly Option<string?> _continue =
        DataFiles.VerbatimOption("--continue", "TEXT", "The continuation of the last page.");
    private readonly Option<bool> _descending = new("--descending") { Description = "Begins with the highest key." };
    private readonly Option<bool> _partial = new("--partial") { Description = "Accepts an answer that may lack states." };

    private readonly Option<int> _limit = new("--limit")
    {
        Description = "The most hits, up to 1000.",
        HelpName = "NUMBER",
        DefaultValueFactory = _ => 100,
    };

    public IndexFindCommand() : base("find", Text)
    {
        Arguments.Add(_index);
        Arguments.Add(_parts);
        foreach (var option in (Option[])[_prefix, _from, _before, _descending, _limit, _continue, _partial])
            Options.Add(option);
    }

    protected override async Task<int> AskAsync(
        AdminClient client, ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var request = new AdminRequest { Rules = new() { Query = RequestOf(arguments) } };
        var reply = (await client.AskAsync(request, cancellationToken).ConfigureAwait(false)).Rules;
        var hits = reply.Hits.Select(hit => (hit.Key, Grain: ListedText.Of(GrainKeys.Of(hit.Grain)!.Value))).ToList();
        var continuation = reply.Continuation.Length > 0 ? reply.Continuation : null;
        var json = hits.Select(hit => new { Key = JsonNode.Parse(hit.Key), hit.Grain });
        report.Write(new { Hits = json, Continuation = continuation, reply.IsPartial }, people =>
        {
            foreach (var (key, grain) in hits)
                people.Line($"{DataFiles.Printable(key)}\t{grain}");
            var errors = arguments.InvocationConfiguration.Error;
            if (hits.Count == 0)
                errors.WriteLine("No grain matches.");
            if (continuation is not null)
                errors.WriteLine($"There are more hits. Add: --continue={continuation}");
            if (reply.IsPartial)
                errors.WriteLine("The answer may lack states. 'indexes' shows why.");
        });
        return ExitCodes.Done;
    }

    private IndexQueryRequest RequestOf(ParseResult arguments)
    {
        var request = new IndexQueryRequest
        {
            Index = arguments.GetRequiredValue(_index),
            Parts = { arguments.GetValue(_parts) ?? [] },
            Descending = arguments.GetValue(_descending),
            Limit = arguments.GetValue(_limit),
            Continuation = arguments.GetValue(_continue) ?? "",
            AllowPartial = arguments.GetValue(_partial),
        };
        if (arguments.GetValue(_from) is { } from)
            request.From = from;
        if (arguments.GetValue(_before) is { } before)
            request.Before = before;
        if (arguments.GetValue(_prefix) is { } prefix)
            request.Prefix = request is { HasFrom: false, HasBefore: false }
                ? prefix : throw new ArgumentException("Write --prefix, or --from and --before.");
        return request;
    }
}

/// <summary><c>indexes duplicates</c>: lists the keys that several states have.</summary>
internal sealed class IndexDuplicatesCommand : RemoteCommand
{
    private const string Text = """
        Lists each key of an index that several states have. Prints the key and a grain id in each line.

        Exits with 1 if there is such a key. It reads the whole index.
        """;

    private readonly Argument<string> _index = new("INDEX") { Description = "The name of the index." };

    public IndexDuplicatesCommand() : base("duplicates", Text) => Arguments.Add(_index);

    protected override async Task<int> AskAsync(
        AdminClient client, ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var hasFound = false;
        await foreach (var (key, grain) in DuplicateKeys.ListAsync(client, arguments.GetRequiredValue(_index), cancellationToken)
            .ConfigureAwait(false))
        {
            hasFound = true;
            report.WriteLine(new { Key = JsonNode.Parse(key), Grain = grain }, () => $"{DataFiles.Printable(key)}\t{grain}");
        }

        if (!hasFound)
        {
            await arguments.InvocationConfiguration.Error.WriteLineAsync("No key belongs to several states.", cancellationToken)
                .ConfigureAwait(false);
        }

        return hasFound ? ExitCodes.NotDone : ExitCodes.Done;
    }
}

/// <summary><c>indexes rebuild</c>: erases an index, and builds it again.</summary>
internal sealed class IndexRebuildCommand : RemoteCommand
{
    private const string Text = """
        Erases an index, and builds it again from the states, in the background.

        Queries of this index fail until it is ready again. Writes go on, unless they add a key to a unique index.
        """;

    private readonly Argument<string> _index = new("INDEX") { Description = "The name of the index." };

    public IndexRebuildCommand() : base("rebuild", Text) => Arguments.Add(_index);

    protected override async Task<int> AskAsync(
        AdminClient client, ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var name = arguments.GetRequiredValue(_index);
        await client.AskAsync(new AdminRequest { Rules = new() { Rebuild = name } }, cancellationToken).ConfigureAwait(false);
        report.Write(new { Rebuilding = name }, people =>
            people.Line($"Index '{name}' is being built again. 'indexes' shows the progress."));
        return ExitCodes.Done;
    }
}
