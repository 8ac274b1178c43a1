using Microsoft.Extensions.Logging;
using Orleans.Replication.Raft.Adapter;
using Orleans.Replication.Raft.Backups;
using Orleans.Replication.Raft.Diagnostics;
using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Membership;
using Orleans.Replication.Raft.Messages;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Proposals;
using Orleans.Replication.Raft.Replica;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Raft.Wire;

namespace Orleans.Replication.Raft;

/// <summary>
/// A replicated state on this member and its peers. The leader runs each command once, and every replica stores the same
/// results in the same order. A command is acknowledged only when it is on the disks of a majority.
/// </summary>
public sealed partial class RaftGroup
{
    private readonly RaftNodeOptions _node;
    private readonly RaftGroupOptions _options;
    private readonly LogHolder _logs;
    private readonly PeerConnections _connections;
    private readonly SharedHeartbeats _heartbeats;
    private readonly ILoggerFactory _loggers;
    private readonly TimeProvider _time;
    private readonly Dictionary<string, byte[]> _tables;
    private readonly WaitingPeers _waiting;
    private volatile GroupReplica? _replica;

    internal RaftGroup(RaftNodeOptions node, RaftGroupOptions options, LogHolder logs, PeerConnections connections, SharedHeartbeats heartbeats, ILoggerFactory loggers, TimeProvider time, CancellationToken stopping)
    {
        _node = node;
        _options = options with { };
        _logs = logs;
        _connections = connections;
        _heartbeats = heartbeats;
        _loggers = loggers;
        _logger = loggers.CreateLogger("Orleans.Replication.Raft.Group");
        _time = time;
        _waiting = new WaitingPeers(time);
        _stopped = CancellationTokenSource.CreateLinkedTokenSource(stopping);
        _stopping = _stopped.Token;
        _tables = options.Tables.ToDictionary(table => table.Name, table => StateKeys.Table(table.Name));
    }

    /// <summary>The background loops that all groups of the node depend on.</summary>
    internal Loops? NodeLoops { get; init; }

    /// <summary>Raised when this replica learns of a new leader, when it loses the leader, and when the leader is ready to serve. Handlers must not block.</summary>
    public event Action<RaftGroup>? LeaderChanged;

    /// <summary>The group's name.</summary>
    public string Name => _options.Name;

    /// <summary>The id of this member.</summary>
    public string LocalId => _node.Local.Id;

    /// <summary>The priority of this member for leadership (<see cref="RaftOptions.LeaderPriority"/>). A change takes effect with the leader's next check.</summary>
    internal int LeaderPriority
    {
        get => _options.LeaderPriority;
        set
        {
            _options.LeaderPriority = value;
            if (_replica is { } replica)
                replica.Options.LeaderPriority = value;
        }
    }

    /// <summary>The tables of the state, as they were registered.</summary>
    public IReadOnlyList<IReplicatedTable> Tables => _options.Tables;

    internal TimeSpan ProposalTimeout => _options.ProposalTimeout;

    internal GroupReplica? Replica => _replica;

    /// <summary>The replica, if it has started and can answer; otherwise null.</summary>
    internal GroupReplica? Started => _replica is { IsStarted: true } replica ? replica : null;

    /// <inheritdoc cref="RaftGroupOptions.Gate"/>
    private string? Refusal => _options.Gate?.Invoke(this);

    private GroupReplica Serving =>
        InService is var replica && Refusal is { } reason ? throw new GroupUnavailableException($"{reason} Nothing was written.") : replica;

    /// <summary>The replica, also while it refuses calls. An operator may need a backup of it then.</summary>
    private GroupReplica InService
    {
        get
        {
            var replica = Started ?? throw new GroupUnavailableException(_fault is { } gone
                ? $"This member's replica of group '{Name}' is out of service: {gone} Nothing was written."
                : $"Group '{Name}' is not started on this member, or stopped. Nothing was written.");
            if (replica.Health.Fault is { } fault)
                throw new GroupUnavailableException($"This member's replica of group '{Name}' is out of service: {fault} Nothing was written.");
            return replica.Engine.Role == RaftRole.Removed
                ? throw new GroupUnavailableException($"This member was removed from group '{Name}'. Nothing was written. Use another member, or add this one again.")
                : replica;
        }
    }

