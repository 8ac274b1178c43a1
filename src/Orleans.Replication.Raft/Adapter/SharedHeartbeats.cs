using Orleans.Replication.Raft.Engine;
using Orleans.Replication.Raft.Messages;
using Orleans.Replication.Raft.Time;
using Orleans.Replication.Raft.Wire;

namespace Orleans.Replication.Raft.Adapter;

/// <summary>
/// Sends the heartbeats of all quiescent groups that this member leads (<see cref="ILeader.QuiesceAsync"/>). One message to a
/// peer lists all these groups. While none of them changes, the next messages only repeat that list
/// (<see cref="HeartbeatSeries"/>). So many idle groups cost little more than one. For the quiescent groups that this member
/// follows, the same timer replaces their election timers.
/// </summary>
internal sealed class SharedHeartbeats : IAsyncDisposable
{
    /// <summary>See <see cref="HasManyGroups"/>.</summary>
    public const int ManyGroups = 4;

    private readonly PeerConnections _connections;
    private readonly Func<int> _countGroups;
    private readonly TimeProvider _time;
    private readonly ITimer _timer;
    private readonly Lock _gate = new();

    /// <summary>By member id. The log of another group may have another address of the same member.</summary>
    private readonly Dictionary<string, PeerHeartbeats> _peers = [];

    /// <summary>The paused election timers, each with the heartbeats that keep it paused.</summary>
    private readonly Dictionary<ElectionTimer, (HeartbeatSeries Series, TimeSpan ElectionTimeout)> _paused = [];
    private long _changes;
    private bool _isDisposed;

    public SharedHeartbeats(PeerConnections connections, Func<int> countGroups, TimeProvider time) =>
        (_connections, _countGroups, _time, _timer) = (connections, countGroups, time, time.CreateTimer(_ => Tick(), null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan));

    /// <summary>
    /// True if groups stay quiescent during writes, and unchanged lists are not sent again. With few groups, that would save little. And with a group's own heartbeats, followers detect a lost
    /// leader about two heartbeats earlier.
    /// </summary>
    public bool HasManyGroups => _countGroups() >= ManyGroups;

    /// <summary>Sends heartbeats to a member from now on, until its group is not quiescent any more.</summary>
    public void Add(PeerMember member)
    {
        lock (_gate)
        {
            if (_isDisposed)
                return;
            if (!_peers.TryGetValue(member.Peer.Id, out var peer))
                _peers[member.Peer.Id] = peer = new PeerHeartbeats(this, new RaftChannel(_connections.CreateChannel(member.Peer, Purpose.Heartbeats, () => new())));
            peer.Add(member);
            OnChanged();
            _timer.Change(TimeSpan.Zero, Timeout.InfiniteTimeSpan);
        }
    }

    /// <summary>
    /// Call this after the result of <see cref="ILeader.NextSharedHeartbeat"/> may have changed. The next messages then ask
    /// each group again.
    /// </summary>
    public void OnChanged() => Interlocked.Increment(ref _changes);

    /// <summary>Pauses a follower's election timer, until no more heartbeats arrive in this series or a later one.</summary>
    /// <returns>False if the timer cannot be paused.</returns>
    public bool TryPause(ElectionTimer timer, HeartbeatSeries series, TimeSpan electionTimeout)
    {
        // Timers are paused and resumed under the lock, so every paused timer is in the list.
        lock (_gate)
        {
            if (!_paused.TryGetValue(timer, out var before) || before.ElectionTimeout != electionTimeout)
                _timer.Change(TimeSpan.Zero, Timeout.InfiniteTimeSpan);
            _paused[timer] = (series, electionTimeout);
            return timer.TryPause();
        }
    }

    public async ValueTask DisposeAsync()
    {
        lock (_gate)
            _isDisposed = true;
        await _timer.DisposeAsync().ConfigureAwait(false);
        foreach (var peer in _peers.Values)
            await peer.DisposeAsync().ConfigureAwait(false);
    }

    private static TimeSpan Min(TimeSpan a, TimeSpan b) => a < b ? a : b;

    private void Tick()
    {
        PeerHeartbeats[] peers;
        lock (_gate)
        {
            peers = [.. _peers.Values];
            var shortest = peers.Aggregate(TimeSpan.MaxValue, (others, peer) => Min(others, peer.ShortestTimeout));
            foreach (var (timer, (series, electionTimeout)) in _paused)
            {
                shortest = Min(shortest, electionTimeout);
                if (series.Age > electionTimeout / 2 && _paused.Remove(timer))
                {
                    // A repetition would not pause the timer again.
                    series.End();
                    timer.Resume();
                }
            }

            if (shortest < TimeSpan.MaxValue)
                _timer.Change(CoalescedTime.UntilNextTick(shortest * ClusterTiming.HeartbeatPart), Timeout.InfiniteTimeSpan);
        }

        foreach (var peer in peers)
            peer.Send();
    }

