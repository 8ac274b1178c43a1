using System.Runtime.CompilerServices;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Raft.Engine;
using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Messages;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Rules;
using Orleans.Replication.Raft.Runtime;
using Orleans.Replication.Raft.Snapshots;
using Orleans.Replication.Raft.Time;
using Orleans.Replication.Raft.Wire;
using static Orleans.Replication.Raft.Messages.RaftRequest;

namespace Orleans.Replication.Raft.Adapter;

/// <summary>
/// Implements Raft on DotNext.Net.Cluster (docs/internals/engine.md). This class has no state of the protocol. It puts the parts together,
/// starts and stops them, and passes each call to the part that it belongs to.
/// </summary>
internal sealed partial class DotNextEngine : IConsensusEngine, ILogOwner
{
    private readonly GroupLog _log;
    private readonly MemberSet _members;
    private readonly Candidacy _candidacy;
    private readonly Voting _voting;
    private readonly Following _following;
    private readonly Leading _leading;
    private readonly LeadershipTransfer _transfer;
    private bool _isDisposed;

    public DotNextEngine(EngineSetup setup)
    {
        Context = new EngineContext(setup, this);
        _log = Context.Log;
        _members = new MemberSet(Context, () => (_candidacy!, Rounds!));
        _candidacy = new Candidacy(Context, _members);
        _voting = new Voting(Context, _members, _candidacy);
        _following = new Following(Context, _members, _candidacy);
        Rounds = new LeaderRounds(Context, _members, _candidacy, _following);
        _leading = new Leading(Context, _members, Rounds);
        _transfer = new LeadershipTransfer(Context, _members);
        Context.Cluster.Elected += leadership => Context.Start("leadership", token => _leading.RunAsync(leadership, token));
        setup.Snapshots.Used = _log.ForgetBeforeSnapshot;
        setup.Health.Failed += _candidacy.StandAside;
    }

    public event Action? LeadershipChanged
    {
        add => Context.LeadershipChanged += value;
        remove => Context.LeadershipChanged -= value;
    }

    public event Action? ConfigurationChanged
    {
        add => _members.Changed += value;
        remove => _members.Changed -= value;
    }

    public event Action? Committed;

    public EngineContext Context { get; }

    public LeaderRounds Rounds { get; }

    public RaftRole Role => Context.Role;

    public long Term => _log.Term;

    public string? Leader => Context.Cluster.LeaderId;

    public TermView View => Context.View;

    public LeaderTerm? Leadership => Context.Leadership;

    public long LastIndex => _log.LastEntryIndex;

    public long CommitIndex => _log.LastCommittedEntryIndex;

    public long AppliedIndex => _log.LastAppliedIndex;

    public IReadOnlyList<ReceivedEntry>? ReadLog(long first) => _log.Read(first);

    public LoggedConfiguration Configuration => _log.Configuration;

    public LoggedConfiguration CommittedConfiguration => _log.CommittedConfiguration;

    public bool IsAdmitted => Context.Participation.MayVote;

    public bool HoldsLease => Leadership is { } leadership && Context.Lease.IsHeld(leadership, Context.Members);

    public long LeaseTime => Context.Setup.LeaseClock.GetTimestamp();

    public TimeSpan? Staleness => Leadership is { } leadership ? _leading.StalenessOf(leadership) : _following.Staleness;

    public TimeSpan RequestTimeout => _members.RequestTimeout;

    public TimeSpan FlushTime => _log.FlushTime;

    public Overlap Overlap => _members.FindNearestMajority() is [.., var farthest] ? farthest.Overlap : default;

    public TimeSpan? LinkToLeader => _following.LinkToLeader;

    public bool StaysBack => Context.Elections.StaysBack;

    public bool IsGroupLow => Rounds.IsGroupLow;

    public uint UsedReserve => Rounds.UsedReserve;

    public bool HasLowVoter => Rounds.HasLowVoter;

    public bool WouldBeLow(IReadOnlyList<RaftMember> voters) => Rounds.LacksMajorityWithRoom(voters);

    public TimeSpan? ClockOffset
    {
        get
        {
            if (!Context.IsLeader)
                return _following.ClockOffset;
            var own = Context.Setup.Time.GetUtcNow();
            var offset = own - GroupTime.Agree(own, ReadClocks());

            // After stepping down, this is the newest result until the next leader sends its time.
            _following.SetClockOffset(offset);
            return offset;
        }
    }

