using Google.Protobuf;
using Orleans.Replication.Raft.Messages;
using Orleans.Replication.Raft.Wire;

namespace Orleans.Replication.Raft.Serving;

/// <summary>
/// The bodies of large requests that members send in pieces (<see cref="PieceSender"/>). A body outlives its connection, and is kept
/// until its request has succeeded. So another attempt sends only what is missing.
/// </summary>
internal sealed class ArrivingBodies(TimeProvider time)
{
    /// <summary>Room for the largest entry and the largest proposal at the same time. The least recently used bodies are dropped.</summary>
    private const long MaxBytesOfPeer = 2L * WireVersion.MaxMessageBytes;

    private const int MaxBodiesOfPeer = 256;

    private static readonly TimeSpan KeptUnused = TimeSpan.FromMinutes(2);

    private readonly Lock _gate = new();
    private readonly Dictionary<(string Peer, ulong Id), Body> _bodies = [];
    private long _uses;

    /// <summary>Stores a piece, if it continues its body.</summary>
    /// <returns>The number of bytes of the body that are here.</returns>
    /// <exception cref="ProtocolViolationException">The piece is not part of a valid body.</exception>
    public uint Add(string peer, Piece piece)
    {
        var (key, end) = ((peer, piece.Body), piece.Offset + (long)piece.Content.Length);
        if (piece.Length > WireVersion.MaxMessageBytes || end > piece.Length)
            throw new ProtocolViolationException($"A piece that ends at byte {end} of {piece.Length} is invalid.");
        lock (_gate)
        {
            if (!_bodies.TryGetValue(key, out var body))
            {
                if (piece.Offset > 0)
                    return 0;
                MakeRoom(peer, piece.Length);
                var expiry = time.CreateTimer(_ => Remove(key.peer, key.Body), null, KeptUnused, Timeout.InfiniteTimeSpan);
                _bodies[key] = body = new Body(GC.AllocateUninitializedArray<byte>((int)piece.Length), expiry);
            }

            if (body.Bytes.Length != piece.Length)
                throw new ProtocolViolationException($"A body of {body.Bytes.Length} bytes cannot continue with {piece.Length} bytes.");
            body.Expiry.Change(KeptUnused, Timeout.InfiniteTimeSpan);
            body.LastUse = ++_uses;
            if (piece.Offset <= body.Received && end > body.Received)
            {
                piece.Content.Span.CopyTo(body.Bytes.AsSpan((int)piece.Offset));
                body.Received = (uint)end;
            }

            return body.Received;
        }
    }

    /// <summary>Returns a request together with its body; null if the body is not complete.</summary>
    /// <exception cref="ProtocolViolationException">The body is not a request.</exception>
    public ChannelRequest? Complete(string peer, ChannelRequest head)
    {
        Body? body;
        lock (_gate)
        {
            if (!_bodies.TryGetValue((peer, head.Body), out body) || body.Received < body.Bytes.Length)
                return null;
        }

        try
        {
            var request = ChannelRequest.Parser.ParseFrom(body.Bytes);
            request.MergeFrom(head);
            return request;
        }
        catch (InvalidProtocolBufferException e)
        {
            Remove(peer, head.Body);
            throw new ProtocolViolationException($"A body of {body.Bytes.Length} bytes is not a valid request: {e.Message}", e);
        }
    }

    public void Remove(string peer, ulong id)
    {
        lock (_gate)
        {
            if (_bodies.Remove((peer, id), out var body))
                body.Expiry.Dispose();
        }
    }

    private void MakeRoom(string peer, long bytes)
    {
        var count = 1;
        foreach (var (key, body) in _bodies.Where(one => one.Key.Peer == peer).OrderByDescending(one => one.Value.LastUse).ToList())
        {
            if ((bytes += body.Bytes.Length) > MaxBytesOfPeer || ++count > MaxBodiesOfPeer)
                Remove(peer, key.Id);
        }
    }

    private sealed class Body(byte[] bytes, ITimer expiry)
    {
        public byte[] Bytes => bytes;

        public ITimer Expiry => expiry;

        public uint Received { get; set; }

        public long LastUse { get; set; }
    }
}
