using System.CommandLine;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Transport;

namespace Orleans.Replication.Cli;

/// <summary>A command that sends requests to one running silo.</summary>
internal abstract class RemoteCommand : OperatorCommand
{
    public const string TokenVariable = "ORLEANS_REPLICATION_TOKEN";
    public const string AtVariable = "ORLEANS_REPLICATION_AT";

    private readonly Option<string> _at = new("--at")
    {
        Description = "The silo: HOST:PORT, which needs the token, or an address like /ip4/10.0.0.1/tcp/4001/p2p/12D3KooW…. "
            + $"Of several, with commas between them, one that answers. Default: the environment variable {AtVariable}.",
        HelpName = "ADDRESS",
    };

    private readonly Option<FileInfo?> _identity = new("--identity")
    {
        Description = "Your identity.key. Create it with 'keygen', and add its peer id to the silo's Administrators. Default: a new identity, which needs a token.",
        HelpName = "FILE",
    };

    private readonly Option<FileInfo?> _tokenFile = new("--token-file")
    {
        Description = $"A file with your token, or the silo's AdminToken. Default: the environment variable {TokenVariable}.",
        HelpName = "FILE",
    };

    private readonly Option<TimeSpan?> _timeout = new("--timeout")
    {
        Description = "Maximum time for an answer of the silo, in seconds or with a unit. Default: 30.",
        HelpName = "SECONDS",
    };

    private readonly Option<string> _group = new("--group") { Description = "The group. Default: default.", HelpName = "NAME", DefaultValueFactory = _ => "default" };

    protected RemoteCommand(string name, string description) : base(name, description)
    {
        foreach (var option in (Option[])[_at, _identity, _tokenFile, _timeout, _group])
            Options.Add(option);
    }

    /// <summary>True if the command applies to all groups when the --group option is not set.</summary>
    protected virtual bool IsForAllGroups => false;

    /// <summary>The environment variable with the token if <see cref="TokenVariable"/> is empty; null for none.</summary>
    protected virtual string? OtherTokenVariable => null;

    protected override async Task<int> RunAsync(ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var client = await ConnectAsync(arguments, TimeSpan.FromSeconds(30), cancellationToken).ConfigureAwait(false);
        await using (client.ConfigureAwait(false))
            return await AskAsync(client, arguments, report, cancellationToken).ConfigureAwait(false);
    }

    protected bool HasAtOption(ParseResult arguments) => arguments.GetResult(_at) is not null;

    protected bool NamesSilo(ParseResult arguments) =>
        !string.IsNullOrWhiteSpace(arguments.GetValue(_at) ?? Environment.GetEnvironmentVariable(AtVariable));

    /// <param name="patience">The time limit without <c>--timeout</c>.</param>
    /// <exception cref="ArgumentException">No silo is named, or an option is invalid.</exception>
    /// <exception cref="AdminException">The silo cannot be reached.</exception>
    protected async Task<AdminClient> ConnectAsync(
        ParseResult arguments, TimeSpan patience, CancellationToken cancellationToken)
    {
        var at = ReadSeeds(arguments.GetValue(_at));
        var token = arguments.GetValue(_tokenFile) is { } file
            ? await TokenText.ReadAsync(file, cancellationToken).ConfigureAwait(false)
            : TokenText.Read(ReadTokenVariable() ?? string.Empty);
        var timeout = arguments.GetValue(_timeout) ?? patience;
        if (timeout <= TimeSpan.Zero || timeout > TimeSpan.FromDays(49))
            throw new ArgumentException($"--timeout is {timeout}. Write more than 0, and at most 49 days.");
        var group = IsForAllGroups && arguments.GetResult(_group) is not { Implicit: false } ? string.Empty : arguments.GetRequiredValue(_group);
        var settings = new DialSettings(at, arguments.GetValue(_identity)?.FullName, token, timeout);
        return await AdminClient.ConnectAsync(Tool.Of(arguments), settings, group, cancellationToken).ConfigureAwait(false);
    }

    protected abstract Task<int> AskAsync(AdminClient client, ParseResult arguments, Report report, CancellationToken cancellationToken);

    private string? ReadTokenVariable() => Environment.GetEnvironmentVariable(TokenVariable) is [_, ..] token
        ? token
        : OtherTokenVariable is { } other ? Environment.GetEnvironmentVariable(other) : null;

    private static SiloSeeds ReadSeeds(string? option)
    {
        try
        {
            var seeds = SettingText.ParseList(option ?? Environment.GetEnvironmentVariable(AtVariable) ?? "");
            return seeds.Count > 0
                ? SiloSeeds.Parse(seeds)
                : throw new ArgumentException($"Name a silo with --at or in {AtVariable}, for example --at localhost:4001.");
        }
        catch (FormatException error)
        {
            throw new ArgumentException($"{(option is null ? AtVariable : "--at")}: {error.Message}", error);
        }
    }
}
