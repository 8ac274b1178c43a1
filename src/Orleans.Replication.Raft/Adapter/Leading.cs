using Microsoft.Extensions.Logging;
using Orleans.Replication.Raft.Engine;
using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Rules;

namespace Orleans.Replication.Raft.Adapter;

/// <summary>What only the leader does for its group: it appends entries and configurations, and gives read indexes.</summary>
internal sealed partial class Leading(EngineContext engine, MemberSet members, LeaderRounds rounds)
{
    private readonly GroupLog _log = engine.Log;
    private readonly ReadConfirmations _confirmations = new(engine, members);

    /// <inheritdoc cref="IConsensusEngine.HoldsLease"/>
    public bool HoldsLease => engine.Term is var term && engine.Cluster.IsReadyToLead && engine.Lease.IsHeld(term, engine.Members);

    /// <inheritdoc cref="IConsensusEngine.TryGetLeaseIndex"/>
    public bool TryGetLeaseIndex(out long index)
    {
        var (term, isReady) = (engine.Term, engine.Cluster.IsReadyToLead);
        engine.Offers.OnLeaseRead();
        index = engine.ReadIndexIn(term);
        return isReady && engine.Lease.IsHeld(term, engine.Members);
    }

    /// <inheritdoc cref="IConsensusEngine.TryGetReadIndex"/>
    public bool TryGetReadIndex(string asker, long askerTerm, out long index)
    {
        var (term, isReady) = (engine.Term, engine.Cluster.IsReadyToLead);
        index = engine.ReadIndexIn(term);
        return isReady && ReadRule.IsConfirmedBy(engine.Members, engine.LocalId, term, asker, askerTerm) && engine.Term == term;
    }

    /// <inheritdoc cref="IConsensusEngine.Append"/>
    public EntryId Append(ReadOnlySpan<byte> entry)
    {
        var term = RequireLeadership();
        long index;
        try
        {
            index = _log.Append(term, entry);
        }
        catch (Exception e) when (e is not NotLeaderException)
        {
            engine.Health.Fail("Its log failed.", e);
            throw;
        }

        if (engine.Setup.Heartbeats.HasManyGroups)
            engine.Setup.Heartbeats.OnChanged();
        else
            engine.Quiescence.Use();
        foreach (var member in members.Others)
            member.Log.SendEntries();

        // The only voter does not have to wait for answers.
        if (engine.Members.Voters.Count == 1)
            rounds.Commit();
        return new(index, term);
    }

    /// <inheritdoc cref="IConsensusEngine.TryOffer"/>
    public bool TryOffer(EntryId entry, string member) =>
        _log.HasFlushedAsLeader(entry) && _log.LastCommittedEntryIndex is var committed
        && OfferRule.MayOffer(_log.Configuration, committed, engine.LocalId, member) && engine.Offers.TryAdd(entry, committed);

    /// <summary>Returns the age of the leader's state.</summary>
    public TimeSpan? StalenessIn(long term)
    {
        var confirmed = engine.Lease.SinceConfirmed(term, engine.Members);
        var offered = engine.Offers.Age(term, _log.LastCommittedEntryIndex);
        return offered > confirmed ? offered : confirmed;
    }

    /// <inheritdoc cref="IConsensusEngine.SendCommitIndex"/>
    public void SendCommitIndex()
    {
        if (!engine.IsLeader)
            return;
        foreach (var member in members.Others)
            member.Log.SendCommitIndex();
    }

    /// <inheritdoc cref="IConsensusEngine.GetReadIndexAsync"/>
    public async ValueTask<long> GetReadIndexAsync(CancellationToken cancellationToken)
    {
        var term = RequireLeadership();
        var index = engine.ReadIndexIn(term);
        await _confirmations.ConfirmAsync(term, cancellationToken).ConfigureAwait(false);
        return index;
    }

    /// <inheritdoc cref="IConsensusEngine.ChangeConfigurationAsync"/>
    public async Task<long> ChangeConfigurationAsync(
        GroupConfiguration next, LoggedConfiguration instead, CancellationToken cancellationToken)
    {
        var (term, leadership) = (engine.Term, engine.Leadership);
        if (leadership.IsCancellationRequested || !next.IsVoter(engine.LocalId))
            throw new NotLeaderException();
        if (members.Engaged != instead)
            throw new MembershipChangeException(MembershipChangeRefusal.ChangePending, "An earlier change is not finished yet.");
        var index = _log.AppendConfiguration(term, next, instead);
        LogConfiguration(engine.Setup.DetailLogger, engine.Options.Name, index, next);

        // The configuration is in the log now, so the engine must get it, even if the caller has cancelled.
        await members.UpdateAsync(engine.Stopping).ConfigureAwait(false);
        rounds.SendHeartbeats();
        using var either = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, leadership);
        await _log.WaitForApplyAsync(index, either.Token).ConfigureAwait(false);
        if (_log.GetTerm(index) != term)
            throw new OperationCanceledException("An entry of another leader has replaced the configuration.");
        foreach (var left in instead.Configuration.Members.Where(member => next.Find(member.Id) is null))
        {
            var peer = new RaftPeer(left.Id, left.EndPoint);
            _ = engine.Start($"removal of {left.Id}", _ => members.SendRemovalAsync(peer, new(index, term), leadership));
        }

        return index;
    }

    /// <summary>Opens the links to the learners with each leadership, and closes them after it.</summary>
    public async Task WatchAsync(CancellationToken cancellationToken)
    {
        while (!cancellationToken.IsCancellationRequested)
        {
            var leadership = await engine.Cluster.WaitForLeadershipAsync(cancellationToken).ConfigureAwait(false);
            engine.Elections.OnLeader(TimeSpan.Zero);
            engine.Cluster.DrawElectionTimeout();
            await members.UpdateAsync(cancellationToken).ConfigureAwait(false);
            engine.OnLeadershipChanged();
            var ended = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            await using (leadership.Register(ended.SetResult).ConfigureAwait(false))
                await ended.Task.WaitAsync(cancellationToken).ConfigureAwait(false);
            await members.UpdateAsync(cancellationToken).ConfigureAwait(false);
            engine.OnLeadershipChanged();
        }
    }

    /// <returns>The current term.</returns>
    private long RequireLeadership() => engine.Term is var term && engine.Cluster.IsReadyToLead ? term : throw new NotLeaderException();

    [LoggerMessage(Level = LogLevel.Information, Message = "Group '{Group}' has new members from log entry {Index} on: {Members}.")]
    private static partial void LogConfiguration(ILogger logger, string group, long index, GroupConfiguration members);
}
