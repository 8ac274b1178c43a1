using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Raft.Engine;
using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Rules;
using Orleans.Replication.Raft.Snapshots;
using Orleans.Replication.Raft.Storage;
using Orleans.Replication.Raft.Wire;

namespace Orleans.Replication.Raft.Adapter;

/// <summary>What a <see cref="DotNextEngine"/> needs from its replica.</summary>
internal sealed record EngineSetup(RaftGroupOptions Options, string LocalId, GroupLogOptions Log, ReplicaHealth Health)
{
    /// <summary>False if the disk was empty at the start, and the group has not admitted this member yet (SAFETY 12).</summary>
    public required bool IsAdmitted { get; init; }

    public required ReplicaStateMachine StateMachine { get; init; }

    public required SnapshotStore Snapshots { get; init; }

    public required GroupChannels Channels { get; init; }

    public required SharedHeartbeats Heartbeats { get; init; }

    public required VotePromise Promise { get; init; }

    public required DiskSpace Disk { get; init; }

    /// <summary>For events that an operator should see.</summary>
    public required ILogger Logger { get; init; }

    /// <summary>For the steps of the protocol (<see cref="EngineLogger"/>).</summary>
    public required ILogger DetailLogger { get; init; }

    public required TimeProvider Time { get; init; }

    public required TimeProvider LeaseClock { get; init; }
}

/// <summary>What the parts of one <see cref="DotNextEngine"/> share: the log, DotNext, the owners of state, and the lifetime.</summary>
internal sealed class EngineContext : IAsyncDisposable
{
    private readonly CancellationTokenSource _stopping = new();
    private readonly ConcurrentDictionary<Task, bool> _tasks = new();

    public EngineContext(EngineSetup setup, ILogOwner owner)
    {
        (Setup, Stopping) = (setup, _stopping.Token);
        Log = GroupLog.Create(setup.Log, owner);
        Participation = new Participation(setup.IsAdmitted);
        Elections = new Elections(Options, setup.LeaseClock);
        Silence = new MemberSilence(Options, setup.LeaseClock);
        Lease = new LeaderLease(Options, LocalId, setup.LeaseClock);
        Offers = new OfferedEntries(setup.LeaseClock);
        Quiescence = new Quiescence(Options, setup.LeaseClock, setup.Heartbeats.OnChanged);
        StartsAsVoter = setup.IsAdmitted && Members.IsVoter(LocalId);
        Cluster = new DotNextCluster(new ClusterTiming(Options, standby: !StartsAsVoter), Log, Elections, Health, setup.DetailLogger);
        Cluster.LeaderReplaced += OnLeadershipChanged;
    }

    /// <inheritdoc cref="IConsensusEngine.LeadershipChanged"/>
    public event Action? LeadershipChanged;

    public EngineSetup Setup { get; }

    public GroupLog Log { get; }

    public DotNextCluster Cluster { get; }

    public Participation Participation { get; }

    public Elections Elections { get; }

    public MemberSilence Silence { get; }

    public LeaderLease Lease { get; }

    public OfferedEntries Offers { get; }

    public Quiescence Quiescence { get; }

    /// <summary>True if DotNext was created with an election timer.</summary>
    public bool StartsAsVoter { get; }

    public CancellationToken Stopping { get; }

    public RaftGroupOptions Options => Setup.Options;

    public string LocalId => Setup.LocalId;

    public ReplicaHealth Health => Setup.Health;

    public VotePromise Promise => Setup.Promise;

    /// <summary>
    /// The current term. Leader code must not read it, and uses that of its <see cref="Raft.Log.LeaderTerm"/> (SAFETY
    /// 27).
    /// </summary>
    public long Term => Log.Term;

    /// <summary>The last configuration in the log.</summary>
    public GroupConfiguration Members => Log.Configuration.Configuration;

    /// <summary>True if this member was removed by a committed configuration that is not in its log.</summary>
    public bool IsRemoved => Participation.IsRemovedAfter(Log.Configuration.Index);

    /// <summary>True if this member is elected. It may not be ready to lead yet.</summary>
    public bool IsLeader => Cluster.LeaderId == LocalId;

    /// <inheritdoc cref="IConsensusEngine.Leadership"/>
    public LeaderTerm? Leadership => Cluster.Leadership;

    /// <inheritdoc cref="IConsensusEngine.View"/>
    public TermView View
    {
        get
        {
            var term = Term;
            var leader = Cluster.LeaderIn(term);
            return new(term, leader, RoleIn(term, leader));
        }
    }

    public RaftRole Role => View.Role;

    /// <summary>True if this member may vote for a candidate (<see cref="VoteRule.MayVote"/>).</summary>
    public bool MayVoteFor(string candidate) =>
        VoteRule.MayVote(new VoterState(Participation.MayVote, Promise.Binds, Promise.ReservedFor), candidate);

    /// <inheritdoc cref="OfferedEntries.ReadIndex"/>
    public long ReadIndexIn(long term) => Offers.ReadIndex(term, Log.LastCommittedEntryIndex);

    public void OnLeadershipChanged()
    {
        EndRepetitions();
        LeadershipChanged?.Invoke();
    }

    /// <summary>
    /// Called after a change that shared heartbeats must not ignore, on the leader and on followers. Their next message contains
    /// the list of groups again.
    /// </summary>
    public void EndRepetitions()
    {
        Promise.EndSeries();
        Setup.Heartbeats.OnChanged();
    }

    /// <summary>
    /// Runs a task under supervision, and never on the caller's thread, which may hold the lock of DotNext or of the log. A task that
    /// fails is started again, unless the replica is out of service. <see cref="StopAsync"/> waits for it.
    /// </summary>
    public Task Start(string name, Func<CancellationToken, Task> run)
    {
        var task = Health.Loops.Run(name, RunAsync, Stopping);
        _tasks[task] = true;
        foreach (var done in _tasks.Keys.Where(other => other.IsCompleted))
            _tasks.TryRemove(done, out _);
        return task;

        async Task RunAsync(CancellationToken cancellationToken)
        {
            await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
            try
            {
                await run(cancellationToken).ConfigureAwait(false);
            }
            catch (Exception e) when (Health.Fault is not null || FaultKinds.Of(e) != FaultKind.Failure)
            {
                Health.Fail("Its log failed.", e);
            }
        }
    }

    public async Task StopAsync(CancellationToken cancellationToken)
    {
        if (Stopping.IsCancellationRequested)
            return;
        await _stopping.CancelAsync().ConfigureAwait(false);

        // A replica that is opened again waits for only one promise before it votes. So this one must give no more (SAFETY S9).
        Promise.RefuseBefore(long.MaxValue);
        EndRepetitions();
        await Cluster.StopAsync(cancellationToken).ConfigureAwait(false);
        await Task.WhenAll(_tasks.Keys).ConfigureAwait(false);
    }

    public async ValueTask DisposeAsync()
    {
        await Cluster.DisposeAsync().ConfigureAwait(false);
        await Log.DisposeAsync().ConfigureAwait(false);
        _stopping.Dispose();
    }

    private RaftRole RoleIn(long term, string? leader)
    {
        if (Health.Fault is not null || Stopping.IsCancellationRequested)
            return RaftRole.Stopped;
        if (Participation.MayVote && (IsRemoved || (Log.Configuration.Index > 0 && Members.Find(LocalId) is null)))
            return RaftRole.Removed;
        if (!Participation.MayVote || !Members.IsVoter(LocalId))
            return RaftRole.Learner;
        if (leader != LocalId)
            return RaftRole.Follower;
        return Leadership?.Term == term ? RaftRole.Leader : RaftRole.Candidate;
    }
}
