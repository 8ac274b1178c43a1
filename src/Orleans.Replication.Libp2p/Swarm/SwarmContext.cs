using System.Net;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Libp2p.Diagnostics;

namespace Orleans.Replication.Libp2p.Swarm;

/// <summary>The objects that all parts of a running host share.</summary>
internal sealed class SwarmContext(Libp2pOptions options, ILoggerFactory loggers, TimeProvider time, Libp2pMetrics metrics)
{
    internal Libp2pOptions Options { get; } = options;

    internal TimeProvider Time { get; } = time;

    internal ILogger Logger { get; } = loggers.CreateLogger("Orleans.Replication.Libp2p.Libp2pHost");

    internal ILogger YamuxLogger { get; } = loggers.CreateLogger("Orleans.Replication.Libp2p.Yamux");

    internal Libp2pMetrics Metrics { get; } = metrics;

    internal StreamHandlers Handlers { get; } = new(options.Limits);

    internal Refusals Refusals { get; } = new(metrics, time);

    /// <summary>The endpoints on which the host listens. Set at the start.</summary>
    internal IReadOnlyList<IPEndPoint> ListenEndPoints { get; set; } = [];

    /// <summary>
    /// The listen endpoint to dial from, so that a NAT uses one public port for all connections of this host; null when there is none that can reach
    /// the remote address.
    /// </summary>
    internal IPEndPoint? ListenEndPointFor(IPEndPoint remote) => ListenEndPoints.FirstOrDefault(own =>
        own.AddressFamily == remote.AddressFamily && (!IPAddress.IsLoopback(own.Address) || IPAddress.IsLoopback(remote.Address)));

    internal void ReportFailure(Exception error) => Log.BackgroundTaskFailed(Logger, error);
}
