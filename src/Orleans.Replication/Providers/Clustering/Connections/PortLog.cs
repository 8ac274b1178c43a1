using System.Diagnostics.Metrics;
using System.Net;
using Microsoft.AspNetCore.Connections;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Rpc;

namespace Orleans.Replication.Providers.Clustering.Connections;

/// <summary>
/// Counts the refusals on Orleans' ports, and the uses of a previous secret. In a minute, it logs each of them once for a machine,
/// and at most <see cref="MaxLines"/> in total. Thread-safe.
/// </summary>
internal sealed partial class PortLog : IDisposable
{
    public const string SiloPort = "silo-port";
    public const string GatewayPort = "gateway-port";

    private const int MaxLines = 32;

    private static readonly TimeSpan Period = TimeSpan.FromMinutes(1);

    private readonly Meter _meter = new("Orleans.Replication");
    private readonly Counter<long> _refused;
    private readonly Counter<long> _previous;
    private readonly TimeProvider _time;
    private readonly ILogger _logger;
    private readonly Lock _lock = new();
    private readonly HashSet<(string Topic, string Machine)> _logged = [];
    private long _loggedSince;

    public PortLog([SiloClock] TimeProvider time, ILoggerFactory loggers)
    {
        _time = time;
        _logger = loggers.CreateLogger(LogCategories.ClusterHandshake);
        _refused = RpcHost.CountRefusals(_meter);
        _previous = RpcHost.CountPreviousSecrets(_meter);
    }

    public static string PeerOf(ConnectionContext connection) => connection.RemoteEndPoint?.ToString() ?? "an unknown address";

    /// <param name="reason">Contains no text from an unauthenticated peer.</param>
    public void Refused(string port, ConnectionContext connection, FailureKind kind, string reason)
    {
        _refused.Add(1, new("service", port), new("reason", kind.ToString()));
        if (IsDue($"{port} {kind}", connection))
            LogRefused(port == SiloPort ? "silo" : "client", PeerOf(connection), reason);
    }

    public void Accepted(ConnectionContext connection, AcceptedProof? proof)
    {
        if (proof?.PreviousOf is not { } option)
            return;
        _previous.Add(1, new KeyValuePair<string, object?>("option", option));
        var peer = PeerOf(connection);
        if (IsDue(option, connection))
            LogPreviousSecret(peer, option);
    }

    public void Dispose() => _meter.Dispose();

    private bool IsDue(string topic, ConnectionContext connection)
    {
        var machine = (connection.RemoteEndPoint as IPEndPoint)?.Address.ToString() ?? PeerOf(connection);
        lock (_lock)
        {
            if (_logged.Count == 0 || _time.GetElapsedTime(_loggedSince) >= Period)
            {
                _logged.Clear();
                _loggedSince = _time.GetTimestamp();
            }

            return _logged.Count < MaxLines && _logged.Add((topic, machine));
        }
    }

    [LoggerMessage(Level = LogLevel.Warning, Message = "Refused a connection with the {Kind} at {Peer}: {Reason}")]
    private partial void LogRefused(string kind, string peer, string reason);

    [LoggerMessage(Level = LogLevel.Information, Message = "Peer {Peer} still uses the previous {Option}.")]
    private partial void LogPreviousSecret(string peer, string option);
}
