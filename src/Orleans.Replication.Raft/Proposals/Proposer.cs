using System.Collections.Concurrent;
using System.Diagnostics;
using System.Diagnostics.CodeAnalysis;
using System.Runtime.CompilerServices;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Raft.Diagnostics;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Runtime;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Raft.Time;

namespace Orleans.Replication.Raft.Proposals;

/// <summary>
/// Applies each command of this member exactly once (SAFETY 7). Numbers the commands in a session. The <see cref="ProposalRouter"/> sends them to the leader, and sends them again if an
/// answer or a leader is lost. A command completes when this replica has applied it. Results are found by session and sequence number, never by log index (SAFETY S5).
/// </summary>
internal sealed partial class Proposer : IAppliedCommands, IAsyncDisposable
{
    /// <summary>
    /// The number of leaders that may be lost while they run a command. After that, the command is not sent again. One leader can fail by chance, but a command that ends every
    /// leader would stop the whole group.
    /// </summary>
    private const int MaxLostLeaders = 2;

    /// <summary>The maximum number of commands in one log message.</summary>
    private const int MaxCommandsInLog = 10;

    private static readonly TimeSpan RepeatAfter = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan SweepInterval = TimeSpan.FromMilliseconds(50);

    /// <summary>How long a member counts as busy after a refusal.</summary>
    private static readonly TimeSpan BusyTime = TimeSpan.FromMilliseconds(500);

    private static readonly HeapBudget AllGroups = new(() => HeapBudget.HeapBytes / 6);

    private readonly RaftGroupOptions _options;
    private readonly TimeProvider _time;
    private readonly ProposalRouter _router;
    private readonly ILogger _logger;
    private readonly GroupMetrics? _metrics;
    private readonly ConcurrentDictionary<ulong, PendingCommand> _pending = new();

    /// <summary>The pending commands with a <see cref="CallerNumber"/>, by that number.</summary>
    private readonly ConcurrentDictionary<(ulong Session, ulong Sequence), PendingCommand> _ofCallers = new();
    private readonly CancellationTokenSource _stopping = new();
    private readonly Lock _numbering = new();
    private readonly SessionOpener _opener;
    private readonly QueueSpace _space;
    private readonly QueuePace _pace;
    private readonly QueueShares _shares = new();
    private readonly RefusalPace _refusals;
    private readonly ITimer _sweep;
    private readonly HoldTable? _holds;
    private Task _sending = Task.CompletedTask;

    /// <summary>1 while the timer runs. It runs only while commands wait for a result.</summary>
    private int _isSweeping;
    private long _sweepOrderedAt;

    /// <summary>The timestamp of the last refusal as busy; 0 before the first.</summary>
    private long _refusedAt;
    private ulong _next = 1;
    private ulong _floor = 1;

