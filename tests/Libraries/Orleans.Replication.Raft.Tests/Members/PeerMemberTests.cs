using DotNext.Net.Cluster;
using DotNext.Net.Cluster.Consensus.Raft;
using Microsoft.Extensions.Logging.Abstractions;
using Orleans.Replication.Raft.Tests.Cluster;
using Orleans.Replication.Raft.Tests.DotNextFaults;
using Orleans.Replication.Raft.Tests.Leases;
using Orleans.Replication.Raft.Tests.Log;
using Orleans.Replication.Raft.Tests.Snapshots;
using Orleans.Replication.Raft.Tests.Wire;

namespace Orleans.Replication.Raft.Tests.Members;

/// <summary>Tests what a leader sends to another member, and what it knows about this member's log: only what the member has acknowledged in the leader's term (SAFETY S3).</summary>
public sealed class PeerMemberTests : IAsyncLifetime
{
    private const long Term = 5;

    /// <summary>The time limits for messages that get no answer, and for all others.</summary>
    private static readonly TimeSpan Short = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan Long = TimeSpan.FromSeconds(20);

    private readonly RaftGroupOptions _options = new()
    {
        Voters = [],
        Tables = [],
        MinElectionTimeout = Long,
        AppendTimeout = Long,
        SnapshotBytesPerSecond = 64 << 10,
    };

    private readonly TestNetwork _network = new();
    private readonly SteppedClock _clock = new();
    private readonly SnapshotSource _source = new();
    private readonly TestOwner _owner = new();
    private ScriptedVoter _peer = null!;
    private TestLog _log = null!;
    private PeerMember _member = null!;
    private LeaderLease _lease = null!;

    public async ValueTask InitializeAsync()
    {
        _peer = new ScriptedVoter(_network, ScriptedPeer.Id, ScriptedVoter.Accept);
        _log = await TestLog.OpenAsync(term: 1);
        await _log.BeginTermAsync(Term);
        var transfers = new SnapshotTransfers(_options, _source.Snapshots, ScriptedPeer.Peer, Connect(), NullLogger.Instance, TimeProvider.System);
        _lease = new LeaderLease(_options, "me", _clock);
        PeerChannels channels = new(Connect(), Connect(), transfers);
        _member = new PeerMember(ScriptedPeer.Peer, _owner, _owner, _options, _log.Log, channels, _lease.Add(ScriptedPeer.Id), _clock);
    }

    public async ValueTask DisposeAsync()
    {
        await _member.CloseAsync();
        await _peer.DisposeAsync();
        await _log.DisposeAsync();
        _source.Dispose();
    }

    [Fact]
    public async Task An_acknowledgement_counts_only_in_its_term()
    {
        _log.AppendAlone(Term);
        _member.Log.Begin(_log.LeadershipIn(Term));
        await FlushedAsync(2);
        Assert.Equal(0, _member.Progress.FlushedIndexIn(Term + 1));

        await _log.BeginTermAsync(Term + 1);
        _member.Log.Begin(_log.LeadershipIn(Term + 1));
        Assert.Equal(0, _member.Progress.FlushedIndexIn(Term));
        await Eventually.TrueAsync("the entry of the new term", () => _member.Progress.FlushedIndexIn(Term + 1) == 3);
    }

    [Fact]
    public async Task Entries_that_arrive_while_a_message_is_under_way_follow_together()
    {
        var answer = new ManualResetEventSlim();
        var messages = new List<int>();
        _peer.Become(request =>
        {
            messages.Add(request.Append.Entries.Count);
            answer.Wait(TimeSpan.FromSeconds(30));
            return ScriptedVoter.Accept(request);
        });
        _member.Log.Begin(_log.LeadershipIn(Term));
        await Eventually.TrueAsync("the first message", () => messages.Count == 1);
        for (var i = 0; i < 10; i++)
        {
            _log.AppendAlone(Term);
            _member.Log.SendEntries();
        }

        answer.Set();
        await FlushedAsync(11);
        Assert.Equal([1, 10], messages);
    }