    public async Task StartAsync(CancellationToken cancellationToken)
    {
        await _log.InitializeAsync(cancellationToken).ConfigureAwait(false);
        if (Context.StartsAsVoter && Context.Members.Voters is [var only] && only.Id == Context.LocalId)
            await _log.BeginTermAloneAsync(MemberIds.Of(only.Id), cancellationToken).ConfigureAwait(false);
        await _members.UpdateAsync(cancellationToken).ConfigureAwait(false);
        await Context.Cluster.StartAsync(cancellationToken).ConfigureAwait(false);
        if (Context.StartsAsVoter && Context.Members.IsVoter(Context.LocalId))
            Context.Cluster.BeginFollowing();
        else
            await _candidacy.UpdateModeAsync(cancellationToken).ConfigureAwait(false);
    }

    public Task StopAsync(CancellationToken cancellationToken) => Context.StopAsync(cancellationToken);

    public async ValueTask DisposeAsync()
    {
        if (_isDisposed)
            return;
        _isDisposed = true;
        Context.Health.Failed -= _candidacy.StandAside;
        await StopAsync(CancellationToken.None).ConfigureAwait(false);
        await _members.CloseAsync().ConfigureAwait(false);
        await Context.DisposeAsync().ConfigureAwait(false);
    }

    public async Task FollowAsync(long term, CancellationToken cancellationToken)
    {
        // When this member follows a leader, only the engine may change the term.
        if (Context.Participation.MayFollow)
            return;
        if (term > Term)
            await _log.UpdateTermAsync(term, resetLastVote: true, cancellationToken).ConfigureAwait(false);
        Context.Participation.Follow();
    }

    public async Task AdmitAsync(string? leader, CancellationToken cancellationToken)
    {
        if (leader is not null)
        {
            // This member may have given a promise that was lost with its disk. So give a new one.
            Context.Promise.Renew(Term);
            await _log.UpdateVotedForAsync(MemberIds.Of(leader), cancellationToken).ConfigureAwait(false);
        }

        Context.Participation.Admit();
        await _candidacy.UpdateModeAsync(cancellationToken).ConfigureAwait(false);
        Context.OnLeadershipChanged();
    }

    public async Task LearnRemovalAsync(long configurationIndex, CancellationToken cancellationToken)
    {
        if (configurationIndex <= Configuration.Index || !Context.Participation.TryRemove(configurationIndex))
            return;
        LogRemoved(Context.Setup.DetailLogger, Context.Options.Name, configurationIndex);
        await _candidacy.UpdateModeAsync(cancellationToken).ConfigureAwait(false);
        Context.OnLeadershipChanged();
    }

