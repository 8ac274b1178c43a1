using System.CommandLine;
using Orleans.Replication.Cluster.Messages;

namespace Orleans.Replication.Cli;

/// <summary><c>can-stop</c>: answers by its exit code whether the cluster can do without a silo now.</summary>
internal sealed class CanStopCommand : RemoteCommand
{
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(2);

    private readonly Argument<string> _silo = new("SILO") { Description = "The silo's name or peer id, as listed by 'members'." };

    private readonly Option<bool> _destroy = new("--destroy")
    {
        Description = "Asks whether its disk may be lost too. That also needs the end of all earlier repairs of its groups.",
    };

    private readonly Option<TimeSpan?> _wait = new("--wait")
    {
        Description = "Asks again until the answer is yes, for at most this time: in seconds, or with a unit.",
        HelpName = "SECONDS",
    };

    public CanStopCommand() : base(
        "can-stop",
        """
        Answers whether every group and shard keeps a working majority without a silo, so that writes which work now go on.
        Changes nothing, and works on any silo.

        Only the exit code 0 means yes. The answer holds for one silo: ask again before you stop the next one.
        """)
    {
        Arguments.Add(_silo);
        Options.Add(_destroy);
        Options.Add(_wait);
    }

    protected override async Task<int> AskAsync(
        AdminClient client, ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var silo = await SiloNames.ResolveAsync(client, arguments.GetRequiredValue(_silo), cancellationToken).ConfigureAwait(false);
        var request = new CanStopRequest { Silo = silo, Destroys = arguments.GetValue(_destroy) };
        var obstacles = await FindObstaclesAsync(client, request, arguments.GetValue(_wait) ?? default, cancellationToken).ConfigureAwait(false);
        var names = await SiloNames.AskAsync(client, cancellationToken).ConfigureAwait(false);
        report.Write(new { PeerId = silo, CanStop = obstacles.Length == 0, Obstacles = obstacles }, people =>
        {
            var act = $"{(request.Destroys ? "destroy" : "stop")} {names.Show(silo)} now";
            people.Line(obstacles.Length == 0 ? $"Yes, you can {act}." : $"No, do not {act}.");
            foreach (var obstacle in obstacles)
                people.Line(names.AddTo(obstacle));
        });
        return obstacles.Length == 0 ? ExitCodes.Done : ExitCodes.NotDone;
    }

    private static async Task<string[]> FindObstaclesAsync(
        AdminClient client, CanStopRequest request, TimeSpan wait, CancellationToken cancellationToken)
    {
        for (var began = TimeProvider.System.GetTimestamp(); ; await Task.Delay(Interval, cancellationToken).ConfigureAwait(false))
        {
            var isLast = TimeProvider.System.GetElapsedTime(began) >= wait;
            try
            {
                var reply = (await client.AskAsync(new() { CanStop = request }, cancellationToken).ConfigureAwait(false)).CanStop;
                if (isLast || reply.Obstacles.Count == 0)
                    return [.. reply.Obstacles];
            }
            catch (AdminException error) when (error.ExitCode == ExitCodes.Unavailable && !isLast)
            {
                // The silo may be starting, or waiting for an election.
            }
        }
    }
}