    public Proposer(
        RaftGroupOptions options, ProposalRouter router, RefusalPace refusals, ILogger logger, TimeProvider time, GroupMetrics? metrics = null)
    {
        _logger = logger;
        _metrics = metrics;
        _options = options;
        _router = router;
        _time = time;
        _refusals = refusals;
        _holds = HoldTable.Of(options);
        _pace = new QueuePace(options.ProposalTimeout, time);
        _space = new QueueSpace(options.MaxQueuedProposals, options.MaxQueuedBytes, options.HasRaisedQueueLimits ? null : AllGroups.Join());
        _opener = new SessionOpener(this);
        _sweep = time.CreateTimer(_ => Sweep(), null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
    }

    /// <summary>The number and the size of the commands that wait for a result.</summary>
    public QueueSpace Waiting => _space;

    /// <summary>True if the queue is full, or if this member has just refused a write as busy.</summary>
    public bool IsBusy => _space.IsFull || _space.Commands >= _pace.MaxCommands
        || (Volatile.Read(ref _refusedAt) is not 0 and var refused && _time.GetElapsedTime(refused) < BusyTime);

    /// <summary>True while a command waits that has lost a leader already (<see cref="MaxLostLeaders"/>).</summary>
    public bool HasInterruptedCommand => _pending.Any(one => one.Value.LostLeaders > 0);

    public void Start(Loops loops) =>
        _sending = loops.Run("sending proposals", token => _router.RunAsync(_space, RefuseLate, token), _stopping.Token);

    /// <inheritdoc cref="RaftGroup.ProposeAsync(Command, CancellationToken)"/>
    /// <param name="after">The command has its place in the queue at once, but is sent only after this task, or at its time limit.</param>
    public ValueTask<CommandResult> ProposeAsync(
        Command command, CancellationToken cancellationToken, CallerNumber? caller = null, Task? after = null)
    {
        if (cancellationToken.IsCancellationRequested)
            return ValueTask.FromCanceled<CommandResult>(cancellationToken);
        var bytes = PendingCommand.BytesOf(command);
        if (_space.Commands < _pace.MaxCommands && _space.TryTake(bytes))
            return RunAsync(command, caller, after, cancellationToken);
        if (_shares.IsModest(command.Key.Span) && (_space.TryTake(bytes) || _space.TryTakeReserve(bytes, isUrgent: false)))
            return RunAsync(command, caller, after, cancellationToken);
        if (IsUrgent(command.Table) && _space.TryTakeReserve(bytes))
            return RunAsync(command, caller, after, cancellationToken);

        using (var activity = Tracing.StartProposal(_options.Name, command))
        {
            if (activity is not null)
                Tracing.Fail(activity, Busy(bytes));
        }

        return RefuseAsync<CommandResult>(static message => new GroupBusyException(message), bytes);
    }

    /// <summary>Refuses a write before its caller has encoded it, if the queue has no room for any command of its record.</summary>
    /// <param name="key">The key of the record.</param>
    /// <param name="toError">Creates the exception from its message.</param>
    /// <returns>A task that fails; null if the caller should propose.</returns>
    [SuppressMessage("Reliability", "CA2012", Justification = "The task is returned, and the caller uses it once.")]
    public ValueTask<T>? RefuseIfFull<T>(ReadOnlySpan<byte> key, Func<string, Exception> toError) =>
        (_space.Commands < _pace.MaxCommands && !_space.IsFull) || _shares.IsModest(key)
            ? null
            : RefuseAsync<T>(toError, commandBytes: 0);

    private ValueTask<T> RefuseAsync<T>(Func<string, Exception> toError, int commandBytes)
    {
        _metrics?.Proposed(ProposalOutcome.Busy, TimeSpan.Zero);
        Volatile.Write(ref _refusedAt, _time.GetTimestamp());
        var (commands, bytes) = (_space.Commands, _space.Bytes);
        var limit = FindReachedLimit(commands, bytes, commandBytes);
        return _refusals.RefuseAsync<T>(() => toError(DescribeBusy(commands, bytes, limit)), commandBytes);
    }

    /// <summary>Runs a command that has its space in the queue.</summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<CommandResult> RunAsync(Command command, CallerNumber? caller, Task? after, CancellationToken cancellationToken)
    {
        using var activity = Tracing.StartProposal(_options.Name, command);
        var began = _time.GetTimestamp();
        var deadline = NewDeadline() - (long)(command.Waited.TotalSeconds * _time.TimestampFrequency);
        CommandResult? answer = null;
        var outcome = ProposalOutcome.Unknown;
        var share = _shares.Enter(command.Key.Span);
        try
        {
            if (after is not null && deadline > began)
            {
                await after.WaitAsync(_time.GetElapsedTime(began, deadline), _time, cancellationToken)
                    .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }

            while (true)
            {
                var pending = Register(command, began, deadline, activity, caller);
                await using (AbandonWhen(pending, cancellationToken).ConfigureAwait(false))
                {
                    if (await pending.Task.ConfigureAwait(false) is { } result)
                    {
                        answer = result;
                        outcome = ProposalOutcome.Of(result.Status);
                        pending.TraceAppended();
                        Tracing.Applied(activity, result);
                        return result;
                    }
                }

                // The group has ended this member's session, and has not applied the command. Try again in a new session.
                if (caller is not null)
                    throw new CallerSessionEndedException(_options.Name);
                if (!_space.TryTake(PendingCommand.BytesOf(command)))
                    throw Busy(PendingCommand.BytesOf(command));
            }
        }
        catch (Exception e)
        {
            Tracing.Fail(activity, e);
            outcome = e switch
            {
                GroupBusyException => ProposalOutcome.Busy,
                GroupUnavailableException => ProposalOutcome.Unavailable,
                OperationCanceledException => ProposalOutcome.Cancelled,
                _ => ProposalOutcome.Unknown,
            };
            throw;
        }
        finally
        {
            _shares.Leave(share);
            _metrics?.Proposed(command, answer, outcome, _time.GetElapsedTime(began) + command.Waited);
        }
    }

    /// <summary>Opens a session for a caller that is not a member (<see cref="CallerNumber"/>).</summary>
    /// <exception cref="GroupUnavailableException">No session was opened in time.</exception>
    public async Task<ulong> OpenSessionAsync(CancellationToken cancellationToken)
    {
        var order = CreateOrder(SessionOpener.NewNonce());
        SendOrder(order);
        try
        {
            await using (AbandonWhen(order, cancellationToken).ConfigureAwait(false))
                return (ulong)(await order.Task.ConfigureAwait(false))!.Value.Version;
        }
        catch (OutcomeUnknownException e)
        {
            // An unused session is harmless.
            throw new GroupUnavailableException($"Group '{_options.Name}' opened no session in time. {_router.Describe()} Nothing was written.", e);
        }
    }

    void IAppliedCommands.OnSessionOpened(ulong nonce, ulong session)
    {
        _opener.OnOpened(nonce, session);
        if (_pending.TryGetValue(nonce, out var order) && order.IsOrder && TryRemove(order))
            order.TrySetResult(new CommandResult(CommandStatus.Ok, (long)session, default));
    }

    void IAppliedCommands.OnApplied(ulong session, ulong sequence, in CommandResult result)
    {
        if (TryFind(session, sequence) is not { } pending || !TryRemove(pending))
            return;
        _pace.OnApplied(pending.Place, _router.AppliedIndex);
        if (result.Status == CommandStatus.Failed)
            pending.TrySetException(CommandFailedException.Of(_options.Name, result.Payload, (int)result.Version));
        else
            pending.TrySetResult(result);
    }

    void IAppliedCommands.OnSessionUnknown(ulong session, ulong sequence)
    {
        if (TryFind(session, sequence) is not { } pending)
            return;
        _opener.Forget(session);
        if (!TryRemove(pending))
            return;
        if (pending.InDoubt == 1)
            pending.TrySetResult(null);
        else
            pending.TrySetException(Unknown(pending, "its session ended while the command was being repeated"));
    }

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync().ConfigureAwait(false);
        await _sending.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await _sweep.DisposeAsync().ConfigureAwait(false);
        foreach (var pending in _pending.Values)
            GiveUpStopping(pending);
        await _opener.DisposeAsync().ConfigureAwait(false);
        _stopping.Dispose();
    }

