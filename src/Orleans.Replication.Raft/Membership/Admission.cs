using Microsoft.Extensions.Logging;
using Orleans.Replication.Raft.Diagnostics;
using Orleans.Replication.Raft.Engine;
using Orleans.Replication.Raft.Messages;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Rules;
using Orleans.Replication.Raft.Storage;
using Orleans.Replication.Raft.Wire;

namespace Orleans.Replication.Raft.Membership;

/// <summary>
/// Decides when a member may take part, if its folder is empty or was damaged (SAFETY 12). There are two ways:
/// <list type="bullet">
/// <item>The group is new: all first voters agree to found it (<see cref="FoundingRules"/>).</item>
/// <item>The group exists, and this member may have lost earlier votes and promises. It waits until a majority, not counting itself, agrees on a leader and a term. Its lost votes
/// and promises cannot be for a later term. So it may now follow leaders of this term and later ones. It votes when it has all entries that were committed at the time of its
/// request.</item>
/// </list>
/// </summary>
internal sealed partial class Admission(
    RaftNodeOptions node, RaftGroupOptions options, GroupFolder folder, IConsensusEngine engine, Func<CancellationToken, ValueTask> readBarrier,
    GroupPeers peers, Func<GroupResponse, LoggedConfiguration?> configurationOf, MembershipRequests membership, ILogger logger,
    TimeProvider time)
{
    private static readonly TimeSpan ShortestInterval = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan LongestIntervalToJoin = TimeSpan.FromMilliseconds(500);

    /// <summary>Longer, because the other founders report their progress (<see cref="OnNews"/>), and a node may found hundreds of groups at once.</summary>
    private static readonly TimeSpan LongestIntervalToFound = TimeSpan.FromSeconds(2);

    /// <summary>The number of intervals after which a reason to wait is logged. While all members start, each of them waits for a short time, which should not be logged.</summary>
    private const int IntervalsBeforeLogging = 5;

    private volatile string? _waitsFor;
    private volatile TaskCompletionSource _news = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private int _sinceChange;
    private long? _waitsSince;
    private LogLevel _loggedLevel;
    private bool _hasNews = true;
    private bool _isFounding;

    /// <summary>A sentence that describes what this member waits for; null directly after the start.</summary>
    public string? WaitsFor => _waitsFor;

    /// <summary>Runs until this member may vote, or until the token is cancelled.</summary>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        while (!folder.IsAdmitted)
        {
            var answers = await Task.WhenAll(peers.Channels.Select(peer => AskAsync(peer.Key, peer.Value, cancellationToken))).ConfigureAwait(false);
            foreach (var (_, response) in answers)
            {
                if (configurationOf(response) is { } told)
                    peers.Learn(told, response.Admitted);
            }

            if (options.FindMembers is { } find && !answers.Any(answer => answer.Response.Admitted))
                peers.SetFound(find());
            var isDone = folder.MayFound
                ? await FoundAsync(answers, cancellationToken).ConfigureAwait(false)
                : await JoinAsync(answers, cancellationToken).ConfigureAwait(false);
            _hasNews = isDone;
            if (!isDone)
                await WaitForNewsAsync(folder.MayFound && _isFounding ? LongestIntervalToFound : LongestIntervalToJoin, cancellationToken).ConfigureAwait(false);
        }

        _waitsFor = null;
        peers.SetFound([]);
    }

    /// <summary>Called when a peer has taken another step to found the group. This member then continues at once.</summary>
    public void OnNews() => _news.TrySetResult();

    /// <summary>Waits longer each time.</summary>
    private async Task WaitForNewsAsync(TimeSpan longest, CancellationToken cancellationToken)
    {
        var interval = ShortestInterval * (1 << Math.Min(_sinceChange, 10));
        await _news.Task.WaitAsync(interval < longest ? interval : longest, time, cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        cancellationToken.ThrowIfCancellationRequested();
        if (_news.Task.IsCompleted)
            _news = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }

    /// <returns>True if there was progress, so that the next step can follow at once.</returns>
    private async Task<bool> FoundAsync(IReadOnlyList<(string Peer, GroupResponse Response)> answers, CancellationToken cancellationToken)
    {
        var members = folder.Members;

        // A later member that follows a leader also proves that the group exists.
        var reports = answers.Where(answer => members.Voters.Contains(answer.Peer) || answer.Response is { Admitted: true, Leader.Length: > 0 })
            .Select(answer => FoundingReports.Read(answer.Peer, answer.Response)).ToList();
        var step = FoundingRules.Next(
            options.Name, new FoundingMember(members.Member, members.Folder), members.Voters, FoundingReports.RestoredAs(members),
            members.Genesis, reports);
        _isFounding = step.Action != FoundingAction.Join;
        switch (step.Action)
        {
            case FoundingAction.Confirm when step.Genesis!.Restored.Length == 0 && options.ObjectToFounding?.Invoke() is { } objection:
                Report(objection);
                return false;
            case FoundingAction.Confirm:
                folder.Confirm(step.Genesis!);
                return true;
            case FoundingAction.Found:
                folder.Found(step.Genesis!);
                await engine.AdmitAsync(leader: null, cancellationToken).ConfigureAwait(false);
                LogFounded(options.Name, step.Genesis!.Incarnation, members.Voters);
                return true;
            case FoundingAction.Join:
                return await JoinAsync(answers, cancellationToken).ConfigureAwait(false);
            default:
                Wait(step.Reason);
                return false;
        }
    }

    private async Task<bool> JoinAsync(IReadOnlyList<(string Peer, GroupResponse Response)> answers, CancellationToken cancellationToken)
    {
        var known = (peers.Told ?? engine.Configuration).Configuration;
        var reports = answers
            .Where(answer => answer.Response is { Answer: Answer.Ok, Votes: true, Leader.Length: > 0 } response && response.Incarnation != Incarnation.Unknown)
            .Select(answer => new LeaderReport(answer.Peer, answer.Response.Leader, answer.Response.Term, answer.Response.Incarnation));
        if (VoteRule.FindAgreedLeader(reports, known) is { } agreed)
        {
            _waitsFor = $"This member is catching up with the leader of group '{options.Name}', and will take part after that.";
            await CatchUpAsync(agreed.Term, agreed.Incarnation, answers, cancellationToken).ConfigureAwait(false);
            return true;
        }

        Wait(FoundingRules.DescribeJoining(options.Name, node.Local.Id, [.. known.Voters.Select(voter => voter.Id)], [.. answers.Select(answer => FoundingReports.Read(answer.Peer, answer.Response))]));
        return false;
    }

    private async Task CatchUpAsync(
        long term, string incarnation, IReadOnlyList<(string Peer, GroupResponse Response)> answers, CancellationToken cancellationToken)
    {
        folder.Adopt(incarnation);
        await engine.FollowAsync(term, cancellationToken).ConfigureAwait(false);
        try
        {
            await readBarrier(cancellationToken).ConfigureAwait(false);
            await RequestMembersAsync(answers.Select(answer => configurationOf(answer.Response)), cancellationToken).ConfigureAwait(false);
        }
        catch (Exception e) when (e is GroupUnavailableException or MembershipChangeException or OutcomeUnknownException)
        {
            return;
        }

        if (engine.Leader is not { } leader)
            return;
        await engine.AdmitAsync(leader, cancellationToken).ConfigureAwait(false);
        folder.Admit(Epoch.After(answers.Max(answer => answer.Response.KnownEpoch?.Number ?? 0), engine.AppliedIndex));
        LogAdmitted(options.Name, leader);
    }

    /// <summary>
    /// Until the members change, they are only in the options, not in the log. A founder that returns with an empty disk
    /// may have options that list only its peers. It would never be a candidate. So the leader writes the members down.
    /// </summary>
    private Task RequestMembersAsync(IEnumerable<LoggedConfiguration?> told, CancellationToken cancellationToken)
    {
        var id = node.Local.Id;
        if (engine.Configuration is not { Index: 0 } own || own.Configuration.Find(id) is not null
            || told.Select(one => one?.Configuration.Find(id)).FirstOrDefault(member => member is not null) is not { } self)
        {
            return Task.CompletedTask;
        }

        var change = new ChangeMember { Change = MemberChange.Move, Id = id, Address = node.FormatEndPoint(self.EndPoint), Write = true };
        return membership.ChangeAsync(change, cancellationToken);
    }

    /// <returns>The peer's status. If the peer has none, an answer with the reason.</returns>
    private async Task<(string Peer, GroupResponse Response)> AskAsync(string id, GroupChannel peer, CancellationToken cancellationToken)
    {
        try
        {
            return (id, await peers.AskAsync(peer, new Status { News = _hasNews }, options, cancellationToken).ConfigureAwait(false));
        }
        catch (PeerUnavailableException)
        {
            return (id, new GroupResponse { Answer = Answer.Unknown });
        }
    }

    private void Wait(string reason)
    {
        if (reason.Length == 0)
            return;
        var address = node.FormatEndPoint(node.Local.EndPoint);
        Report($"{reason} If the group runs without this member, add it there: {node.HowToAdd} {address}");
    }

    private void Report(string sentence)
    {
        _sinceChange = sentence == _waitsFor ? _sinceChange + 1 : 0;
        _waitsFor = sentence;
        var level = WaitLevel.After(time.GetElapsedTime(_waitsSince ??= time.GetTimestamp()));
        if (_sinceChange == IntervalsBeforeLogging || (_sinceChange > IntervalsBeforeLogging && level != _loggedLevel))
        {
            _loggedLevel = level;
            LogWaiting(level, sentence);
        }
    }

    [LoggerMessage(Message = "{Reason}")]
    private partial void LogWaiting(LogLevel level, string reason);

    [LoggerMessage(Level = LogLevel.Information, Message = "Group '{Group}' was founded (incarnation {Incarnation}). Its first voters are {Voters}.")]
    private partial void LogFounded(string group, string incarnation, IReadOnlyList<string> voters);

    [LoggerMessage(Level = LogLevel.Information, Message = "This member has caught up with leader {Leader}, and takes part in group '{Group}'.")]
    private partial void LogAdmitted(string group, string leader);
}