    /// <summary>Returns the current status of this replica. Does not wait.</summary>
    public RaftGroupStatus GetStatus()
    {
        var replica = _replica;
        var members = replica?.Engine.Configuration.Configuration ?? GroupConfiguration.Of(_options.Voters);
        var (term, leader, role) = replica?.Engine.View ?? new(Term: 0, Leader: null, RaftRole.Stopped);
        return new RaftGroupStatus
        {
            Name = Name,
            Role = role,
            Term = term,
            Leader = leader,
            CommitIndex = replica?.Engine.CommitIndex ?? 0,
            AppliedIndex = replica?.Engine.AppliedIndex ?? 0,
            Members = members.Members,
            Waiting = _waiting.Except(members),
            Fault = replica?.Health.Fault ?? _fault,
            IsRecovering = replica?.Health.Fault is null ? _fault is not null : CanRecover(replica),
            WaitsFor = replica?.WaitsFor ?? Refusal,
            UnknownVoters = replica?.FindUnknownVoters() ?? [],
            Quarantine = replica?.QuarantineReason,
            Divergence = replica?.Divergence,
            Clock = replica?.Clocks.Alarm,
            FailedTasks = Loops.Join(replica?.Health.Loops.Problem, NodeLoops?.Problem),
            Incarnation = replica?.Incarnation,
            ClusterVersion = replica?.Versions.Table.Current ?? 0,
            DiskAlarm = replica?.DiskAlarm ?? _diskFault,
            OfferedIndex = replica?.Snapshots.OfferedIndex ?? 0,
        };
    }

    /// <summary>Waits until this replica knows a leader that is ready to serve.</summary>
    /// <remarks>This replica may not have applied all committed entries yet, even if it leads. Call <see cref="ReadBarrierAsync"/> before reading its state.</remarks>
    public async Task WaitForLeaderAsync(CancellationToken cancellationToken = default)
    {
        var known = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        LeaderChanged += Look;
        try
        {
            Look(this);
            await known.Task.WaitAsync(cancellationToken).ConfigureAwait(false);
        }
        finally
        {
            LeaderChanged -= Look;
        }

        void Look(RaftGroup group)
        {
            if (group.GetStatus() is { Leader: not null, Role: not RaftRole.Candidate })
                known.TrySetResult();
        }
    }

    /// <summary>
    /// Proposes a command. Can be called on any member. Waits until the command is committed, and applied on this replica, so that a later local read returns the result. Retries
    /// after a lost connection, a lost reply or a change of leader; the command is applied only once.
    /// </summary>
    /// <exception cref="GroupUnavailableException">Nothing was written: no leader or quorum within <see cref="RaftOptions.ProposalTimeout"/>, or a full queue.</exception>
    /// <exception cref="GroupDiskFullException">Nothing was written: the disks are nearly full (<see cref="RaftOptions.MinFreeDiskBytes"/>).</exception>
    /// <exception cref="OutcomeUnknownException">The time limit passed, and the command may have been written.</exception>
    /// <exception cref="ArgumentException">The table is unknown, or the command is larger than <see cref="RaftOptions.MaxCommandBytes"/>.</exception>
    /// <exception cref="OperationCanceledException">The caller cancelled. The command may have been written.</exception>
    public ValueTask<CommandResult> ProposeAsync(Command command, CancellationToken cancellationToken = default) =>
        ProposeAsync(command, caller: null, cancellationToken);

    /// <summary>
    /// Proposes a command that runs only in this leadership, and is never passed to a successor. A job on a leader needs this
    /// if its command has no condition of its own: the successor's job may have decided otherwise (SAFETY 27).
    /// </summary>
    /// <exception cref="GroupUnavailableException">The leadership has ended. Nothing was written.</exception>
    internal ValueTask<CommandResult> ProposeAsLeaderAsync(
        LeaderTerm leadership, Command command, CancellationToken cancellationToken) =>
        ProposeAsync(command with { LeadershipEnded = leadership.Ended }, cancellationToken);

    /// <inheritdoc cref="Proposer.OpenSessionAsync"/>
    internal Task<ulong> OpenSessionAsync(CancellationToken cancellationToken) => Serving.Proposer.OpenSessionAsync(cancellationToken);