    /// <summary>Creates a request to open a session. It waits like a command, but does not count against the limits.</summary>
    internal PendingCommand CreateOrder(ulong nonce) => new(default, NewDeadline(), space: null) { Sequence = nonce };

    /// <summary>Sends a request to open a session, in the same way as a command.</summary>
    internal void SendOrder(PendingCommand order)
    {
        // Prepare it before other threads can find it. They would take it for a command that waits for a session.
        if (!order.TryPrepare(session: 0, floor: 0))
            return;
        _pending[order.Sequence] = order;
        StartSweeping();
        _router.Enqueue(order);
        if (_stopping.IsCancellationRequested)
            GiveUpStopping(order);
    }

    /// <summary>Sends the commands that were waiting for a session.</summary>
    internal void SendWaiting()
    {
        foreach (var pending in _pending.Values.Where(pending => pending.IsWithoutSession).OrderBy(pending => pending.Sequence))
            SendFirst(pending);
    }

    /// <summary>Finishes a command or a request. Returns false if it has finished already.</summary>
    internal bool TryRemove(PendingCommand pending)
    {
        if (!pending.TryFinish())
            return false;
        _pending.TryRemove(pending.Sequence, out _);
        if (pending.Caller is { } caller)
            _ofCallers.TryRemove(KeyValuePair.Create(caller.Key, pending));
        pending.LetGo();
        return true;
    }

