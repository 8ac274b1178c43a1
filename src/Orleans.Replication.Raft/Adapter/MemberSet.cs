using System.Collections.Concurrent;
using System.Diagnostics.CodeAnalysis;
using Orleans.Replication.Raft.Engine;
using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Messages;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Snapshots;
using Orleans.Replication.Raft.Time;
using Orleans.Replication.Raft.Wire;

namespace Orleans.Replication.Raft.Adapter;

/// <summary>
/// Owns the links to the members of the last configuration in the log. DotNext gets the voters, and always this member, because it
/// requires that. So its count of voters can differ from the log's, and the log decides about elections (<see cref="Rules.VoteRule"/>)
/// and commits (<see cref="Rules.CommitRule"/>). DotNext does not know the learners (<see cref="LearnerLink"/>).
/// </summary>
/// <param name="engine">The engine.</param>
/// <param name="owners">Returns the parts of the engine that a link reports to.</param>
[SuppressMessage("Design", "CA1001", Justification = "The semaphore has no wait handle, and a late request may still use it.")]
internal sealed class MemberSet(EngineContext engine, Func<(ICandidate Candidate, ILeader Leader)> owners)
{
    private static readonly TimeSpan DemotionWait = TimeSpan.FromMilliseconds(250);

    private readonly SemaphoreSlim _updating = new(1, 1);
    private readonly ConcurrentDictionary<string, PeerMember> _voters = new();
    private readonly ConcurrentDictionary<string, LearnerLink> _learners = new();
    private volatile PeerMember[] _others = [];
    private volatile LoggedConfiguration? _engaged;

    /// <inheritdoc cref="IConsensusEngine.ConfigurationChanged"/>
    public event Action? Changed;

    /// <summary>The configuration whose voters DotNext uses.</summary>
    public LoggedConfiguration? Engaged => _engaged;

    /// <summary>The other voters and the learners. The leader sends the log to them.</summary>
    public PeerMember[] Others => _others;

    /// <summary>The voters, and this member.</summary>
    public ICollection<PeerMember> Voters => _voters.Values;

    public IEnumerable<PeerMember> OtherVoters => _voters.Values.Where(member => member.IsRemote);

    /// <summary>The time in which a majority of the voters answers this member.</summary>
    public TimeSpan MajorityRoundTrip
    {
        get
        {
            // The first place is this member's, which has no round trip.
            var (others, count) = (_others, 1);
            Span<TimeSpan> all = stackalloc TimeSpan[others.Length + 1];
            foreach (var member in others)
            {
                if (member.IsVoter)
                    all[count++] = member.Contact.Measure(pace => pace.RoundTrip);
            }

            all[..count].Sort();
            return all[count / 2];
        }
    }

    /// <inheritdoc cref="IConsensusEngine.RequestTimeout"/>
    public TimeSpan RequestTimeout =>
        engine.Options.AppendTimeout + (4 * engine.Log.FlushTime) + (4 * (MajorityRoundTrip + engine.Elections.RoundTrip));

    /// <summary>The time that a majority of the clocks agrees on. Null while it is unknown.</summary>
    public DateTimeOffset? MajorityClock => GroupTime.Agree(engine.Setup.Time.GetUtcNow(), ReadClocks());

    /// <summary>
    /// Returns the other voters that this member needs for a majority, the nearest one first. Empty if too few of them
    /// answer in time, or take several messages at once.
    /// </summary>
    public PeerMember[] FindNearestMajority()
    {
        var (others, needed, count) = (_others, engine.Members.Voters.Count / 2, 0);
        Span<(TimeSpan RoundTrip, int Place)> found = stackalloc (TimeSpan, int)[others.Length];
        for (var i = 0; i < others.Length; i++)
        {
            if (others[i] is { IsVoter: true, Contact.IsLate: false, RoundTrip: { } roundTrip })
                found[count++] = (roundTrip, i);
        }

        found[..count].Sort();
        var nearest = count < needed ? [] : new PeerMember[needed];
        for (var i = 0; i < nearest.Length; i++)
            nearest[i] = others[found[i].Place];
        return nearest;
    }

    public PeerMember? FindVoter(string id) => _voters.GetValueOrDefault(id);

    public LearnerLink? FindLearner(string id) => _learners.GetValueOrDefault(id);

    public PeerMember? Find(string id) => FindVoter(id) ?? FindLearner(id)?.Learner;

    /// <inheritdoc cref="IConsensusEngine.HasHeardFrom"/>
    public bool HasHeardFrom(string id) => id == engine.LocalId || Find(id)?.IsHeardWithin(2 * engine.Options.MaxElectionTimeout) == true;

    /// <inheritdoc cref="IConsensusEngine.ReadClocks"/>
    public DateTimeOffset?[] ReadClocks()
    {
        var voters = engine.Members.Voters;
        var clocks = new DateTimeOffset?[voters.Count];
        for (var i = 0; i < clocks.Length; i++)
            clocks[i] = voters[i].Id == engine.LocalId ? engine.Setup.Time.GetUtcNow() : FindVoter(voters[i].Id)?.Contact.Clock;
        return clocks;
    }

    /// <summary>Makes the links match the log's configuration and this member's role. Do not call this under DotNext's lock.</summary>
    public async Task UpdateAsync(CancellationToken cancellationToken)
    {
        await _updating.WaitAsync(cancellationToken).ConfigureAwait(false);
        try
        {
            var logged = engine.Log.Configuration;
            var isNews = _engaged != logged;
            if (isNews)
            {
                await UpdateVotersAsync(logged.Configuration, cancellationToken).ConfigureAwait(false);
                _engaged = logged;
            }

            await UpdateLearnersAsync(logged.Configuration).ConfigureAwait(false);
            _others = [.. OtherVoters, .. _learners.Values.Select(link => link.Learner)];
            if (!isNews)
                return;
        }
        finally
        {
            _updating.Release();
        }

        Changed?.Invoke();
        engine.OnLeadershipChanged();
    }

