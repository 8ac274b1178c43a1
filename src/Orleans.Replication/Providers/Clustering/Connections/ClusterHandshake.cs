using System.Buffers;
using System.Net;
using System.Security.Cryptography;
using System.Text;
using Microsoft.AspNetCore.Connections;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Groups;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.Raft.Time;

namespace Orleans.Replication.Providers.Clustering.Connections;

/// <summary>
/// Ensures that Orleans connects only silos of the same cluster. Orleans trusts every silo that reaches its port, and adopts the newer of two membership tables. A cluster that was restored from
/// a backup has the same names as the original cluster, but the two must not merge. So, on each connection between silos, both silos first send an identifier of their cluster: its names, and the
/// incarnation of the group that stores the membership table.
/// </summary>
/// <remarks>Each silo sends <c>"ORLC"</c> and 16 bytes of a SHA-256 hash, and compares the received bytes with its own.</remarks>
internal sealed partial class ClusterHandshake(IOptions<ClusterOptions> cluster, Func<IGroupClient> group, TimeProvider time, ILogger logger)
{
    private const int HashBytes = 16;
    private static readonly byte[] Magic = "ORLC"u8.ToArray();

    private string? _lastRefused;

    /// <summary>Raised when a connection with a silo of this cluster has ended. Handlers must not block.</summary>
    public event Action<EndPoint?>? Closed;

    /// <summary>Adds the handshake to the connections between silos. It runs after everything that the application has added, such as TLS.</summary>
    public void AddTo(SiloConnectionOptions options)
    {
        options.ConfigureSiloInboundConnection(connections => connections.Use(Greet));
        options.ConfigureSiloOutboundConnection(connections => connections.Use(Greet));
    }

    private ConnectionDelegate Greet(ConnectionDelegate next) => async connection =>
    {
        await GreetAsync(connection).ConfigureAwait(false);
        try
        {
            await next(connection).ConfigureAwait(false);
        }
        finally
        {
            Closed?.Invoke(connection.RemoteEndPoint);
        }
    };

    private async Task GreetAsync(ConnectionContext connection)
    {
        using var deadline = new Deadline(HostSettings.MaxSilence, time, connection.ConnectionClosed, CancellationToken.None);
        var own = Describe() ?? throw new ConnectionAbortedException("This silo does not know yet which cluster it belongs to.");
        await connection.Transport.Output.WriteAsync(own, deadline.Token).ConfigureAwait(false);
        var received = await connection.Transport.Input.ReadAtLeastAsync(own.Length, deadline.Token).ConfigureAwait(false);
        if (received.Buffer.Length < own.Length)
            throw new ConnectionAbortedException("The silo closed the connection before it sent the identifier of its cluster.");
        var others = received.Buffer.Slice(0, own.Length);
        var isSame = others.ToArray().AsSpan().SequenceEqual(own);
        connection.Transport.Input.AdvanceTo(others.End);
        if (isSame)
            return;
        var peer = connection.RemoteEndPoint?.ToString() ?? connection.ConnectionId;
        if (Interlocked.Exchange(ref _lastRefused, peer) != peer)
            LogRefused(peer, cluster.Value.ClusterId);
        throw new ConnectionAbortedException($"The silo at {peer} belongs to another cluster, or to another incarnation of cluster '{cluster.Value.ClusterId}'.");
    }

    private byte[]? Describe()
    {
        if (group() is not { Incarnation: { } incarnation } members)
            return null;
        var hash = SHA256.HashData(Encoding.UTF8.GetBytes($"{cluster.Value.ServiceId}\n{cluster.Value.ClusterId}\n{members.Name}\n{incarnation}"));
        return [.. Magic, .. hash.AsSpan(0, HashBytes)];
    }

    [LoggerMessage(
        Level = LogLevel.Warning,
        Message = "Refused a connection with the silo at {Peer}: it belongs to another cluster, or to another incarnation of cluster '{Cluster}'. A restored or recovered cluster has a new incarnation. If the silo belongs to this cluster, restart the silo.")]
    private partial void LogRefused(string peer, string cluster);
}
