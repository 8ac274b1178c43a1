using System.CommandLine;
using System.CommandLine.Parsing;
using Orleans.Replication.Libp2p;

namespace Orleans.Replication.Cli;

/// <summary>A command that sends requests to one running silo.</summary>
internal abstract class RemoteCommand : OperatorCommand
{
    private const string TokenVariable = "ORLEANS_REPLICATION_TOKEN";

    private readonly Option<string> _at = new("--at")
    {
        Description = "The silo's address with its peer id, for example /ip4/10.0.0.1/tcp/4001/p2p/12D3KooW….",
        HelpName = "MULTIADDR",
        Required = true,
    };

    private readonly Option<FileInfo?> _identity = new("--identity")
    {
        Description = "Your identity.key. Create it with 'keygen', and add its peer id to the silo's Administrators. Default: a new identity, which needs a token.",
        HelpName = "FILE",
    };

    private readonly Option<FileInfo?> _tokenFile = new("--token-file") { Description = $"A file that contains the silo's AdminToken. Default: the environment variable {TokenVariable}.", HelpName = "FILE" };

    private readonly Option<TimeSpan?> _timeout = new("--timeout")
    {
        Description = "Maximum time for an answer of the silo, in seconds or with a unit. Default: 30.",
        HelpName = "SECONDS",
    };

    private readonly Option<string> _group = new("--group") { Description = "The group. Default: default.", HelpName = "NAME", DefaultValueFactory = _ => "default" };

    protected RemoteCommand(string name, string description) : base(name, description)
    {
        _at.Validators.Add(RequireAddress);
        foreach (var option in (Option[])[_at, _identity, _tokenFile, _timeout, _group])
            Options.Add(option);
    }

    /// <summary>True if the command applies to all groups when the --group option is not set.</summary>
    protected virtual bool IsForAllGroups => false;

    protected override async Task<int> RunAsync(ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var token = arguments.GetValue(_tokenFile) is { } file
            ? await TokenText.ReadAsync(file, cancellationToken).ConfigureAwait(false)
            : TokenText.Read(Environment.GetEnvironmentVariable(TokenVariable) ?? string.Empty);
        var timeout = arguments.GetValue(_timeout) ?? TimeSpan.FromSeconds(30);
        if (timeout <= TimeSpan.Zero || timeout > TimeSpan.FromDays(49))
            throw new ArgumentException($"--timeout is {timeout}. Write more than 0, and at most 49 days.");
        var group = IsForAllGroups && arguments.GetResult(_group) is not { Implicit: false } ? string.Empty : arguments.GetRequiredValue(_group);
        var client = await AdminClient.ConnectAsync(
            Multiaddr.Parse(arguments.GetRequiredValue(_at)), arguments.GetValue(_identity)?.FullName, token, group, timeout, cancellationToken)
            .ConfigureAwait(false);
        await using (client.ConfigureAwait(false))
            return await AskAsync(client, arguments, report, cancellationToken).ConfigureAwait(false);
    }

    protected abstract Task<int> AskAsync(AdminClient client, ParseResult arguments, Report report, CancellationToken cancellationToken);

    private static void RequireAddress(OptionResult result)
    {
        var text = result.GetValueOrDefault<string>();
        if (text is null || !Multiaddr.TryParse(text, null, out var address) || address.PeerId is null)
            result.AddError($"--at '{text}' is not an address of a silo. An address ends with the peer id of the silo, like /ip4/10.0.0.1/tcp/4001/p2p/12D3KooW….");
    }
}
