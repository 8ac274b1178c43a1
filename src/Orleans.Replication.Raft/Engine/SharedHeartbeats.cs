using System.Runtime.InteropServices;

namespace Orleans.Replication.Raft;

/// <summary>
/// Sends the heartbeats of all quiescent groups that this member leads (<see cref="IMemberOwner.QuiesceAsync"/>). One message to a peer contains the heartbeats of all these groups, so many idle groups
/// cost little more than one. For the quiescent groups that this member follows, one timer replaces the election timers of all groups.
/// </summary>
internal sealed class SharedHeartbeats(PeerConnections connections, Func<int> countGroups, TimeProvider time) : IAsyncDisposable
{
    /// <summary>See <see cref="ServesBusyGroups"/>.</summary>
    public const int ManyGroups = 4;

    private readonly Lock _gate = new();

    /// <summary>By member id. The log of another group may have another address of the same member.</summary>
    private readonly Dictionary<string, PeerHeartbeats> _peers = [];
    private readonly CancellationTokenSource _stopping = new();

    /// <summary>The paused election timers, each with the time of its group's last heartbeat.</summary>
    private readonly Dictionary<ElectionTimer, (long HeardAt, TimeSpan ElectionTimeout)> _paused = [];
    private Task _watching = Task.CompletedTask;
    private TaskCompletionSource _added = NewSignal();
    private bool _isWatching;

    /// <summary>
    /// True if groups stay quiescent during writes, because this member has many groups. With few groups, their own heartbeats cost little, and followers detect a lost leader about two heartbeats
    /// earlier.
    /// </summary>
    public bool ServesBusyGroups => countGroups() >= ManyGroups;

    /// <summary>Sends heartbeats to a member from now on, until its group is not quiescent any more.</summary>
    public void Add(PeerMember member)
    {
        lock (_gate)
        {
            if (_stopping.IsCancellationRequested)
                return;
            if (!_peers.TryGetValue(member.Peer.Id, out var peer))
                _peers[member.Peer.Id] = peer = new PeerHeartbeats(new RaftChannel(connections.CreateChannel(member.Peer, Purpose.Heartbeats, () => new())), time, _stopping.Token);
            peer.Add(member);
        }
    }

    /// <summary>Call this for each heartbeat that a follower receives, after its election timer was paused. Resumes the timer when there are no more heartbeats.</summary>
    public void Watch(ElectionTimer timer, TimeSpan electionTimeout)
    {
        lock (_gate)
        {
            CollectionsMarshal.GetValueRefOrAddDefault(_paused, timer, out var isWatched) = (time.GetTimestamp(), electionTimeout);
            if (isWatched || _stopping.IsCancellationRequested)
                return;
            _added.TrySetResult();
            if (_isWatching)
                return;
            _isWatching = true;
            _watching = WatchAsync();
        }
    }

    /// <summary>Passes the heartbeats of a peer to their groups.</summary>
    public static RaftResponse Answer(string peer, Heartbeats heartbeats, Func<string, GroupReplica?> findGroup, TimeProvider time)
    {
        var response = new RaftResponse { PromiseTicks = long.MaxValue };
        foreach (var heartbeat in heartbeats.Groups)
        {
            if (findGroup(heartbeat.Group)?.Engine.HandleSharedHeartbeat(peer, heartbeat.Term, heartbeat.CommitIndex) is { } promise)
                response.PromiseTicks = Math.Min(response.PromiseTicks, promise.Ticks);
            else
                response.RefusedGroups.Add(heartbeat.Group);
        }

        response.ClockTicks = time.GetUtcNow().UtcTicks;
        return response;
    }

    public async ValueTask DisposeAsync()
    {
        List<PeerHeartbeats> peers;
        lock (_gate)
        {
            _stopping.Cancel();
            peers = [.. _peers.Values];
        }

        await _watching.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        foreach (var peer in peers)
            await peer.DisposeAsync().ConfigureAwait(false);
        _stopping.Dispose();
    }

