using System.CommandLine;
using Orleans.Replication.Cluster.Messages;

namespace Orleans.Replication.Cli;

/// <summary>The options that select the entries which a command changes.</summary>
internal sealed class EntrySelection(Option<string?> provider)
{
    private readonly Option<string?> _prefix = DataFiles.VerbatimOption(
        "--prefix", "TEXT", "Only grains whose key starts with this text. An integer key is hexadecimal: 42 is 2A.");
    private readonly Option<string?> _name = DataFiles.VerbatimOption(
        "--name", "NAME", "Only states and reminders with this name.");

    public Option<string?> Type { get; } = DataFiles.VerbatimOption("--type", "TYPE", "The grain type, as in a grain id.");

    public Option[] Options => [Type, .. WithinType];

    /// <summary>The options for a command with its own <c>--type</c>.</summary>
    public Option[] WithinType => [_prefix, _name, provider];

    /// <exception cref="ArgumentException">An option is empty. An unset variable in a script must not widen a change.</exception>
    public DeleteAllRequest Read(ParseResult arguments)
    {
        foreach (var option in (Option<string?>[])[Type, _prefix, provider])
        {
            if (arguments.GetValue(option) is "")
                throw new ArgumentException($"{option.Name} is empty.");
        }

        var request = new DeleteAllRequest
        {
            GrainType = ListedText.Parse(arguments.GetValue(Type) ?? ""),
            KeyPrefix = ListedText.Parse(arguments.GetValue(_prefix) ?? ""),
            Provider = arguments.GetValue(provider) ?? "",
        };
        if (arguments.GetValue(_name) is { } name)
            request.Name = ListedText.Parse(name);
        return request;
    }
}
