using System.IO.Hashing;
using Google.Protobuf;
using Orleans.Replication.Raft.Messages;

namespace Orleans.Replication.Raft.Wire;

/// <summary>
/// Sends the body of a large request in pieces, at the pace of the link. Other requests pass between the pieces. The body is the part
/// that is equal in every attempt, and its hash is its id. So the next attempt continues after the bytes that the peer has already,
/// also on a new connection, and in a later term.
/// </summary>
/// <param name="pace">The pace of the link.</param>
/// <param name="call">Sends a piece before it returns its task. The result is the number of bytes that the peer has.</param>
internal sealed class PieceSender(LinkPace pace, Func<Piece, Task<uint>> call)
{
    /// <returns>The small request to send instead. It refers to the body.</returns>
    /// <exception cref="PeerUnavailableException">The peer does not have the whole body.</exception>
    public async Task<ChannelRequest> SendAsync(ChannelRequest request)
    {
        var (head, bulk) = Split(request);
        var body = bulk.ToByteArray();
        head.Body = XxHash3.HashToUInt64(body) | 1;
        var underWay = new Queue<Task<int>>();
        try
        {
            for (var (sent, received) = (0, 0); received < body.Length;)
            {
                if (sent < body.Length && pace.TryBeginPiece(body.Length - sent, force: underWay.Count == 0) is { } flight)
                {
                    underWay.Enqueue(SendPieceAsync(head.Body, body, sent, flight));
                    sent += flight.Bytes;
                }
                else
                {
                    received = await underWay.Dequeue().ConfigureAwait(false);
                    sent = Math.Max(sent, received);
                }
            }
        }
        finally
        {
            await ((Task)Task.WhenAll(underWay)).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        return head;
    }

    private static (ChannelRequest Head, ChannelRequest Body) Split(ChannelRequest request)
    {
        var head = request.Clone();
        if (request.Raft?.Append is { } append)
        {
            head.Raft.Append.Entries.Clear();
            return (head, new() { Raft = new() { Append = new() { Entries = { append.Entries } } } });
        }

        if (request.Group?.Propose is { } propose)
        {
            head.Group.Propose.Commands.Clear();
            return (head, new() { Group = new() { Propose = new() { Commands = { propose.Commands } } } });
        }

        return (request.Raft is null ? new() { Group = new() } : new() { Raft = new() }, request);
    }

    private async Task<int> SendPieceAsync(ulong id, byte[] body, int offset, LinkPace.Flight flight)
    {
        var content = UnsafeByteOperations.UnsafeWrap(body.AsMemory(offset, flight.Bytes));
        uint? received = null;
        try
        {
            received = await call(new Piece { Body = id, Length = (uint)body.Length, Offset = (uint)offset, Content = content })
                .ConfigureAwait(false);
        }
        finally
        {
            pace.EndPiece(flight, isAnswered: received is not null);
        }

        var end = offset + flight.Bytes;
        if (received < end || received > body.Length)
            throw new PeerUnavailableException("The peer has dropped the first pieces of a large request.") { NothingSent = true };
        if (received == end)
            pace.OnProgress();
        return (int)received.Value;
    }
}
