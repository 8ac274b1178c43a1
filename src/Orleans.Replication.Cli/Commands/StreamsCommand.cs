using System.CommandLine;
using System.Globalization;
using Orleans.Replication.Cluster.Messages;

namespace Orleans.Replication.Cli;

/// <summary><c>streams</c>: shows the delivery of events.</summary>
internal sealed class StreamsCommand : RemoteCommand
{
    public StreamsCommand() : base("streams", "Shows for each stream provider the oldest undelivered event, skipped events, and alarms.")
    {
        Subcommands.Add(new StreamsReleaseCommand());
        Subcommands.Add(new StreamsSkipCommand());
    }

    protected override async Task<int> AskAsync(AdminClient client, ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var reply = (await client.AskAsync(new AdminRequest { Streams = new() }, cancellationToken).ConfigureAwait(false)).Streams;
        var json = reply.Providers.Select(one => new { one.Name, one.OldestSeconds, one.Skipped, one.AwaitedClasses, one.Alarms });
        report.Write(new { Providers = json, reply.SilentSilos }, people =>
        {
            if (reply.Providers.Count == 0)
            {
                people.Line("This silo has no stream provider.");
                return;
            }

            people.Table(
                ["provider", "oldest undelivered", "skipped", "waits for"],
                reply.Providers.Select(one => (string[])[
                    one.Name, one.OldestSeconds > 0 ? FormattableString.Invariant($"{one.OldestSeconds:F0} s") : "none",
                    one.Skipped.ToString(CultureInfo.InvariantCulture), string.Join(", ", one.AwaitedClasses)]));
            foreach (var alarm in reply.Providers.SelectMany(one => one.Alarms))
                people.Line(alarm);
            foreach (var silo in reply.SilentSilos)
                people.Line($"Silo {silo} did not answer. Its skipped events and awaited classes are missing.");
        });
        return ExitCodes.Done;
    }
}

/// <summary><c>streams release</c>: stops waiting for a grain class.</summary>
internal sealed class StreamsReleaseCommand : RemoteCommand
{
    private const string Text = """
        Stops waiting for a subscribing grain class that no silo has.

        The class can miss the waiting events, and all later ones until a silo has it again. Other subscribers miss nothing.
        """;

    private readonly Argument<string> _provider = new("PROVIDER") { Description = "The name of the stream provider." };
    private readonly Argument<string> _class = new("CLASS") { Description = "The grain type, as the alarm and 'streams' name it." };

    public StreamsReleaseCommand() : base("release", Text)
    {
        Arguments.Add(_provider);
        Arguments.Add(_class);
    }

    protected override async Task<int> AskAsync(AdminClient client, ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var request = new ReleaseClassRequest { Provider = arguments.GetRequiredValue(_provider), GrainClass = arguments.GetRequiredValue(_class) };
        await client.AskAsync(new AdminRequest { ReleaseClass = request }, cancellationToken).ConfigureAwait(false);
        report.Write(
            new { request.Provider, Released = request.GrainClass },
            people => people.Line($"Stream provider '{request.Provider}' no longer waits for the grain class '{request.GrainClass}'."));
        return ExitCodes.Done;
    }
}

/// <summary><c>streams skip</c>: lets a failing subscriber pass an event.</summary>
internal sealed class StreamsSkipCommand : RemoteCommand
{
    private const string Text = """
        Skips the event for which a subscriber keeps failing, with the rest of its batch.

        The event is tried once more. If that fails, the subscriber gets a call of OnErrorAsync, and then its later events.
        Other subscribers miss nothing.
        """;

    private readonly Argument<string> _provider = new("PROVIDER") { Description = "The name of the stream provider." };
    private readonly Argument<string> _subscriber = new("SUBSCRIBER") { Description = "Its grain id, as the alarm names it." };
    private readonly Option<string> _stream = new("--stream") { Description = "Only in this stream, if it fails in several." };
    private readonly Option<bool> _all = new("--all") { Description = "Also each later event that is stored already, if it fails too." };

    public StreamsSkipCommand() : base("skip", Text)
    {
        Arguments.Add(_provider);
        Arguments.Add(_subscriber);
        Options.Add(_stream);
        Options.Add(_all);
    }

    protected override async Task<int> AskAsync(
        AdminClient client, ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var request = new SkipEventsRequest
        {
            Provider = arguments.GetRequiredValue(_provider),
            Subscriber = arguments.GetRequiredValue(_subscriber),
            Stream = arguments.GetValue(_stream) ?? "",
            All = arguments.GetValue(_all),
        };
        var reply = (await client.AskAsync(new AdminRequest { SkipEvents = request }, cancellationToken).ConfigureAwait(false)).SkipEvents;
        var events = reply.Events.Select(one => new { one.Stream, one.SequenceNumber });
        report.Write(new { request.Provider, request.Subscriber, Events = events, reply.SilentSilos }, people =>
        {
            foreach (var one in reply.Events)
            {
                people.Line($"Subscriber '{request.Subscriber}' skips event {one.SequenceNumber} of stream '{one.Stream}'"
                    + (request.All ? ", and each later one that is stored already and fails." : "."));
            }

            foreach (var silo in reply.SilentSilos)
                people.Line($"Silo {silo} did not answer. The subscriber may still fail in the streams of that silo.");
        });
        return reply.SilentSilos.Count == 0 ? ExitCodes.Done : ExitCodes.NotDone;
    }
}
