using System.Buffers;
using System.Security.Cryptography;
using Orleans.Replication.Libp2p.Swarm;

namespace Orleans.Replication.Libp2p.Protocols;

/// <summary>The ping protocol (libp2p specs, ping/ping.md): the remote peer returns 32 random bytes. One stream can carry many pings.</summary>
internal static class PingService
{
    internal static readonly ProtocolId Protocol = new("/ipfs/ping/1.0.0");

    private const int PayloadBytes = 32;

    /// <summary>The limit of inbound ping streams for each peer, from the specs.</summary>
    private const int MaxStreamsPerConnection = 2;

    internal static void Register(IProtocolHost host) =>
        host.SetStreamHandler(Protocol, EchoAsync, new StreamHandlerOptions { MaxStreamsPerConnection = MaxStreamsPerConnection });

    internal static async ValueTask<TimeSpan> PingAsync(IProtocolHost host, PeerId peer, CancellationToken cancellationToken)
    {
        var payload = new byte[PayloadBytes];
        RandomNumberGenerator.Fill(payload);
        var stream = await host.NewStreamAsync(peer, Protocol, cancellationToken).ConfigureAwait(false);
        await using (stream.ConfigureAwait(false))
        {
            await stream.WaitForNegotiationAsync(cancellationToken).ConfigureAwait(false); // Do not include the negotiation in the measured time.
            var sent = host.Swarm.Time.GetTimestamp();
            await stream.Output.WriteAsync(payload, cancellationToken).ConfigureAwait(false);
            var result = await stream.Input.ReadAtLeastAsync(PayloadBytes, cancellationToken).ConfigureAwait(false);
            var elapsed = host.Swarm.Time.GetElapsedTime(sent);
            var matches = result.Buffer.Length == PayloadBytes && result.Buffer.ToArray().AsSpan().SequenceEqual(payload);
            stream.Input.AdvanceTo(result.Buffer.End);
            if (!matches)
                throw new Libp2pException($"Peer {peer} did not echo the ping.");
            await FinishAsync(stream, host.Swarm, cancellationToken).ConfigureAwait(false);
            return elapsed;
        }
    }

    /// <summary>
    /// Waits until the peer has also ended the stream. Peers allow only few ping streams, and this one must not count when the next one is opened.
    /// </summary>
    private static async Task FinishAsync(Libp2pStream stream, SwarmContext swarm, CancellationToken cancellationToken)
    {
        using var timeout = new CancellationTokenSource(swarm.Options.NegotiationTimeout, swarm.Time);
        using var linked = CancellationTokenSource.CreateLinkedTokenSource(timeout.Token, cancellationToken);
        try
        {
            await stream.Output.CompleteAsync().ConfigureAwait(false);
            var result = await stream.Input.ReadAsync(linked.Token).ConfigureAwait(false);
            stream.Input.AdvanceTo(result.Buffer.End);
        }
        catch (Exception error) when (error is IOException or OperationCanceledException)
        {
            // The peer has echoed the ping. How the stream ends does not matter.
        }
    }

    private static async Task EchoAsync(Libp2pStream stream, CancellationToken cancellationToken)
    {
        while (true)
        {
            var result = await stream.Input.ReadAtLeastAsync(PayloadBytes, cancellationToken).ConfigureAwait(false);
            if (result.Buffer.Length < PayloadBytes)
                return; // The end of the stream. Ignore an incomplete payload.

            var payload = result.Buffer.Slice(0, PayloadBytes);
            foreach (var segment in payload)
                stream.Output.Write(segment.Span);
            stream.Input.AdvanceTo(payload.End);
            await stream.Output.FlushAsync(cancellationToken).ConfigureAwait(false);
        }
    }
}