    private bool IsUrgent(string table) =>
        table == VersionTable.TableName || _options.Tables.Any(one => one is IUrgentTable && one.Name == table);

    private long NewDeadline() => _time.GetTimestamp() + (long)(_options.ProposalTimeout.TotalSeconds * _time.TimestampFrequency);

    private PendingCommand? TryFind(ulong session, ulong sequence) =>
        _pending.TryGetValue(sequence, out var pending) && pending.Session == session && pending.Caller is null
            ? pending
            : _ofCallers.GetValueOrDefault((session, sequence));

    private GroupBusyException Busy(long commandBytes) => Busy(FindReachedLimit(_space.Commands, _space.Bytes, commandBytes));

    private GroupBusyException Busy(QueueLimit limit) => new(DescribeBusy(_space.Commands, _space.Bytes, limit));

    private QueueLimit FindReachedLimit(long commands, long bytes, long commandBytes) =>
        commands >= _options.MaxQueuedProposals ? QueueLimit.Proposals
        : bytes + commandBytes > _options.MaxQueuedBytes ? QueueLimit.Bytes
        : commands >= _pace.MaxCommands ? QueueLimit.Pace
        : !_space.HasHeapFor(commandBytes) ? QueueLimit.Heap
        : QueueLimit.Passed;

    private string DescribeBusy(long commands, long bytes, QueueLimit limit)
    {
        var reason = limit switch
        {
            QueueLimit.Proposals => $"The limit is {_options.MaxQueuedProposals} proposals ({nameof(_options.MaxQueuedProposals)}).",
            QueueLimit.Bytes => $"The limit is {_options.MaxQueuedBytes} bytes ({nameof(_options.MaxQueuedBytes)}).",
            QueueLimit.Pace => "At its present speed, the group cannot finish more of them in time.",
            QueueLimit.Heap => "The queues of this process have used up their share of the heap.",
            QueueLimit.Time => "This one has waited too long to get its result within "
                + $"{_options.ProposalTimeout} ({nameof(_options.ProposalTimeout)}).",
            _ => "The queue was full a moment ago.",
        };
        return $"Group '{_options.Name}' is busy: {commands} proposals with {bytes} bytes are waiting on this member. {reason} "
            + "Nothing was written. Retry with an increasing delay.";
    }

    private void RefuseLate(PendingCommand pending)
    {
        if (!TryRemove(pending))
            return;

        Volatile.Write(ref _refusedAt, _time.GetTimestamp());

        // Another attempt may have begun since the caller has checked.
        pending.TrySetException(
            pending.InDoubt == 0 ? Busy(QueueLimit.Time) : Unknown(pending, "the group is too busy to finish it in time"));
    }

    private PendingCommand Register(Command command, long began, long deadline, Activity? activity, CallerNumber? caller)
    {
        var place = _pace.Enter(_space.Commands, began);
        PendingCommand pending;
        PendingCommand? earlier = null;
        lock (_numbering)
        {
            pending = new PendingCommand(command, deadline, _space) { Sequence = _next++, Activity = activity, Caller = caller, Place = place };
            if (caller is not null)
            {
                _ofCallers.TryGetValue(caller.Key, out earlier);
                _ofCallers[caller.Key] = pending;
            }

            _pending[pending.Sequence] = pending;
        }

        if (earlier is not null)
            GiveUp(earlier, "its caller has sent it again");
        StartSweeping();
        SendFirst(pending);
        if (_stopping.IsCancellationRequested)
            GiveUpStopping(pending);
        return pending;
    }

    /// <summary>Sends a command for the first time. If there is no session yet, the command waits for it.</summary>
    private void SendFirst(PendingCommand pending)
    {
        if ((pending.Caller?.Session ?? _opener.Session) is var session and not 0)
        {
            if (pending.TryPrepare(session, pending.Caller?.Floor ?? FloorFor(pending)))
                _router.Enqueue(pending);
        }
        else if (!_stopping.IsCancellationRequested)
        {
            _opener.Open();
        }
    }