    public async Task UpdateTimingAsync(CancellationToken cancellationToken)
    {
        await _candidacy.UpdateTimerAsync(cancellationToken).ConfigureAwait(false);
        Rounds.UpdateInterval();
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<RaftResponse> HandleAsync(
        string sender, RaftRequest request, SnapshotReceiver snapshots, CancellationToken cancellationToken, bool asLearner = false)
    {
        if (Context.Health.Fault is { } fault)
            return new RaftResponse { Refused = $"out of service: {fault}" };
        if (!Context.Participation.MayFollow && !asLearner)
            return new RaftResponse { Refused = "its disk was empty, and it does not know the leader yet" };
        try
        {
            // The transport may call this method on the thread that receives the messages of all groups. Only log entries may be
            // handled on that thread, because another thread writes them. Other requests continue on the thread pool.
            if (request.KindCase != KindOneofCase.Append || Context.Promise.NeedsDisk)
                await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
            var response = await DispatchAsync(sender, request, snapshots, cancellationToken).ConfigureAwait(false);
            response.ClockTicks = Context.Setup.Time.GetUtcNow().UtcTicks;
            (response.FlushTicks, response.WritingTicks) = (_log.FlushTime.Ticks, _log.WriteTime.Ticks);
            return response;
        }
        catch (Exception e) when (e is LogFormatException or InvariantException || FaultKinds.Of(e) != FaultKind.Failure)
        {
            Context.Health.Fail("Its log or state failed.", e);
            return new RaftResponse { Refused = $"out of service: {Context.Health.Fault}" };
        }
    }

    public TimeSpan? HandleSharedHeartbeat(string leader, Heartbeat heartbeat, HeartbeatSeries series) =>
        _following.HandleSharedHeartbeat(leader, heartbeat, series);

    public void OnCommandsLost() => _following.OnCommandsLost();

    public bool TryOffer(LeaderTerm leadership, long index, string member) => _leading.TryOffer(leadership, index, member);

    public long Learn(GroupResponse answer)
    {
        _log.LearnCommit(new(answer.Index, answer.Term));
        if (answer.OfferedIndex > 0 && IsAdmitted)
            _log.LearnOffer(new(answer.OfferedIndex, answer.OfferedTerm));
        return Math.Max(answer.Index, answer.OfferedIndex);
    }

    public ValueTask WaitForApplyAsync(long index, CancellationToken cancellationToken) => _log.WaitForApplyAsync(index, cancellationToken);

    public LogEntryId Append(LeaderTerm leadership, ReadOnlyMemory<byte> entry) => _leading.Append(leadership, entry.Span);

    public void ProbeDisk() => _log.ProbeDisk();

    public Task FlushOf(long index) => _log.FlushOf(index);

    public void SendCommitIndex() => _leading.SendCommitIndex();

    public ValueTask<long> GetReadIndexAsync(LeaderTerm leadership, CancellationToken cancellationToken) =>
        _leading.GetReadIndexAsync(leadership, cancellationToken);

    public bool TryGetReadIndex(LeaderTerm leadership, string asker, long askerTerm, out long index) =>
        _leading.TryGetReadIndex(leadership, asker, askerTerm, out index);

    public bool TryGetLeaseIndex(LeaderTerm leadership, out long index) => _leading.TryGetLeaseIndex(leadership, out index);

    public bool IsWithinLease(long since) =>
        LeaseRule.Covers(new(Context.Setup.LeaseClock.GetElapsedTime(since), Context.Options.MinElectionTimeout), Context.Options);

    public Task<long> ChangeConfigurationAsync(
        LeaderTerm leadership, GroupConfiguration next, LoggedConfiguration instead, CancellationToken cancellationToken) =>
        _leading.ChangeConfigurationAsync(leadership, next, instead, cancellationToken);

    public Task TransferLeadershipAsync(LeaderTerm leadership, string? to, CancellationToken cancellationToken) =>
        _transfer.RunAsync(leadership, to, cancellationToken);

    public string? FindSuccessor(LeaderTerm leadership) => _transfer.FindSuccessor(leadership);

    public DateTimeOffset?[] ReadClocks() => _members.ReadClocks();

    public bool HasHeardFrom(string id) => _members.HasHeardFrom(id);

    public TimeSpan SilenceOf(string id) =>
        Leadership is not { } leadership || HasHeardFrom(id) ? default : Context.Silence.Of(leadership.Term, id);

    public TimeSpan? ReportedSilenceOf(string id) => Context.Silence.Known is { } known ? new(known.Ticks.GetValueOrDefault(id)) : null;

    public long? MatchIndexOf(string id) => Leadership is { } leadership && id != Context.LocalId
        ? _members.Find(id)?.Progress.FlushedIndexIn(leadership.Term)
        : null;

    public long? LagOf(string id) => Leadership is { } leadership && _members.FindLearner(id) is { } link
        ? LastIndex - link.Learner.Progress.FlushedIndexIn(leadership.Term)
        : null;

    public bool IsCaughtUp(string id) => Leadership is not null && _members.FindLearner(id)?.Learner is { } learner
        && learner.Progress.Delay <= Context.Options.MaxElectionTimeout + learner.Contact.Measure(pace => pace.DiskAllowance);

    void ILogOwner.OnBallot(long term) => Context.Promise.RefuseBefore(term);

    void ILogOwner.OnCandidate() => _candidacy.OnCandidate();

    bool ILogOwner.IsElected(long term, GroupConfiguration configuration) => _candidacy.IsElected(term, configuration);

    void ILogOwner.Commit(LeaderTerm leadership) => Rounds.Commit(leadership);

    long ILogOwner.FlushedIndexOf(string voter, long term) =>
        voter == Context.LocalId ? long.MaxValue : _members.FindVoter(voter)?.Progress.FlushedIndexIn(term) ?? 0;

    void ILogOwner.OnCommitted() => Committed?.Invoke();

    private ValueTask<RaftResponse> DispatchAsync(
        string sender, RaftRequest request, SnapshotReceiver snapshots, CancellationToken cancellationToken) => request.KindCase switch
        {
            KindOneofCase.Append => _following.HandleAppendAsync(sender, request.Append, cancellationToken),
            KindOneofCase.SnapshotBegin or KindOneofCase.SnapshotChunk or KindOneofCase.SnapshotEnd =>
                _following.HandleSnapshotAsync(sender, request, snapshots, cancellationToken),
            KindOneofCase.Vote => _voting.HandleVoteAsync(sender, request.Vote, cancellationToken),
            KindOneofCase.PreVote => _voting.HandlePreVoteAsync(sender, request.PreVote, cancellationToken),
            KindOneofCase.Hold => _voting.HandleHoldAsync(sender, request.Hold),
            _ => throw new ProtocolViolationException("The peer sent a kind of request that this version does not support."),
        };

    [LoggerMessage(Level = LogLevel.Warning, Message = "This member was removed from group '{Group}' (log entry {Index}). It keeps its "
        + "data, but does not take part any more. Add it again, or stop it.")]
    private static partial void LogRemoved(ILogger logger, string group, long index);
}