    /// <summary>The heartbeats to one peer, one message at a time.</summary>
    private sealed class PeerHeartbeats(SharedHeartbeats all, RaftChannel channel) : IAsyncDisposable
    {
        /// <summary>Used only by the code that sends. New members wait in <see cref="_added"/>, which the lock guards.</summary>
        private readonly HashSet<PeerMember> _members = [];
        private readonly HashSet<PeerMember> _added = [];
        private int _isSending;

        /// <summary>The last list that the peer has answered, with the number of changes before it was made.</summary>
        private (HeartbeatSeries Series, long Changes)? _repeatable;

        /// <summary>The shortest election timeout of the groups; <see cref="TimeSpan.MaxValue"/> if there are none.</summary>
        public TimeSpan ShortestTimeout { get; private set; } = TimeSpan.MaxValue;

        public void Add(PeerMember member)
        {
            _added.Add(member);
            ShortestTimeout = Min(ShortestTimeout, member.MinElectionTimeout);
        }

        /// <summary>Sends the next message, unless the last one has no answer yet. It ends when the channel is disposed.</summary>
        public void Send()
        {
            if (ShortestTimeout < TimeSpan.MaxValue && Interlocked.Exchange(ref _isSending, 1) == 0)
                _ = SendAsync();
        }

        public ValueTask DisposeAsync() => channel.DisposeAsync();

        private async Task SendAsync()
        {
            try
            {
                if (!await TryRepeatAsync().ConfigureAwait(false))
                    await SendListAsync().ConfigureAwait(false);
            }
            catch (Exception)
            {
                // Each group sends its own heartbeats again, and finds out what is wrong.
                _repeatable = null;
                foreach (var member in _members)
                    member.Wake();
            }
            finally
            {
                Volatile.Write(ref _isSending, 0);
            }
        }

        private async ValueTask<bool> TryRepeatAsync()
        {
            if (_repeatable is not var (series, changes) || changes != Volatile.Read(ref all._changes) || !all.HasManyGroups)
                return false;

            // The clock is read before sending, as for every message that can extend a lease (SAFETY S9).
            var sentAt = series.Now;
            var response = await channel.CallAsync(new() { Heartbeats = new() { Repeat = true } }, ShortestTimeout, CancellationToken.None).ConfigureAwait(false);
            return response.Result == 1 && series.TryExtend(sentAt);
        }

        private async Task SendListAsync()
        {
            _repeatable = null;
            var changes = Volatile.Read(ref all._changes);
            if (FindQuiescent() is not { Count: > 0 } members)
                return;
            var series = new HeartbeatSeries(LeaseClock.Of(all._time));
            var heartbeats = new Heartbeats { Groups = { members.ConvertAll(member => member.Heartbeat) } };
            var response = await channel.CallAsync(new() { Heartbeats = heartbeats }, ShortestTimeout, CancellationToken.None).ConfigureAwait(false);
            foreach (var (member, heartbeat) in members)
            {
                if (response.RefusedGroups.Contains(heartbeat.Group))
                    member.Wake();
                else
                    member.OnSharedHeartbeat(heartbeat.Term, series, response);
            }

            _repeatable = (series, changes);
        }

        /// <summary>Returns the members whose groups are still quiescent, with their heartbeats. Removes the others.</summary>
        private List<(PeerMember Member, Heartbeat Heartbeat)> FindQuiescent()
        {
            // A group may measure its disk, so do not ask it under the lock. If it is added again meanwhile, the next list contains it.
            lock (all._gate)
            {
                _members.UnionWith(_added);
                _added.Clear();
            }

            var quiescent = new List<(PeerMember, Heartbeat)>(_members.Count);
            foreach (var member in _members)
            {
                if (member.NextSharedHeartbeat() is { } heartbeat)
                    quiescent.Add((member, heartbeat));
                else
                    _members.Remove(member);
            }

            lock (all._gate)
                ShortestTimeout = _members.Concat(_added).Aggregate(TimeSpan.MaxValue, (others, member) => Min(others, member.MinElectionTimeout));
            return quiescent;
        }
    }
}