    /// <summary>Returns the lowest number of a command that is not finished or still on its way, or the command's own number.</summary>
    private ulong FloorFor(PendingCommand pending)
    {
        lock (_numbering)
        {
            Invariant.Holds(pending.Sequence < _next, "The floor passes only numbers that commands have had.");
            while (_floor < pending.Sequence && !_pending.ContainsKey(_floor) && _floor != _router.UntimedSequence)
                _floor++;
            return Math.Min(_floor, pending.Sequence);
        }
    }

    /// <summary>Ends a command when its caller cancels. Dispose the result when the command has ended.</summary>
    private CancellationTokenRegistration AbandonWhen(PendingCommand pending, CancellationToken cancelled) => !cancelled.CanBeCanceled ? default : cancelled.UnsafeRegister(
        static (state, token) =>
        {
            var (proposer, abandoned) = ((Proposer, PendingCommand))state!;
            if (proposer.TryRemove(abandoned))
                abandoned.TrySetCanceled(token);
        },
        (this, pending));

    /// <summary>Ends commands whose time limit has passed. Sends commands again if their answer or their leader may be lost.</summary>
    private void Sweep()
    {
        var now = _time.GetTimestamp();
        var (epoch, applied) = (_router.Epoch, _router.AppliedIndex);
        var isRemoved = _router.IsRemoved;

        // A late timer means that this process was paused. The group had no chance to answer, so the pause does not count.
        var paused = _time.GetElapsedTime(_sweepOrderedAt, now) > Deadline.MaxTimerDelay ? now - _sweepOrderedAt : 0;
        GiveUpDangerous();
        foreach (var pending in _pending.Select(one => one.Value).Where(NeedsWork).OrderBy(pending => pending.Sequence))
        {
            // A command may have begun during the pause, or just after it.
            if (paused > 0)
                pending.Deadline = Math.Min(pending.Deadline + paused, NewDeadline());
            if (now >= pending.Deadline)
                GiveUp(pending, $"there was no result within {_options.ProposalTimeout}");
            else if (isRemoved)
                GiveUp(pending, "this member was removed from the group");
            else if (pending.HasLostLeadership)
                GiveUp(pending, "this member is not the leader any more");
            else if (pending.IsWithoutSession)
                SendFirst(pending);
            else if (IsWorthRepeating(pending, now, epoch, applied) && pending.TryRequeue())
                _router.Enqueue(pending);
        }

        _router.Wake();
        Interlocked.Exchange(ref _isSweeping, 0);
        if (!_pending.IsEmpty)
            StartSweeping();

        bool NeedsWork(PendingCommand pending) =>
            paused > 0 || now >= pending.Deadline || isRemoved || pending.HasLostLeadership
            || pending.IsWithoutSession || IsWorthRepeating(pending, now, epoch, applied);
    }

    private void StartSweeping()
    {
        if (Volatile.Read(ref _isSweeping) == 0 && Interlocked.Exchange(ref _isSweeping, 1) == 0)
        {
            _sweepOrderedAt = _time.GetTimestamp();
            _sweep.Change(CoalescedTime.UntilNextTick(SweepInterval), Timeout.InfiniteTimeSpan);
        }
    }

    /// <summary>A command that is only slow is not repeated, because the copies would make the group slower still.</summary>
    private bool IsWorthRepeating(PendingCommand pending, long now, long epoch, long applied) =>
        (pending.IsParked && !IsHeld(pending))
        || (pending.IsSent && (pending.LastEpoch != epoch
            || (applied >= pending.AwaitedIndex && _time.GetElapsedTime(pending.LastSent, now) > RepeatAfter)));

    private bool IsHeld(PendingCommand pending) => _holds?.Defers(pending.Encoded, _options.Tables) == true;

