using System.CommandLine;
using System.Globalization;
using Orleans.Replication.Cluster.Messages;

namespace Orleans.Replication.Cli;

/// <summary><c>settings</c>: shows the settings of a group.</summary>
internal class SettingsCommand : RemoteCommand
{
    public SettingsCommand() : this("settings", "Shows the settings that all members of a group use. The subcommands change them while the group stays available. Works on any silo of the group.")
    {
        Subcommands.Add(new SettingsSetCommand());
        Subcommands.Add(new SetTimeCommand());
    }

    protected SettingsCommand(string name, string description) : base(name, description)
    {
    }

    /// <summary>Returns the settings to change; empty to change none.</summary>
    protected virtual SettingsRequest Read(ParseResult arguments) => new();

    protected override async Task<int> AskAsync(AdminClient client, ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var request = new AdminRequest { Settings = Read(arguments) };
        var settings = (await client.AskAsync(request, cancellationToken).ConfigureAwait(false)).Settings;
        var (shortest, longest) = (new TimeSpan(settings.MinElectionTimeoutTicks).TotalSeconds, new TimeSpan(settings.MaxElectionTimeoutTicks).TotalSeconds);
        var session = new TimeSpan(settings.SessionTimeoutTicks).TotalSeconds;
        report.Write(
            new
            {
                client.Group,
                MinElectionTimeoutSeconds = shortest,
                MaxElectionTimeoutSeconds = longest,
                settings.MaxClockDrift,
                SessionTimeoutSeconds = session,
                settings.MaxCommandBytes,
            },
            people => people.Table(
                ["setting", "value"],
                [
                    ["min-election-timeout", Text(shortest, " s")], ["max-election-timeout", Text(longest, " s")], ["max-clock-drift", Text(settings.MaxClockDrift, string.Empty)],
                    ["session-timeout", Text(session, " s")], ["max-command-bytes", Text(settings.MaxCommandBytes, string.Empty)],
                ]));
        return ExitCodes.Done;
    }

    private static string Text(double value, string unit) => value.ToString(CultureInfo.InvariantCulture) + unit;
}

/// <summary><c>settings set</c>: changes the settings for all members.</summary>
internal sealed class SettingsSetCommand : SettingsCommand
{
    private readonly Option<TimeSpan?> _minElectionTimeout =
        Seconds("--min-election-timeout", "Minimum time without a heartbeat before a follower starts an election: 0.05 to 60.");
    private readonly Option<TimeSpan?> _maxElectionTimeout = Seconds("--max-election-timeout",
        "Maximum time without a heartbeat before a follower starts an election: at least 1.5 times the minimum, at most 300.");
    private readonly Option<double?> _maxClockDrift = new("--max-clock-drift") { Description = "Maximum relative clock drift between silos, for reads by lease: 0 to 1.", HelpName = "PART" };
    private readonly Option<TimeSpan?> _sessionTimeout =
        Seconds("--session-timeout", "Time after which the session of a silo without writes expires: at least 60.");
    private readonly Option<int?> _maxCommandBytes = new("--max-command-bytes") { Description = "Maximum size of a command: 1024 to 33554432.", HelpName = "BYTES" };

    public SettingsSetCommand() : base(
        "set", "Changes settings for all members of a group. They take effect immediately, without a restart. They override the options of the silos.")
    {
        foreach (var option in (Option[])[_minElectionTimeout, _maxElectionTimeout, _maxClockDrift, _sessionTimeout, _maxCommandBytes])
            Options.Add(option);
    }

    protected override SettingsRequest Read(ParseResult arguments)
    {
        var request = new SettingsRequest();
        if (arguments.GetValue(_minElectionTimeout) is { } shortest)
            request.MinElectionTimeoutTicks = Ticks(shortest);
        if (arguments.GetValue(_maxElectionTimeout) is { } longest)
            request.MaxElectionTimeoutTicks = Ticks(longest);
        if (arguments.GetValue(_maxClockDrift) is { } drift)
            request.MaxClockDrift = drift;
        if (arguments.GetValue(_sessionTimeout) is { } session)
            request.SessionTimeoutTicks = Ticks(session);
        if (arguments.GetValue(_maxCommandBytes) is { } bytes)
            request.MaxCommandBytes = bytes;
        return request.Equals(new SettingsRequest()) ? throw new ArgumentException("No setting was specified. 'settings set --help' lists the settings.") : request;
    }

    private static Option<TimeSpan?> Seconds(string name, string description) => new(name) { Description = description, HelpName = "SECONDS" };

    private static long Ticks(TimeSpan time) =>
        time.TotalSeconds is >= 0 and < 1e9 ? time.Ticks : throw new ArgumentException($"{time.TotalSeconds} seconds is out of range.");
}

/// <summary><c>settings set-time</c>: corrects the time of a group.</summary>
internal sealed class SetTimeCommand : RemoteCommand
{
    private readonly Option<DateTimeOffset?> _to = new("--to") { Description = "The new time, for example 2030-01-31T12:00:00Z. Default: the current time of the silo that receives the request.", HelpName = "TIME" };

    public SetTimeCommand() : base(
        "set-time",
        "Sets the time of a group forward or back, after wrong clocks have moved it. Leases and scheduled work use this time. Correct the clocks first: 'status' shows the silos with wrong clocks.") =>
        Options.Add(_to);

    protected override async Task<int> AskAsync(AdminClient client, ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var request = new AdminRequest { Time = new TimeRequest { Ticks = arguments.GetValue(_to)?.UtcTicks ?? 0 } };
        await client.AskAsync(request, cancellationToken).ConfigureAwait(false);
        report.Write(new { client.Group, To = arguments.GetValue(_to) }, people => people.Line($"The time of group '{client.Group}' is set."));
        return ExitCodes.Done;
    }
}
