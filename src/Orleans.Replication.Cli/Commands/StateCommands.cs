using System.CommandLine;
using System.Text;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Data;
using Orleans.Replication.Groups.Tables;

namespace Orleans.Replication.Cli;

/// <summary><c>state</c>: shows and changes what single grains have stored.</summary>
internal sealed class StateCommands : Command
{
    public const string GrainText = "The grain id as 'state list' prints it, for example cart/2A. Integer keys are hexadecimal.";

    public StateCommands()
        : base("state", "Lists, shows, replaces, deletes and reverts the states, journals and reminders of grains.")
    {
        Subcommands.Add(new StateListCommand());
        Subcommands.Add(new StateGetCommand());
        Subcommands.Add(new StateHistoryCommand());
        Subcommands.Add(new StatePutCommand());
        Subcommands.Add(new StateDeleteCommand());
        Subcommands.Add(new StateDeleteAllCommand());
        Subcommands.Add(new StateRevertCommand());
    }

    public static Argument<string> OptionalName()
    {
        var name = DataFiles.Verbatim("NAME", "The name of the state or reminder.");
        name.Arity = ArgumentArity.ZeroOrOne;
        return name;
    }

    public static string Describe(DataReply reply) => DataFiles.Printable(reply.Changed);

    public static string ActivationOf(DataReply reply) =>
        reply.MayBeActive ? " If the grain is active, it has the former value until its next read or write." : "";
}

internal sealed class StateListCommand : ReadingCommand
{
    private readonly Option<long?> _limit = new("--limit") { Description = "Stops after this many entries.", HelpName = "COUNT" };

    public StateListCommand() : base(
        "list", "Lists entries, one on each line: grain, name, provider, etag and bytes. Leaves out cleared states.", hasFilter: true) =>
        Options.Add(_limit);

    protected override async Task<int> ReadAsync(Source source, ParseResult arguments, Report report)
    {
        var request = RequestOf(DataForm.List, arguments);
        request.Limit = arguments.GetValue(_limit) is 0
            ? throw new ArgumentException("--limit must be at least 1.")
            : arguments.GetValue(_limit) ?? 0;
        var (output, isJson, text) =
            (arguments.InvocationConfiguration.Output, arguments.GetValue<bool>("--json"), new StringBuilder());
        var lines = new LineSink(line =>
        {
            text.Append(
                isJson ? report.Escape(Encoding.UTF8.GetString(line.Span)) : Format((RecordLine)DataLine.Parse(line)!));

            // The console is flushed at each write.
            if (text.Length < 8 << 10)
                return;
            output.Write(text.ToString());
            text.Clear();
        });
        await using var closing = lines.ConfigureAwait(false);
        var entries = await source(request, lines).ConfigureAwait(false);
        await output.WriteAsync(text.ToString()).ConfigureAwait(false);
        if (entries == 0 && !isJson)
            Note(arguments, "No entry matches. 'usage' shows the providers and grain types that have data.");
        return ExitCodes.Done;
    }

    private static string Format(RecordLine line) =>
        $"{ListedText.Of(line.Id.Grain)}\t{ListedText.Of(line.Id.Name)}\t{DataFiles.Printable(line.Id.Provider)}"
        + $"\t{line.ETag}\t{line.Size}{Environment.NewLine}";
}

internal sealed class StateGetCommand : ReadingCommand
{
    private readonly Argument<string> _grain = DataFiles.Verbatim("GRAIN", StateCommands.GrainText);
    private readonly Argument<string> _name = StateCommands.OptionalName();

    public StateGetCommand() : base(
        "get", "Prints what a grain has stored, with the etags, as JSON Lines. 'state put' and 'import' read them.", hasFilter: false)
    {
        Arguments.Add(_grain);
        Arguments.Add(_name);
    }

    protected override async Task<int> ReadAsync(Source source, ParseResult arguments, Report report)
    {
        var request = new ReadDataRequest
        {
            Form = DataForm.Get,
            KnowsChecks = true,
            Grain = ListedText.Parse(arguments.GetRequiredValue(_grain)),
            ExactGrain = ListedText.ParseGrain(arguments.GetRequiredValue(_grain)),
            Provider = arguments.GetValue(Provider) ?? "",
        };
        if (arguments.GetValue(_name) is { } name)
            request.Name = ListedText.Parse(name);

        var output = Tool.Of(arguments).OpenLines();
        await using var closing = output.ConfigureAwait(false);
        if (await source(request, output).ConfigureAwait(false) > 0)
            return ExitCodes.Done;
        Note(arguments, $"{request.Grain} has stored nothing{(request.HasName ? $" under '{request.Name}'" : "")}. "
            + "'state list' shows the grain ids. Orleans prints integer keys in hexadecimal.");
        return ExitCodes.NotDone;
    }
}