    /// <summary>Raft §5.3: the leader goes back until the logs match.</summary>
    [Fact]
    public async Task A_member_that_lacks_entries_gets_them()
    {
        for (var i = 0; i < 9; i++)
            _log.AppendAlone(Term);
        _peer.Become(request => request.Append.PreviousIndex > 3 ? new RaftResponse { Term = Term, LastIndex = 3 } : ScriptedVoter.Accept(request));
        _member.Log.Begin(_log.LeadershipIn(Term));
        await FlushedAsync(10);
    }

    [Fact]
    public async Task A_member_that_has_lost_acknowledged_entries_gets_them_again()
    {
        _log.AppendAlone(Term);
        _member.Log.Begin(_log.LeadershipIn(Term));
        await FlushedAsync(2);
        var lost = new TaskCompletionSource();
        _peer.Become(request =>
        {
            if (request.Append is { PreviousIndex: 0, Entries.Count: 0 })
                return new RaftResponse { Term = Term, Result = 1, LastIndex = lost.Task.IsCompleted ? 2 : 0 };
            lost.TrySetResult();
            return null;
        });
        _options.AppendTimeout = Short;
        await BeatAsync(Term);
        await lost.Task;
        _options.AppendTimeout = Long;
        Assert.Equal(0, _member.Progress.FlushedIndexIn(Term));
        _peer.Become(ScriptedVoter.Accept);
        while (_member.Progress.FlushedIndexIn(Term) < 2)
            await BeatAsync(Term);
    }

    /// <summary>A member saves the commit index with the next entry. So after a restart in an idle group, it may have forgotten the last one.</summary>
    [Fact]
    public async Task A_member_that_has_forgotten_the_commit_index_gets_it_again()
    {
        _member.Log.Begin(_log.LeadershipIn(Term));
        await FlushedAsync(1);
        await _log.CommitAsLeaderAsync(1);
        var told = 0;
        _peer.Become(request =>
        {
            if (request.Append is { PreviousIndex: 1, CommitIndex: 1 })
                Interlocked.Increment(ref told);
            var response = ScriptedVoter.Accept(request)!;
            response.CommitIndex = 0;
            return response;
        });
        for (var times = 1; times <= 2; times++)
        {
            await BeatAsync(Term);
            await Eventually.TrueAsync("the commit index", () => Volatile.Read(ref told) == times);

            // A heartbeat that overtakes this answer would not cause another message.
            await Eventually.TrueAsync("the answer to the commit index", () => _member.Progress.HasEverything(Term));
        }
    }

    /// <summary>A member that cannot be reached costs one attempt for each heartbeat, and not one for each entry.</summary>
    [Fact]
    public async Task After_a_failure_the_next_heartbeat_continues()
    {
        var messages = 0;
        _peer.Become(request =>
        {
            Interlocked.Increment(ref messages);
            return new RaftResponse { Refused = "not now" };
        });
        _member.Log.Begin(_log.LeadershipIn(Term));
        await Eventually.TrueAsync("the first message", () => Volatile.Read(ref messages) > 0);
        for (var i = 0; i < 10; i++)
        {
            _log.AppendAlone(Term);
            _member.Log.SendEntries();
            await Task.Delay(20);
        }

        Assert.Equal(1, Volatile.Read(ref messages));
        await Eventually.TrueAsync("the sender to notice the failure", () => !_member.Progress.IsFlowing(Term));
        _peer.Become(ScriptedVoter.Accept);
        await BeatAsync(Term);
        await FlushedAsync(11);
    }

    /// <summary>Its log may contain entries of the new leader, which must not be sent in the old term.</summary>
    [Fact]
    public async Task A_leader_that_has_voted_in_a_later_term_sends_nothing()
    {
        await _log.Log.UpdateTermAsync(Term + 1, resetLastVote: true);
        _member.Log.Begin(_log.LeadershipIn(Term));
        _member.Log.SendHeartbeat();
        await _member.ConfirmAsync(_log.LeadershipIn(Term));
        await Assert.ThrowsAsync<MemberUnavailableException>(() => BeatAsync(Term));
        Assert.Equal(0, _peer.Answers);
    }