    /// <inheritdoc cref="Proposer.RefuseIfFull"/>
    internal ValueTask<T>? RefuseIfFull<T>(ReadOnlySpan<byte> key, Func<string, Exception> toError) =>
        Started?.Proposer.RefuseIfFull<T>(key, toError);

    /// <summary>Proposes a command in the session of a caller that is not a member; without a caller, in this member's session.</summary>
    /// <exception cref="CallerSessionEndedException">The group has ended the caller's session.</exception>
    internal ValueTask<CommandResult> ProposeAsync(Command command, CallerNumber? caller, CancellationToken cancellationToken)
    {
        if (command.Table != LoadTable.TableName)
            PrefixOf(command.Table);
        if (command.Key.Length > CommandFormat.MaxKeyBytes)
            throw new ArgumentException($"The key has {command.Key.Length} bytes; {CommandFormat.MaxKeyBytes} are allowed.", nameof(command));
        var replica = Serving;
        if (PendingCommand.BytesOf(command) is var bytes && bytes > replica.Options.MaxCommandBytes)
        {
            throw new ArgumentException(
                $"The command has {bytes} bytes; {replica.Options.MaxCommandBytes} are allowed "
                + $"({nameof(RaftGroupSettings.MaxCommandBytes)}).",
                nameof(command));
        }

        if (command.ExpectedVersion < 0)
            throw new ArgumentException($"The expected version is {command.ExpectedVersion}; versions are not negative.", nameof(command));
        return replica.Engine.IsGroupLow && UseOf(command) is var use && !replica.Loan.Allows(use, command.Payload.Length)
            ? ProposeAfterMergeAsync(command, use, caller, cancellationToken)
            : ProposeAdmittedAsync(replica, command, caller, cancellationToken);
    }

    private static ValueTask<CommandResult> ProposeAdmittedAsync(
        GroupReplica replica, Command command, CallerNumber? caller, CancellationToken cancellationToken) =>
        replica.Proposer.ProposeAsync(command, cancellationToken, caller, after: replica.Versions.RequestDueUpgrade());

    /// <exception cref="GroupDiskFullException">The command does not run on a nearly full disk.</exception>
    private SpaceUse UseOf(Command command)
    {
        if (command.Table == LoadTable.TableName)
        {
            return !command.AddsNoData && !LoadTable.FreesSpace(command) ? throw DiskFull()
                : command.Key.IsEmpty ? SpaceUse.Small
                : SpaceUse.Deletes;
        }

        var table = _options.Tables.First(table => table.Name == command.Table);
        if (table.RunsOnFullDisk(command.Key.Span, command.Payload))
            return (table as ISpaceUser)?.UseOf(command) ?? SpaceUse.Small;
        return command.AddsNoData ? SpaceUse.Replaces : throw DiskFull();
    }

    /// <summary>Earlier writes have used the part of the reserve that they may borrow. A merge gives it back.</summary>
    private async ValueTask<CommandResult> ProposeAfterMergeAsync(
        Command command, SpaceUse use, CallerNumber? caller, CancellationToken cancellationToken)
    {
        const int Checks = 100;
        for (var i = 1; i <= Checks; i++)
        {
            await Task.Delay(_options.ProposalTimeout / Checks, _time, cancellationToken).ConfigureAwait(false);
            var replica = Serving;
            if (!replica.Engine.IsGroupLow || replica.Loan.Allows(use, command.Payload.Length)
                || (i == Checks && replica.Loan.AllowsLate(use)))
            {
                return await ProposeAdmittedAsync(replica, command, caller, cancellationToken).ConfigureAwait(false);
            }
        }

        throw DiskFull();
    }

    private GroupDiskFullException DiskFull() => new(
        $"The disks of group '{Name}' are nearly full. Nothing was written. Delete data or add space, then retry. Reads and deletions still work.");

    /// <summary>
    /// Waits until this replica has applied every write that was acknowledged before the call, on any member. After that, a read of the local state is linearizable (SAFETY 6).
    /// Concurrent callers share one request to the leader.
    /// </summary>
    /// <exception cref="GroupUnavailableException">No leader was confirmed by a majority within <see cref="RaftOptions.ReadTimeout"/>.</exception>
    public ValueTask ReadBarrierAsync(CancellationToken cancellationToken = default) => Serving.Reads.WaitAsync(cancellationToken);

