using Microsoft.Extensions.Logging;
using Orleans.Replication.Raft.Engine;
using Orleans.Replication.Raft.Membership;
using Orleans.Replication.Raft.Messages;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Proposals;
using Orleans.Replication.Raft.Time;
using Orleans.Replication.Raft.Wire;

namespace Orleans.Replication.Raft.Versions;

/// <summary>
/// Raises the cluster version of a group (SAFETY 15). While the version is behind this software, each member regularly
/// asks the others which versions they speak. When all speak the newest one, the leader raises the version: at once in
/// a new group, and otherwise after <see cref="RaftOptions.UpgradeHoldTime"/>. After the upgrade, each member marks its
/// folder, so that older software refuses it.
/// </summary>
/// <remarks>
/// The upgrade to <see cref="ClusterVersions.Oldest"/> needs only a majority, and any member proposes it. But if an older release
/// runs the group, this replica goes out of service instead (<see cref="OlderMembers"/>).
/// </remarks>
/// <param name="isNew">True if this member founds the group now, so that there is no release to go back to.</param>
/// <param name="findOlder">See <see cref="OlderMembers.FindAsync"/>.</param>
/// <param name="markFolder">Writes a version to the folders of this member.</param>
internal sealed partial class VersionKeeper(
    RaftGroupOptions options, VersionTable table, IConsensusEngine engine, GroupPeers peers, Proposer proposer,
    Func<bool> isNew, Func<CancellationToken, Task<string?>> findOlder, Action<int> markFolder, ReplicaHealth health,
    ILogger logger, TimeProvider time)
{
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(1);

    private readonly Wakeup _wakeup = new(time);
    private readonly UpgradeHold _hold = new(time);
    private volatile IReadOnlyList<VersionReport> _reports = [];
    private readonly Lock _lock = new();

    /// <summary>Completes when the group has the required version; null while no command waits for that.</summary>
    private TaskCompletionSource? _upgraded;
    private bool _hasSeenOlder;
    private bool _hasLoggedHold;

    public VersionTable Table => table;

    /// <inheritdoc cref="UpgradeHold.Held"/>
    public TimeSpan? Held => _hold.Held;

    /// <summary>The processes that kept the version from rising when they were last asked.</summary>
    public IReadOnlyList<VersionReport> Obstacles => IsBehind ? FindObstacles(_reports) : [];

    /// <summary>True while a new group is about to get the newest version without a hold time.</summary>
    public bool UpgradesAtOnce => IsBehind && !_hasSeenOlder && isNew();

    /// <summary>True while this group is below the oldest version, or below that of the group which decides the version.</summary>
    private bool MustFollow => IsBehind && Required > table.Current;

    private int Required => Math.Max(options.OldestVersion, options.FollowedVersion?.Invoke() ?? 0);

    private bool IsBehind => table.Current < options.NewestVersion;

    private bool Leads => engine.Leadership is not null;

    /// <summary>Runs until the version is the newest one and the folder is marked, or until the token is cancelled.</summary>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        table.Changed += OnChanged;
        engine.LeadershipChanged += _wakeup.Signal;
        try
        {
            for (var isDue = false; !await TryStepAsync(isDue, cancellationToken).ConfigureAwait(false);)
                isDue = !await _wakeup.WaitAsync(Interval, cancellationToken).ConfigureAwait(false);
        }
        finally
        {
            table.Changed -= OnChanged;
            engine.LeadershipChanged -= _wakeup.Signal;
            ReleaseCommands();
        }
    }

    /// <inheritdoc cref="RaftGroup.RaiseClusterVersionAsync(CancellationToken)"/>
    /// <param name="membersOnly">True ignores <see cref="RaftGroupOptions.OtherProcesses"/>.</param>
    public async Task<int> RaiseAsync(bool membersOnly, CancellationToken cancellationToken)
    {
        if (options.FollowedVersion is not null)
            return await ProposeAsync(Required, cancellationToken).ConfigureAwait(false);
        if (IsBehind && FindObstacles(await AskAllAsync(membersOnly, cancellationToken).ConfigureAwait(false)) is [_, ..] obstacles)
        {
            var reasons = obstacles.Select(process =>
                process.Speaks is { } speaks ? $"{process.Name} speaks versions up to {speaks}" : $"{process.Name} does not answer");
            throw new GroupUnavailableException(
                $"The cluster version stays {table.Current}: {string.Join("; ", reasons)}. "
                + "Nothing was changed. Update, start or remove each of them, then retry.");
        }

        return await ProposeAsync(options.NewestVersion, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>
    /// Returns a task that a command must wait for; null if the group has the required version. The command may need that
    /// version, and its caller cannot know that this group is a moment late.
    /// </summary>
    public Task? RequestDueUpgrade()
    {
        if (!MustFollow)
            return null;
        lock (_lock)
        {
            _upgraded ??= new(TaskCreationOptions.RunContinuationsAsynchronously);
            _wakeup.Signal();
            return MustFollow ? _upgraded.Task : null;
        }
    }

    private void OnChanged()
    {
        if (!MustFollow)
            ReleaseCommands();
        _wakeup.Signal();
    }

    private void ReleaseCommands()
    {
        lock (_lock)
        {
            _upgraded?.SetResult();
            _upgraded = null;
        }
    }

    /// <returns>True if there is nothing more to do.</returns>
    private async Task<bool> TryStepAsync(bool isDue, CancellationToken cancellationToken)
    {
        try
        {
            var isMember = engine.IsAdmitted && engine.Role != RaftRole.Removed;
            if (isMember && MustFollow && engine.Leader is not null && (isDue || Leads || _upgraded is not null))
                await FollowAsync(cancellationToken).ConfigureAwait(false);
            if (MustFollow)
                return false;
            ReleaseCommands();
            if (isMember && IsBehind && options.FollowedVersion is null && (isDue || Leads))
                await RaiseIfReadyAsync(cancellationToken).ConfigureAwait(false);
            var version = table.Current;

            // The timers of all groups share a thread, which must not wait for the disk.
            await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
            markFolder(version);
            return version == options.NewestVersion;
        }
        catch (Exception e) when (!cancellationToken.IsCancellationRequested)
        {
            LogRetry(e, options.Name);
            return false;
        }
    }

    private async Task FollowAsync(CancellationToken cancellationToken)
    {
        if (table.Current < options.OldestVersion && !isNew() && await findOlder(cancellationToken).ConfigureAwait(false) is { } refusal)
            health.Fail(refusal);
        else
            await ProposeAsync(Required, cancellationToken).ConfigureAwait(false);
    }

    private async Task RaiseIfReadyAsync(CancellationToken cancellationToken)
    {
        var mayUpgradeAtOnce = !_hasSeenOlder && isNew();
        var reports = _reports = await AskAllAsync(membersOnly: mayUpgradeAtOnce, cancellationToken).ConfigureAwait(false);
        _hasSeenOlder |= reports.Any(report => report.Speaks < options.NewestVersion);
        _hold.Observe(reports, options.NewestVersion);
        if (FindObstacles(reports).Count > 0 || !Leads)
            return;
        var hasHeld = options.UpgradeHoldTime != Timeout.InfiniteTimeSpan && Held >= options.UpgradeHoldTime;
        if (mayUpgradeAtOnce || hasHeld)
        {
            await ProposeAsync(options.NewestVersion, cancellationToken).ConfigureAwait(false);
        }
        else if (!_hasLoggedHold)
        {
            _hasLoggedHold = true;
            LogHolding(options.Name, options.NewestVersion, table.Current, options.UpgradeHoldTime);
        }
    }

    private async Task<int> ProposeAsync(int version, CancellationToken cancellationToken)
    {
        if (version <= table.Current)
            return table.Current;
        var result = await proposer.ProposeAsync(VersionTable.Raise(version), cancellationToken).ConfigureAwait(false);
        if (result.Status != CommandStatus.Ok)
            throw new GroupUnavailableException($"The leader does not speak cluster version {version}. Nothing was changed.");
        var isNotable = options.FollowedVersion is null && (version == options.NewestVersion || !isNew());
        LogUpgraded(isNotable ? LogLevel.Information : LogLevel.Debug, options.Name, version);
        return table.Current;
    }

    /// <summary>Asks all other members, learners included.</summary>
    private async Task<IReadOnlyList<VersionReport>> AskAllAsync(bool membersOnly, CancellationToken cancellationToken)
    {
        var members = await Task.WhenAll(peers.Channels.Select(peer => AskAsync(peer.Value, cancellationToken))).ConfigureAwait(false);
        return [.. members, .. membersOnly ? [] : options.OtherProcesses?.Invoke() ?? []];
    }

    private async Task<VersionReport> AskAsync(GroupChannel peer, CancellationToken cancellationToken)
    {
        try
        {
            var request = new GroupRequest { Status = new Status() };
            var status = await peer.CallAsync(request, options.ProposalTimeout, cancellationToken).ConfigureAwait(false);
            if (status.Answer == Answer.Ok)
                return new(peer.PeerId, ClusterVersions.Of(status.Speaks), TimeSpan.FromTicks(status.HeldTicks));
        }
        catch (PeerUnavailableException)
        {
            // The member may return with any release.
        }

        return new(peer.PeerId, null);
    }

    private List<VersionReport> FindObstacles(IEnumerable<VersionReport> reports) =>
        [.. reports.Where(report => report.Speaks is null || report.Speaks < options.NewestVersion)];

    [LoggerMessage(Level = LogLevel.Information, Message =
        "All members of group '{Group}' speak cluster version {Newest}. The version stays {Current}, and going back works, "
        + "until UpgradeHoldTime ({HoldTime}) has passed, or until 'orleans-replication raise-version'.")]
    private partial void LogHolding(string group, int newest, int current, TimeSpan holdTime);

    [LoggerMessage(Message = "Group '{Group}' has cluster version {Version} now. Releases that do not speak it are refused.")]
    private partial void LogUpgraded(LogLevel level, string group, int version);

    [LoggerMessage(Level = LogLevel.Debug, Message = "The cluster version of group '{Group}' could not be checked or stored. Trying again.")]
    private partial void LogRetry(Exception exception, string group);
}