    [Fact]
    public async Task A_leader_whose_disk_hangs_sends_no_heartbeats()
    {
        _owner.MayLead = false;
        await Assert.ThrowsAsync<MemberUnavailableException>(() => BeatAsync(Term));
        Assert.Equal(0, _peer.Answers);
    }

    /// <summary>SAFETY S9: the lease starts before the message is sent, because the member's promise may start at any time after that.</summary>
    [Fact]
    public async Task A_confirmation_counts_from_the_time_before_sending_and_only_in_its_term()
    {
        _clock.Stop();
        _peer.Become(request =>
        {
            if (request.Append.Entries.Count > 0)
                return null;
            _clock.Step(TimeSpan.FromSeconds(1));
            return ScriptedVoter.Accept(request);
        });
        await BeatAsync(Term);
        Assert.Equal(TimeSpan.FromSeconds(1), SinceConfirmed(Term));
        Assert.Null(SinceConfirmed(Term + 1));
        await _log.BeginTermAsync(Term + 1);
        await BeatAsync(Term + 1);
        Assert.Null(SinceConfirmed(Term));
        Assert.Equal(TimeSpan.FromSeconds(1), SinceConfirmed(Term + 1));
    }

    [Fact]
    public async Task A_refused_message_confirms_nothing()
    {
        _peer.Become(ScriptedVoter.Lack);
        await BeatAsync(Term);
        Assert.Null(SinceConfirmed(Term));
    }

    /// <summary>The answers during a snapshot transfer do not prove who is the leader now. A read index that relied on them would be stale (SAFETY 6).</summary>
    [Fact]
    public async Task An_answer_to_a_part_of_a_snapshot_does_not_count_as_an_answer_to_a_heartbeat()
    {
        NeedSnapshot(1 << 20);
        _peer.Become(ScriptedVoter.LackAllButSnapshots);
        await BeatAsync(Term);
        await Eventually.TrueAsync("parts of the snapshot", () => _peer.Answers > 4);
        _peer.Become(request => request.Append is null ? ScriptedVoter.LackAllButSnapshots(request) : null);
        _options.AppendTimeout = Short;
        await Assert.ThrowsAsync<MemberUnavailableException>(() => BeatAsync(Term));
    }

    [Fact]
    public async Task After_a_snapshot_the_log_continues()
    {
        var snapshot = NeedSnapshot(1 << 10);
        var isInstalled = false;
        _peer.Become(request =>
        {
            isInstalled |= request.KindCase == RaftRequest.KindOneofCase.SnapshotEnd;
            return isInstalled ? ScriptedVoter.Accept(request) : ScriptedVoter.LackAllButSnapshots(request);
        });
        await BeatAsync(Term);
        await FlushedAsync(snapshot.Index);
        _log.AppendAlone(Term);
        await BeatAsync(Term);
        await FlushedAsync(_log.State.LastEntryIndex);
    }

    private TimeSpan? SinceConfirmed(long term) =>
        _lease.SinceConfirmed(_log.LeadershipIn(term), LeaderLeaseTests.Voters("me", ScriptedPeer.Id));

    private RaftChannel Connect() => new(ScriptedPeer.Channel(_network.Dialler("me", "raft")));

    /// <summary>Replaces the start of the log by a snapshot.</summary>
    private CheckpointSnapshot NeedSnapshot(int bytes)
    {
        var snapshot = _source.Grow(bytes);
        _log.Forget(snapshot.Index, Term);
        return snapshot;
    }

    private Task FlushedAsync(long index) =>
        Eventually.TrueAsync($"the answer for entry {index}", () => _member.Progress.FlushedIndexIn(Term) == index);

    /// <summary>Sends a heartbeat as the engine does.</summary>
    private Task<Result<ReplicationStatus>> BeatAsync(long term) =>
        _member.AppendEntriesAsync<ReceivedEntry, ReceivedEntry[]>(term, [], prevLogIndex: 0, prevLogTerm: 0, commitIndex: 0, CancellationToken.None);
}