    /// <inheritdoc cref="Reads.RecentReads.WaitAsync"/>
    internal ValueTask WaitUntilRecentAsync(TimeSpan maxAge, CancellationToken cancellationToken) =>
        Serving.RecentReads.WaitAsync(maxAge, cancellationToken);

    /// <summary>
    /// Reads this replica's state linearizably, like a read after <see cref="ReadBarrierAsync"/>, but faster. The guarantee needs clocks that differ by <see
    /// cref="RaftOptions.MaxClockDrift"/> at most. A leader with a lease reads at once. Another replica sends one request to the leader. Without a lease, the call does the same as
    /// <see cref="ReadBarrierAsync"/>. The lease is checked before and after the read. If it has expired in between, for example because the process was paused, the read is
    /// repeated after a barrier.
    /// </summary>
    /// <param name="argument">Passed to <paramref name="read"/>.</param>
    /// <param name="read">Reads with <see cref="GetReader"/> or <see cref="OpenSnapshot"/>. Called once or twice; the last result is returned.</param>
    /// <param name="cancellationToken">Stops waiting.</param>
    /// <exception cref="GroupUnavailableException">No leader was confirmed by a majority within <see cref="RaftOptions.ReadTimeout"/>.</exception>
    public ValueTask<TResult> ReadByLeaseAsync<TArgument, TResult>(
        TArgument argument, Func<TArgument, TResult> read, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(read);
        var replica = Serving;
        if (replica.Engine.Leadership is { } leadership && replica.Engine.TryGetLeaseIndex(leadership, out var index)
            && replica.Engine.AppliedIndex >= index)
        {
            var result = read(argument);
            if (replica.Engine.HoldsLease && !leadership.HasEnded)
                return new ValueTask<TResult>(result);
        }

        return ReadByAnswerAsync(replica, argument, read, cancellationToken);
    }

    /// <summary>Returns a reader for a table on this replica. It always reads the current records.</summary>
    /// <exception cref="ArgumentException">The table is unknown.</exception>
    /// <exception cref="GroupUnavailableException">The group is not started or out of service on this member.</exception>
    public IStateReader GetReader(string table) => new TableReader(Serving.State, PrefixOf(table));

    /// <summary>Returns a consistent view of a table on this replica. Later changes do not affect the view.</summary>
    /// <exception cref="ArgumentException">The table is unknown.</exception>
    /// <exception cref="GroupUnavailableException">The group is not started or out of service on this member.</exception>
    public IStateSnapshot OpenSnapshot(string table) => new TableSnapshot(AcquireState(), PrefixOf(table));

    /// <summary>Returns all tables of this replica at its applied index. The caller must dispose the result.</summary>
    /// <exception cref="GroupUnavailableException">The group is not started or out of service on this member.</exception>
    internal PinnedState Pin() => new(AcquireState());

    /// <summary>Watches a record on this replica for changes. To miss no change, first create the watch, then read the record, then wait. The caller must dispose the watch.</summary>
    /// <exception cref="ArgumentException">The table is unknown.</exception>
    /// <exception cref="GroupUnavailableException">The group is not started or out of service on this member.</exception>
    internal IRecordWatch WatchRecord(string table, ReadOnlySpan<byte> key)
    {
        byte[] full = [.. PrefixOf(table), .. key];
        return Serving.State.Watches.Add(full);
    }

    /// <summary>Like <see cref="WatchRecord"/>, but for all records of a table.</summary>
    /// <exception cref="ArgumentException">The table is unknown.</exception>
    /// <exception cref="GroupUnavailableException">The group is not started or out of service on this member.</exception>
    internal IRecordWatch WatchTable(string table) => Serving.State.Watches.AddTable(PrefixOf(table));

