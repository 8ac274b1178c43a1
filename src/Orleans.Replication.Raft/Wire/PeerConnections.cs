using Microsoft.AspNetCore.Connections;
using Orleans.Replication.Raft.Messages;

namespace Orleans.Replication.Raft.Wire;

/// <summary>The connections of this member to its peers. All groups share them: there is one for each address of a peer and each <see cref="Traffic"/>, however many groups there are.</summary>
internal sealed class PeerConnections(RaftNodeOptions node, TimeProvider time)
{
    private readonly Lock _gate = new();

    /// <summary>The key contains the address, because a group with an old address of a member must not disturb the other groups.</summary>
    private readonly Dictionary<(RaftPeer Peer, Traffic Traffic), (PeerLink Link, int Channels)> _links = [];

    /// <summary>Messages that share a connection. With only one connection, a heartbeat could wait behind large entries, and an entry behind snapshots.</summary>
    private enum Traffic
    {
        VotesAndHeartbeats,
        Entries,
        Snapshots,
        GroupRequests,
    }

    /// <summary>Creates a channel. It connects when it is first used. The connection is closed with its last channel.</summary>
    /// <param name="peer">The other member.</param>
    /// <param name="purpose">The kind of requests.</param>
    /// <param name="describe">Returns the channel's group, with its current incarnation and epochs.</param>
    /// <param name="version">Returns the cluster version that the peer must speak; null for a channel without a group.</param>
    public PeerChannel CreateChannel(RaftPeer peer, Purpose purpose, Func<OpenChannel> describe, Func<int>? version = null)
    {
        var key = (peer, TrafficOf(purpose));
        lock (_gate)
        {
            var (link, channels) = _links.GetValueOrDefault(key);
            var hello = new Hello { Version = WireVersion.Current, Cluster = node.ClusterId, Sender = node.Local.Id, WantsNotices = true };
            link ??= new PeerLink(purpose == Purpose.Group ? node.GroupConnections : node.RaftConnections, peer, hello, time);
            _links[key] = (link, channels + 1);
            return new PeerChannel(link, purpose, describe, version, () => ReleaseAsync(key), time);
        }
    }

    private static Traffic TrafficOf(Purpose purpose) => purpose switch
    {
        Purpose.Election or Purpose.Heartbeats => Traffic.VotesAndHeartbeats,
        Purpose.Replication or Purpose.Learner => Traffic.Entries,
        Purpose.Snapshot or Purpose.LearnerSnapshot => Traffic.Snapshots,
        _ => Traffic.GroupRequests,
    };

    private Task ReleaseAsync((RaftPeer Peer, Traffic Traffic) key)
    {
        lock (_gate)
        {
            _links.Remove(key, out var used);
            if (used.Channels == 1)
                return used.Link.CloseAsync();
            _links[key] = (used.Link, used.Channels - 1);
            return Task.CompletedTask;
        }
    }
}

/// <summary>Holds one connection to a peer, and opens a new one when it is needed.</summary>
internal sealed class PeerLink(IConnectionFactory connections, RaftPeer peer, Hello hello, TimeProvider time)
{
    private readonly Lock _gate = new();
    private readonly List<Task> _running = [];
    private SharedConnection? _current;

    public string PeerId => peer.Id;

    /// <inheritdoc cref="SharedConnection.RoundTrip"/>
    public TimeSpan? RoundTrip => _current?.RoundTrip;

    /// <summary>The pace of large messages. It outlives the connections.</summary>
    public LinkPace Pace { get; } = new(time);

    /// <summary>Returns the connection. It may still be connecting. Do not call this after <see cref="CloseAsync"/>.</summary>
    public SharedConnection Connect()
    {
        lock (_gate)
        {
            if (_current is { IsOpen: true })
                return _current;
            _current = new SharedConnection(Pace, time);
            _running.RemoveAll(task => task.IsCompleted);

            // The connection outlives the call that has opened it, so it must not keep that call's trace.
            using (ExecutionContext.SuppressFlow())
                _running.Add(_current.RunAsync(connections, peer.EndPoint, hello));
            return _current;
        }
    }

    /// <summary>Closes the connection, and waits until it is released.</summary>
    public Task CloseAsync()
    {
        lock (_gate)
        {
            _current?.Close(new OperationCanceledException("The connection was closed."));
            return Task.WhenAll(_running);
        }
    }
}

/// <summary>Creates the channels of one group.</summary>
/// <param name="connections">The connections of all groups of this member.</param>
/// <param name="describe">Describes the group for the peer with the given id.</param>
/// <param name="version">Returns the cluster version that a peer must speak.</param>
internal sealed class GroupChannels(PeerConnections connections, Func<string, OpenChannel> describe, Func<int> version)
{
    /// <summary>Creates a channel for Raft messages.</summary>
    public RaftChannel ForRaft(RaftPeer peer, Purpose purpose) => new(connections.CreateChannel(peer, purpose, () => describe(peer.Id), version));

    /// <summary>Creates a channel for requests of the group protocol.</summary>
    public GroupChannel ForGroup(RaftPeer peer) => new(connections.CreateChannel(peer, Purpose.Group, () => describe(peer.Id), version));
}