internal sealed class StatePutCommand : WritingCommand
{
    private readonly Argument<string> _path = DataFiles.PathArgument(
        "A file with one entry, as 'state get' prints it. Default: the standard input.");

    private readonly Option<string?> _etag = new("--etag")
    {
        Description = "The etag that the entry has now, or 'none' if it must not exist. Default: the etag in the input, or else 'none'.",
        HelpName = "ETAG",
    };

    public StatePutCommand()
        : base("put", "Creates or replaces one entry, if it still has the etag, and the grain can read the value.")
    {
        _path.Arity = ArgumentArity.ZeroOrOne;
        Arguments.Add(_path);
        Options.Add(_etag);
    }

    protected override string PathOf(ParseResult arguments) => arguments.GetValue(_path)
        ?? (Console.IsInputRedirected ? DataFiles.Standard : throw new ArgumentException(
            "Name a file, or pipe the entry into this "
            + "command."));

    protected override async Task<int> AskAsync(
        AdminClient client, ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var request = RequestOf(arguments);
        using var keys = CreatePlannedKeys(arguments);
        var check = new ImportRun(client, Input, request, fromLine: 1) { Keys = keys };
        await CheckAsync(async () =>
        {
            await Input.ReadAsync(fromLine: 1, cancellationToken).CountAsync(cancellationToken).ConfigureAwait(false);
            if (Input.Summary.Entries != 1)
                throw new ArgumentException(
                    $"The input has {Input.Summary.Entries} entries. Add the name to 'state get', or use 'import "
                    + "--overwrite'.");
            request.Etag = arguments.GetValue(_etag) is { } text ? ParseETag(text) : Input.Summary.LastETag;
            await check.RunAsync(_ => { }, cancellationToken).ConfigureAwait(false);
        }).ConfigureAwait(false);
        NoteFindings(arguments, check, hasOwnIds: Input.Summary.LastETag > 0);
        RefuseDuplicates(keys, arguments);

        var write = new ImportRun(client, Input, new(request) { Writes = true }, fromLine: 1);
        try
        {
            // The entry may come from a cluster with higher etags and tokens.
            var raise = new RaiseRequest { Groups = { check.Groups }, Counter = Input.Summary.Counter };
            await client.AskDataAsync(new() { Raise = raise }, destination: null, cancellationToken).ConfigureAwait(false);
            await write.RunAsync(_ => { }, cancellationToken).ConfigureAwait(false);
            NoteDifferences(arguments, write);
        }
        catch (AdminException error)
        {
            throw new AdminException(
                error.ExitCode, $"{error.Message} 'state get' shows what is stored now.", error);
        }

        var reply = write.Last;
        report.Write(
            new { Entry = reply.Changed, Etag = VersionETag.Format(reply.Import.Etag) },
            people => people.Line(
                $"Stored {StateCommands.Describe(reply)}. Its etag is "
                + $"{reply.Import.Etag}.{StateCommands.ActivationOf(reply)}"));
        return await CheckUniqueAsync(ExitCodes.Done, client, arguments, cancellationToken).ConfigureAwait(false);
    }
}

internal sealed class StateDeleteCommand : DataCommand
{
    private readonly Argument<string> _grain = DataFiles.Verbatim("GRAIN", StateCommands.GrainText);
    private readonly Argument<string> _name = StateCommands.OptionalName();

    private readonly Option<string> _etag = new("--etag")
    {
        Description = "The etag that 'state get' or 'state list' shows.",
        HelpName = "ETAG",
        Required = true,
    };

    public StateDeleteCommand()
        : base("delete", "Deletes one entry, if it still has the etag. Also works if the grain cannot read it.")
    {
        Arguments.Add(_grain);
        Arguments.Add(_name);
        Options.Add(_etag);
        Options.Add(Provider);
    }

    protected override async Task<int> AskAsync(
        AdminClient client, ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var request = new DeleteRequest
        {
            Grain = ListedText.Parse(arguments.GetRequiredValue(_grain)),
            ExactGrain = ListedText.ParseGrain(arguments.GetRequiredValue(_grain)),
            Provider = arguments.GetValue(Provider) ?? "",
            Etag = ParseETag(arguments.GetRequiredValue(_etag)),
        };
        if (arguments.GetValue(_name) is { } name)
            request.Name = ListedText.Parse(name);
        var reply = await client.AskDataAsync(new() { Delete = request }, destination: null, cancellationToken)
            .ConfigureAwait(false);
        report.Write(
            new { Entry = reply.Changed, Deleted = true },
            people => people.Line($"Deleted {StateCommands.Describe(reply)}.{StateCommands.ActivationOf(reply)}"));
        return ExitCodes.Done;
    }
}