    /// <summary>
    /// Transfers leadership to the voter <paramref name="to"/>. If <paramref name="to"/> is null, the leader chooses a voter. Can be called on any replica. Returns when the old leader has stepped down. The new
    /// leader is usually elected within some tens of milliseconds. If the chosen voter fails at this moment, the group can be without a leader for up to three times <see
    /// cref="RaftOptions.MaxElectionTimeout"/>.
    /// </summary>
    /// <exception cref="ArgumentException"><paramref name="to"/> is not a voter.</exception>
    /// <exception cref="GroupUnavailableException">There is no leader, the leader did not answer, or <paramref name="to"/> cannot be reached or does not have the whole log.</exception>
    public async Task TransferLeadershipAsync(string? to = null, CancellationToken cancellationToken = default)
    {
        var replica = Serving;
        var voters = replica.Engine.Configuration.Configuration.Voters;
        if (to is not null && voters.All(voter => voter.Id != to))
            throw new ArgumentException($"'{to}' is not a voter of group '{Name}'. The voters are {string.Join(", ", voters)}.", nameof(to));
        try
        {
            if (replica.Engine.Leader == LocalId)
            {
                var leadership = replica.Engine.Leadership ?? throw new NotLeaderException();
                await replica.Engine.TransferLeadershipAsync(leadership, to, cancellationToken).ConfigureAwait(false);
                return;
            }

            if (replica.Engine.Leader is not { } leader || !replica.Peers.TryGetValue(leader, out var channel))
                throw new GroupUnavailableException($"Group '{Name}' has no leader.");
            var request = new GroupRequest { Transfer = new Transfer { To = to ?? string.Empty } };
            var response = await channel.CallAsync(request, replica.Engine.RequestTimeout, cancellationToken).ConfigureAwait(false);
            if (response.Answer != Answer.Ok)
            {
                var reason = response.Reason.Length > 0 ? response.Reason.TrimEnd('.') : "it is not the leader any more";
                throw new GroupUnavailableException($"Leader '{leader}' did not transfer leadership: {reason}.");
            }
        }
        catch (Exception e) when (e is NotLeaderException or PeerUnavailableException)
        {
            throw new GroupUnavailableException($"Leadership of group '{Name}' was not transferred: {e.Message}", e);
        }
    }

    /// <summary>Takes a snapshot of this replica's state now. The next write removes the log entries that the snapshot replaces.</summary>
    /// <returns>The log index of the snapshot; 0 if there is no data yet.</returns>
    public Task<long> TakeSnapshotAsync(CancellationToken cancellationToken = default) => Serving.TakeSnapshotAsync(cancellationToken);

    /// <summary>Merges the files of this replica, and drops its log so far. Call <see cref="PurgeLogAsync"/> afterwards.</summary>
    /// <inheritdoc cref="Upkeep.Erasure.RunAsync"/>
    internal Task<(long Before, long After)> CompactAsync(CancellationToken cancellationToken) => InService.CompactAsync(cancellationToken);

    /// <summary>Removes the dropped entries of all groups of the node from the files of their common log.</summary>
    /// <exception cref="IOException">The disk is too full, or the log has failed.</exception>
    internal Task PurgeLogAsync(CancellationToken cancellationToken) => InService.PurgeLogAsync(cancellationToken);

    /// <summary>
    /// Writes a backup of this replica's state: everything it has applied up to one log entry, including sessions and versions. The replica continues to serve. A backup does not
    /// need a quorum, but it may miss the newest writes. To include every acknowledged write, call <see cref="ReadBarrierAsync"/> first. Until the backup is written, the local
    /// disk also keeps files that were replaced in the meantime.
    /// </summary>
    /// <returns>A description of the backup.</returns>
    /// <exception cref="GroupUnavailableException">The group is not started or out of service on this member.</exception>
    public Task<RaftBackupInfo> BackupAsync(Stream destination, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(destination);
        return InService.BackupAsync(destination, cancellationToken);
    }

    /// <summary>Like <see cref="BackupAsync(Stream, CancellationToken)"/>, but writes a new file on this machine. The file gets its name only after all its data is on disk.</summary>
    /// <exception cref="GroupUnavailableException">The group is not started or out of service on this member.</exception>
    /// <exception cref="RaftStorageException">The file exists already.</exception>
    public Task<RaftBackupInfo> BackupAsync(string path, CancellationToken cancellationToken = default)
    {
        ArgumentException.ThrowIfNullOrEmpty(path);
        var replica = InService;
        return BackupFile.WriteAsync(path, file => replica.BackupAsync(file, cancellationToken));
    }

    /// <summary>Fixes this replica's state for a backup, without waiting for the disk. The caller must dispose the result.</summary>
    /// <exception cref="GroupUnavailableException">The group is not started or out of service on this member.</exception>
    internal PinnedBackup PinBackup() => Serving.PinBackup();

