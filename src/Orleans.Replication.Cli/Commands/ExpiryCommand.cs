using System.CommandLine;
using Orleans.Replication.Cluster.Messages;

namespace Orleans.Replication.Cli;

/// <summary><c>expiry</c>: lists the states that expire.</summary>
internal sealed class ExpiryCommand : RemoteCommand
{
    public ExpiryCommand() : base("expiry", "Lists the states that expire, with their periods.") =>
        Subcommands.Add(new ExpiryConfirmCommand());

    protected override async Task<int> AskAsync(
        AdminClient client, ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var rules = (await client.AskAsync(new AdminRequest { Rules = new() }, cancellationToken).ConfigureAwait(false))
            .Rules.Expiries;
        report.Write(new { Expiries = rules.Select(RulesText.ToJson) }, people =>
        {
            foreach (var line in rules.Select(RulesText.Describe).DefaultIfEmpty(
                "No state expires. Silos declare that with ExpireState."))
                people.Line(line);
        });
        return ExitCodes.Done;
    }
}

/// <summary><c>expiry confirm</c>: applies a shortened period at once.</summary>
internal sealed class ExpiryConfirmCommand : RemoteCommand
{
    private const string Text = """
        Applies a shortened period now, instead of after the former one.

        States that are older than the new period are then deleted. Only a backup can undo this.
        """;

    private readonly Argument<string> _type = new("TYPE") { Description = "The grain type, as 'expiry' names it." };
    private readonly Argument<string> _state = new("STATE") { Description = "The name of the state." };
    private readonly Option<bool> _yes = new("--yes") { Description = "Confirms without asking." };

    public ExpiryConfirmCommand() : base("confirm", Text)
    {
        Arguments.Add(_type);
        Arguments.Add(_state);
        Options.Add(_yes);
    }

    protected override async Task<int> AskAsync(
        AdminClient client, ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var (type, state) =
            (ListedText.Parse(arguments.GetRequiredValue(_type)), ListedText.Parse(arguments.GetRequiredValue(_state)));
        var rules = (await client.AskAsync(new AdminRequest { Rules = new() }, cancellationToken).ConfigureAwait(false))
            .Rules.Expiries;
        var shorter = rules.FirstOrDefault(rule => rule.GrainType == type && rule.StateName == state)?.ShorterTicks ?? 0;
        if (shorter > 0 && !arguments.GetValue(_yes))
        {
            await ConfirmationPrompt.RequireAsync(
                $"Delete each such state that has not been written for {RulesText.Of(shorter)}?",
                arguments.InvocationConfiguration.Error,
                cancellationToken).ConfigureAwait(false);
        }

        var request = new ConfirmPeriodRequest { GrainType = type, StateName = state, PeriodTicks = shorter };
        await client.AskAsync(new AdminRequest { Rules = new() { Confirm = request } }, cancellationToken).ConfigureAwait(
            false);
        report.Write(
            new { GrainType = type, State = state, PeriodSeconds = new TimeSpan(shorter).TotalSeconds },
            people => people.Line($"The period of {RulesText.Of(shorter)} applies now."));
        return ExitCodes.Done;
    }
}