    /// <summary>Ends commands that were on several leaders when these failed. One of these commands may end every process that runs it, including the next leader's.</summary>
    private void GiveUpDangerous()
    {
        var given = _pending.Select(one => one.Value)
            .Where(pending => pending.LostLeaders >= MaxLostLeaders && !pending.IsOrder)
            .Select(pending => (Pending: pending, Description: _options.Describe(pending.Command)))
            .Where(one => TryRemove(one.Pending)).ToList();
        if (given.Count == 0)
            return;
        LogDangerous(_options.Name, MaxLostLeaders, given.Count, string.Join("; ", given.Take(MaxCommandsInLog).Select(one => one.Description)));
        foreach (var (pending, description) in given)
        {
            pending.TrySetException(new OutcomeUnknownException(
                $"A command for group '{_options.Name}' was not sent again, because {MaxLostLeaders} leaders stopped while they ran it. It may or may not have been applied. Before you repeat it, check in the logs of "
                + $"these silos why they stopped. For example, endless recursion overflows the stack and ends the process. The command: {description}."));
        }
    }

    private void GiveUpStopping(PendingCommand pending) => GiveUp(pending, "this member is stopping");

    private void GiveUp(PendingCommand pending, string reason)
    {
        if (!TryRemove(pending))
            return;
        pending.TrySetException(pending.InDoubt == 0
            ? new GroupUnavailableException($"A command for group '{_options.Name}' failed: {reason}. {_router.Describe()} Nothing was written.")
            : Unknown(pending, reason));
    }

    private OutcomeUnknownException Unknown(PendingCommand pending, string reason) =>
        new($"A command for group '{_options.Name}' may or may not have been applied: {reason}. {_router.Describe()}")
        {
            MayRepeat = pending.LostLeaders == (pending.Caller?.LostMembers ?? 0),
        };

    [LoggerMessage(
        Level = LogLevel.Error,
        Message = "{Leaders} leaders of group '{Group}' stopped while they ran commands of this silo. {Count} commands are not sent again, because one of them may be the reason. For example, endless recursion "
            + "overflows the stack and ends the process. Check the logs of the silos that stopped. The commands: {Commands}.")]
    private partial void LogDangerous(string group, int leaders, int count, string commands);
}

/// <summary>
/// Opens this member's session with the group when the first command needs it. Opens a new session when the group has ended the old one. Only one request is sent at a time.
/// Commands wait for the session until their own time limit.
/// </summary>
internal sealed class SessionOpener(Proposer proposer) : IAsyncDisposable
{
    private readonly Lock _gate = new();
    private PendingCommand? _order;
    private Task _opening = Task.CompletedTask;
    private ulong _session;

    /// <summary>The id of the current session; 0 if there is none.</summary>
    public ulong Session => Volatile.Read(ref _session);

    /// <summary>Sends a request to open a session, unless one was sent already. After a failure, the next call tries again.</summary>
    public void Open()
    {
        lock (_gate)
        {
            if (Session == 0 && _opening.IsCompleted)
                _opening = OpenAsync();
        }
    }

    /// <summary>Called when the group has opened a session for a request of this member. Runs on the thread that applies log entries.</summary>
    public void OnOpened(ulong nonce, ulong session)
    {
        if (Volatile.Read(ref _order) is not { } order || order.Sequence != nonce || !proposer.TryRemove(order))
            return;
        Volatile.Write(ref _session, session);
        order.TrySetResult(default);
    }

    /// <summary>Called when the group has ended the session.</summary>
    public void Forget(ulong session) => Interlocked.CompareExchange(ref _session, 0, session);

    /// <summary>Waits until the current request has ended. The proposer must end the request before this call.</summary>
    public async ValueTask DisposeAsync()
    {
        Task opening;
        lock (_gate)
            opening = _opening;
        await opening.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    private async Task OpenAsync()
    {
        await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        var order = proposer.CreateOrder(NewNonce());
        Volatile.Write(ref _order, order);
        proposer.SendOrder(order);
        try
        {
            await order.Task.ConfigureAwait(false);
        }
        catch (RaftException)
        {
            // An unused session is harmless. Commands that still need a session request it again.
            return;
        }

        proposer.SendWaiting();
    }

    /// <summary>Creates a nonce. Its highest bit is set. Sequence numbers stay below 2^62, so a nonce is never equal to a sequence number.</summary>
    public static ulong NewNonce() => BitConverter.ToUInt64(Platform.Current.RandomBytes(sizeof(ulong))) | (1UL << 63);
}