    private static TaskCompletionSource NewSignal() => new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>Waits until the next heartbeat is due, or until a group was added. Its election timeout may be shorter.</summary>
    private static async Task WaitAsync(Task added, TimeSpan electionTimeout, TimeProvider time, CancellationToken stopping)
    {
        await added.WaitAsync(CoalescedTime.UntilNextTick(electionTimeout * ClusterTiming.HeartbeatPart), time, stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        stopping.ThrowIfCancellationRequested();
    }

    private async Task WatchAsync()
    {
        await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        while (FindShortestTimeout() is { } shortest)
        {
            await WaitAsync(_added.Task, shortest, time, _stopping.Token).ConfigureAwait(false);
            var now = time.GetTimestamp();
            List<ElectionTimer> lost;
            lock (_gate)
            {
                lost = [.. _paused.Where(paused => time.GetElapsedTime(paused.Value.HeardAt, now) > paused.Value.ElectionTimeout / 2).Select(paused => paused.Key)];
                lost.ForEach(timer => _paused.Remove(timer));
            }

            // Remove a timer before it runs. If a heartbeat arrives in between, it adds the timer again.
            lost.ForEach(timer => timer.Resume());
        }
    }

    /// <returns>Null if no timer is paused. Then the watch ends.</returns>
    private TimeSpan? FindShortestTimeout()
    {
        lock (_gate)
        {
            _added = NewSignal();
            _isWatching = _paused.Count > 0;
            return _isWatching ? _paused.Values.Min(paused => paused.ElectionTimeout) : null;
        }
    }

    /// <summary>The heartbeats to one peer.</summary>
    private sealed class PeerHeartbeats(RaftChannel channel, TimeProvider time, CancellationToken stopping) : IAsyncDisposable
    {
        private readonly Lock _gate = new();
        private readonly HashSet<PeerMember> _members = [];
        private Task _running = Task.CompletedTask;
        private TaskCompletionSource _added = NewSignal();
        private bool _isRunning;

        public void Add(PeerMember member)
        {
            lock (_gate)
            {
                _members.Add(member);
                _added.TrySetResult();
                if (_isRunning)
                    return;
                _isRunning = true;
                _running = RunAsync();
            }
        }

        public async ValueTask DisposeAsync()
        {
            await _running.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            await channel.DisposeAsync().ConfigureAwait(false);
        }

        private async Task RunAsync()
        {
            await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
            while (FindQuiescent() is { Count: > 0 } members)
            {
                var shortest = members.Min(member => member.Member.MinElectionTimeout);
                await SendAsync(members, shortest).ConfigureAwait(false);
                await WaitAsync(_added.Task, shortest, time, stopping).ConfigureAwait(false);
            }
        }

        /// <summary>Returns the members whose groups are still quiescent, with their heartbeats. If there are none, the loop ends.</summary>
        private List<(PeerMember Member, Heartbeat Heartbeat)> FindQuiescent()
        {
            lock (_gate)
            {
                _added = NewSignal();
                var quiescent = new List<(PeerMember, Heartbeat)>(_members.Count);
                _members.RemoveWhere(member =>
                {
                    if (member.NextSharedHeartbeat() is not { } heartbeat)
                        return true;
                    quiescent.Add((member, heartbeat));
                    return false;
                });
                _isRunning = quiescent.Count > 0;
                return quiescent;
            }
        }

        private async Task SendAsync(List<(PeerMember Member, Heartbeat Heartbeat)> members, TimeSpan timeout)
        {
            var heartbeats = new Heartbeats { Groups = { members.ConvertAll(member => member.Heartbeat) } };
            try
            {
                // The clock is read before sending, as for every message that can extend a lease (SAFETY S9).
                var sentAt = members[0].Member.LeaseTime;
                var response = await channel.CallAsync(new RaftRequest { Heartbeats = heartbeats }, timeout, stopping).ConfigureAwait(false);
                foreach (var (member, heartbeat) in members)
                {
                    if (response.RefusedGroups.Contains(heartbeat.Group))
                        member.Wake();
                    else
                        member.OnSharedHeartbeat(heartbeat.Term, sentAt, response);
                }
            }
            catch (Exception) when (!stopping.IsCancellationRequested)
            {
                // Each group sends its own heartbeats again, and finds out what is wrong.
                foreach (var (member, _) in members)
                    member.Wake();
            }
        }
    }
}