    /// <summary>
    /// Sends the log to a removed member until it has received its removal, so that it learns of it at once. If the member cannot be
    /// reached, it will ask later (<see cref="Membership.Roster"/>).
    /// </summary>
    public async Task SendRemovalAsync(LeaderTerm leadership, RaftPeer peer, long removalIndex)
    {
        using var enough = CancellationTokenSource.CreateLinkedTokenSource(leadership.Ended, engine.Stopping);
        enough.CancelAfter(RequestTimeout);
        await using var link = LinkTo(peer, leadership, enough.Token);
        while (!enough.IsCancellationRequested && engine.Members.Find(peer.Id) is null)
        {
            // Send one more heartbeat after the member has the entry, so that it also learns that the entry is committed.
            var hadIt = link.Learner.Progress.FlushedIndexIn(leadership.Term) >= removalIndex;
            await Task.Delay(engine.Options.MinElectionTimeout * ClusterTiming.HeartbeatPart, engine.Setup.Time, enough.Token)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (hadIt)
                return;
        }
    }

    /// <summary>
    /// Sends a learner its committed demotion, and waits a moment for the answer. So it normally reports its new role
    /// when the change returns. Never throws, because the change is made.
    /// </summary>
    public async Task SendDemotionAsync(LeaderTerm leadership, string id, long index, CancellationToken cancellationToken)
    {
        if (FindLearner(id)?.Learner is not { } learner)
            return;
        learner.Log.SendEntries();
        var time = engine.Setup.Time;
        var began = time.GetTimestamp();
        while (learner.Progress.FlushedIndexIn(leadership.Term) < index
            && time.GetElapsedTime(began) < DemotionWait && !cancellationToken.IsCancellationRequested)
        {
            await Task.Delay(DemotionWait / 50, time, cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    public async Task CloseAsync()
    {
        foreach (var link in _learners.Values)
            await link.DisposeAsync().ConfigureAwait(false);
        foreach (var member in Voters)
            await member.CloseAsync().ConfigureAwait(false);
    }

    private async Task UpdateVotersAsync(GroupConfiguration configuration, CancellationToken cancellationToken)
    {
        var wanted = configuration.Voters.ToDictionary(voter => voter.Id, voter => new RaftPeer(voter.Id, voter.EndPoint));
        wanted.TryAdd(engine.LocalId, new RaftPeer(engine.LocalId, new MemberEndPoint(engine.LocalId)));
        var removed = OtherVoters.Where(member => !wanted.TryGetValue(member.Peer.Id, out var peer) || peer != member.Peer).ToList();
        foreach (var member in removed)
        {
            engine.Lease.Remove(member.Peer.Id);
            _voters.TryRemove(member.Peer.Id, out _);
        }

        var added = wanted.Values.Where(peer => !_voters.ContainsKey(peer.Id)).Select(CreateVoter).ToList();
        foreach (var member in added)
            _voters[member.Peer.Id] = member;
        await engine.Cluster.ChangeVotersAsync(removed, added, cancellationToken).ConfigureAwait(false);
        foreach (var member in removed)
            await member.CloseAsync().ConfigureAwait(false);
    }

    /// <summary>Keeps a link to each learner while this member is the leader. Each leadership gets new links.</summary>
    private async Task UpdateLearnersAsync(GroupConfiguration configuration)
    {
        var leadership = engine.Leadership;
        var wanted = configuration.Members.Where(member => member.Role == RaftMemberRole.Learner && leadership is not null)
            .ToDictionary(member => member.Id, member => new RaftPeer(member.Id, member.EndPoint));
        foreach (var (id, link) in _learners)
        {
            if (wanted.TryGetValue(id, out var peer) && link.Learner.Peer == peer && link.Leadership == leadership)
                continue;
            _learners.TryRemove(id, out _);
            await link.DisposeAsync().ConfigureAwait(false);
        }

        foreach (var peer in wanted.Values.Where(peer => !_learners.ContainsKey(peer.Id)))
            _learners[peer.Id] = LinkTo(peer, leadership!, CancellationToken.None);
    }

    private PeerMember CreateVoter(RaftPeer peer)
    {
        if (peer.Id == engine.LocalId)
            return Create(peer, new(null, null, TransfersTo(peer, null)), lease: null);
        var transfers = TransfersTo(peer, Open(peer, Purpose.Snapshot));
        return Create(peer, new(Open(peer, Purpose.Election), Open(peer, Purpose.Replication), transfers), engine.Lease.Add(peer.Id));
    }

    private LearnerLink LinkTo(RaftPeer peer, LeaderTerm leadership, CancellationToken cancellationToken)
    {
        var channel = Open(peer, Purpose.Learner);
        var learner = Create(peer, new(channel, channel, TransfersTo(peer, Open(peer, Purpose.LearnerSnapshot))), lease: null);
        return new LearnerLink(learner, leadership, engine.Health.Loops, cancellationToken);
    }

    private PeerMember Create(RaftPeer peer, PeerChannels channels, LeaderLease.Voter? lease)
    {
        var (candidate, leader) = owners();
        return new(peer, candidate, leader, engine.Options, engine.Log, channels, lease, engine.Setup.LeaseClock);
    }

    private RaftChannel Open(RaftPeer peer, Purpose purpose) => engine.Setup.Channels.ForRaft(peer, purpose);

    private SnapshotTransfers TransfersTo(RaftPeer peer, RaftChannel? channel) =>
        new(engine.Options, engine.Setup.Snapshots, peer, channel, engine.Setup.DetailLogger, engine.Setup.Time);
}