    /// <inheritdoc cref="Versions.OlderMembers.RequireNoneAsync"/>
    internal Task RequireNoOlderMemberAsync(CancellationToken cancellationToken) =>
        new Versions.OlderMembers(_node, _options, _logs.FolderVersion, _connections, _time).RequireNoneAsync(cancellationToken);

    internal Task StartAsync(CancellationToken cancellationToken) => OpenAsync(cancellationToken);

    /// <summary>If this member is the leader, it steps down, so that the others do not have to wait for an election timeout. Never throws.</summary>
    internal async Task ResignAsync(CancellationToken cancellationToken)
    {
        if (_replica is not { Engine.Leadership: { } leadership } replica
            || replica.Engine.Configuration.Configuration.Voters.Count == 1)
        {
            return;
        }

        try
        {
            await replica.Engine.TransferLeadershipAsync(leadership, null, cancellationToken).ConfigureAwait(false);
        }
        catch (Exception)
        {
            // Another member leads already, or there is no time left. The others will detect the loss of the leader.
        }
    }

    /// <summary>Closes the replica. It is not opened again.</summary>
    internal async Task StopAsync()
    {
        await _stopped.CancelAsync().ConfigureAwait(false);
        await _recovering.ConfigureAwait(false);
        Task recovering;
        var replica = _replica;
        bool isOwn;
        lock (_recovery)
        {
            isOwn = replica?.TryGiveUp() == true;
            recovering = _recovering;
        }

        if (isOwn)
            await CloseAsync(replica!).ConfigureAwait(false);
        await recovering.ConfigureAwait(false);
        _stopped.Dispose();
    }

    /// <summary>
    /// Returns the maximum age of this replica's state. Writes that were acknowledged earlier are in the state. On a follower, the age is the time since it received the last
    /// message of its leader whose committed entries are all applied here. On the leader, it is the time since it sent the last message that a majority has answered. Two delays
    /// are not included: the time that the message needed, and the time that a leader continues after it has lost its majority (at most <see cref="RaftOptions.AppendTimeout"/>).
    /// Does not wait.
    /// </summary>
    /// <returns>Null if the replica has not caught up with a leader since its start.</returns>
    /// <exception cref="GroupUnavailableException">The group is not started or out of service on this member.</exception>
    public TimeSpan? GetStaleness() => Serving.Engine.Staleness;

    /// <summary>This first writes the changes that wait in memory. If the disk fails, the replica goes out of service.</summary>
    private Database AcquireState()
    {
        var replica = Serving;
        try
        {
            return replica.State.Acquire();
        }
        catch (IOException e) when (replica.Health.Fault is { } fault)
        {
            throw new GroupUnavailableException(
                $"This member's replica of group '{Name}' is out of service: {fault} Nothing was written.", e);
        }
    }

    private static async ValueTask<TResult> ReadByAnswerAsync<TArgument, TResult>(
        GroupReplica replica, TArgument argument, Func<TArgument, TResult> read, CancellationToken cancellationToken)
    {
        var since = replica.Engine.LeaseTime;
        await replica.LeaseReads.WaitAsync(cancellationToken).ConfigureAwait(false);
        var result = read(argument);

        // SAFETY S9. The data was current when the leader answered, after the call began. The result is valid only if the call took less time than a lease lasts.
        if (replica.Engine.IsWithinLease(since))
            return result;
        await replica.Reads.WaitAsync(cancellationToken).ConfigureAwait(false);
        return read(argument);
    }

    [LoggerMessage(Level = LogLevel.Warning, Message = "Consensus '{Table}' may lose data: {Reason}")]
    internal partial void LogPossibleLoss(string table, string reason);

    private void OnLeadershipChanged()
    {
        // A removed member applies nothing more. Its watchers read again, and so get the error. The watches do not end,
        // because the member may be added again.
        if (Started is { Engine.Role: RaftRole.Removed } replica)
            replica.State.Watches.SignalAll();
        LeaderChanged?.Invoke(this);
    }

    private byte[] PrefixOf(string table) => _tables.TryGetValue(table, out var prefix)
        ? prefix
        : throw new ArgumentException($"Group '{Name}' has no table '{table}'. It has {string.Join(", ", _tables.Keys)}.", nameof(table));