/// <summary>Converts between the data on disk, the messages to peers, and the input of <see cref="FoundingRules"/>.</summary>
internal static class FoundingReports
{
    /// <summary>Returns the report of this member.</summary>
    public static FoundingStatus Of(MembersFile members, bool mayFound)
    {
        var report = new FoundingStatus
        {
            Standing = members.Admitted ? Standing.Member : mayFound ? Standing.Ready : Standing.Former,
            Folder = members.Folder,
            Restored = RestoredAs(members),
        };
        report.Voters.AddRange(members.Voters);
        if (members.Genesis is { } genesis)
        {
            report.Agreement = new Agreement { Restored = genesis.Restored };
            report.Agreement.Founders.AddRange(genesis.Founders.Select(founder => new FoundingVoter { Member = founder.Member, Folder = founder.Folder }));
        }

        return report;
    }

    /// <summary>Returns the incarnation of the backup that was restored on this member; empty if there was none.</summary>
    public static string RestoredAs(MembersFile members) => members is { Base: > 0, Incarnation: { } incarnation } ? incarnation : string.Empty;

    /// <summary>Reads a peer's answer to a status request.</summary>
    public static FounderReport Read(string peer, GroupResponse response) => response switch
    {
        { Answer: Answer.NotMember } => new FounderReport(peer, FounderState.Refusing),
        { Answer: not Answer.Ok } => new FounderReport(peer, FounderState.Silent) { Reason = response.Reason },
        { Founding: { } founding } => new FounderReport(peer, StateOf(founding.Standing))
        {
            Folder = founding.Folder,
            Voters = founding.Voters,
            Restored = founding.Restored,
            Genesis = founding.Agreement is { } agreement
                ? new Genesis([.. agreement.Founders.Select(founder => new FoundingMember(founder.Member, founder.Folder))], agreement.Restored)
                : null,
        },
        _ => new FounderReport(peer, FounderState.Silent) { Reason = "its answer cannot be read" },
    };

    private static FounderState StateOf(Standing standing) => standing switch
    {
        Standing.Ready => FounderState.Ready,
        Standing.Member => FounderState.Member,
        _ => FounderState.Former,
    };
}