    /// <summary>The group's current settings, as this replica knows them. Changes arrive with the log.</summary>
    /// <exception cref="GroupUnavailableException">The group is not started or out of service on this member.</exception>
    public RaftGroupSettings Settings => Serving.Settings.Current;

    /// <summary>
    /// Changes settings for all members while the group serves. Can be called on any member. Waits until the change is committed, and applied on this replica. Each member uses the
    /// new settings as soon as it has applied the change. Members may do so at different times without risk: a leader reads by lease only while the voters have promised not to
    /// vote for others, and a change of the settings does not shorten a promise.
    /// </summary>
    /// <param name="change">
    /// Returns the new settings, based on the current ones. Example: <c>now => now with { SessionTimeout = TimeSpan.FromHours(2) }</c>. Called again if another caller has changed
    /// the settings in the meantime.
    /// </param>
    /// <returns>The new settings.</returns>
    /// <exception cref="ArgumentException">A value is out of range, or conflicts with another value. Nothing was changed.</exception>
    /// <exception cref="GroupUnavailableException">No leader accepted the change within <see cref="RaftOptions.ProposalTimeout"/>. Nothing was changed.</exception>
    /// <exception cref="OutcomeUnknownException">The time limit passed, and the settings may have been changed. It is safe to repeat the call.</exception>
    /// <exception cref="OperationCanceledException">The caller cancelled. The settings may have been changed.</exception>
    public Task<RaftGroupSettings> ChangeSettingsAsync(Func<RaftGroupSettings, RaftGroupSettings> change, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(change);
        return Serving.Settings.ChangeAsync(change, cancellationToken);
    }

    /// <summary>
    /// Raises the cluster version to the newest one of this software, without waiting for
    /// <see cref="RaftOptions.UpgradeHoldTime"/>. This cannot be undone: older members are refused afterwards. Can be called
    /// on any member, and repeated. In a silo, call it for the group <c>default</c>; the other groups follow.
    /// </summary>
    /// <returns>The cluster version.</returns>
    /// <exception cref="GroupUnavailableException">
    /// Nothing was changed: a member is older or does not answer, or there is no leader. The message names the members.
    /// </exception>
    /// <exception cref="OutcomeUnknownException">The time limit passed, and the version may have risen.</exception>
    public Task<int> RaiseClusterVersionAsync(CancellationToken cancellationToken = default) =>
        RaiseClusterVersionAsync(membersOnly: false, cancellationToken);

    /// <inheritdoc cref="Versions.VersionKeeper.RaiseAsync"/>
    internal Task<int> RaiseClusterVersionAsync(bool membersOnly, CancellationToken cancellationToken) =>
        Serving.Versions.RaiseAsync(membersOnly, cancellationToken);

    /// <inheritdoc cref="RaftOptions.NewestVersion"/>
    internal int NewestVersion => _options.NewestVersion;

    /// <summary>The cluster version that this replica knows; the oldest one while the replica is closed.</summary>
    internal int ClusterVersion => _replica?.Versions.Table.Current ?? ClusterVersions.Unstated;

    /// <summary>The group's time: the timestamp of the last command that this replica has applied.</summary>
    /// <exception cref="GroupUnavailableException">The group is not started or out of service on this member.</exception>
    public DateTimeOffset Time => Serving.State.Position.Time;

    /// <summary>
    /// Sets the group's time, forward or back, after wrong clocks have moved it. Can be called on any member. Waits until the change is committed, and applied on this replica.
    /// Only this method can move timestamps back. If the new time is behind the clocks of a majority of the voters, the next command moves it forward to these clocks again.
    /// </summary>
    /// <exception cref="GroupUnavailableException">No leader accepted the change within <see cref="RaftOptions.ProposalTimeout"/>. Nothing was changed.</exception>
    /// <exception cref="OutcomeUnknownException">The time limit passed, and the time may have been set. It is safe to repeat the call.</exception>
    /// <exception cref="OperationCanceledException">The caller cancelled. The time may have been set.</exception>
    public Task SetTimeAsync(DateTimeOffset time, CancellationToken cancellationToken = default) => Serving.Settings.SetTimeAsync(time, cancellationToken);
}
