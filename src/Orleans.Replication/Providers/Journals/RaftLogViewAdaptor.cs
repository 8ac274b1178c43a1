using System.Diagnostics.CodeAnalysis;
using System.Runtime.ExceptionServices;
using Orleans.EventSourcing;
using Orleans.EventSourcing.Common;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Serialization.Shapes;
using Orleans.Replication.Serialization.Values;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Journals;

/// <summary>
/// The view that one activation has of its journal. The base class queues the raised events, and runs one read or write at a time. This class implements the reads and writes. All code runs on the
/// activation's scheduler.
/// </summary>
/// <remarks>
/// If a read fails, for example because this silo's code cannot deserialize an event, the view is incomplete. Until a read succeeds, the grain receives the exception instead of the
/// view, and cannot raise events. <c>Synchronize</c> does not throw, because JournaledGrain calls it on activation: if the activation failed, the grain could not call
/// <see cref="ClearLogAsync"/>, which does not need a view.
/// </remarks>
/// <typeparam name="TView">The grain's view of the journal.</typeparam>
/// <typeparam name="TEvent">The common base type of the events.</typeparam>
internal sealed class RaftLogViewAdaptor<TView, TEvent>(
    ILogViewAdaptorHost<TView, TEvent> host,
    TView initialState,
    ILogConsistencyProtocolServices services,
    Journal journal,
    ProviderValues values,
    int maxCommandBytes) : PrimaryBasedLogViewAdaptor<TView, TEvent, JournalSubmission<TEvent>>(host, initialState, services), ILogViewAdaptor<TView, TEvent>
    where TView : class, new()
    where TEvent : class
{
    /// <summary>A replay gives up its thread after this number of events.</summary>
    private const int EventsInTurn = 1000;

    private readonly IGrainContext? _activation = (host as IGrainBase)?.GrainContext;
    private readonly int _maxEventBytes = maxCommandBytes - journal.Key.Length - JournalCommand.HeaderBytes - JournalCommand.EventHeaderBytes;
    private TView _view = initialState;
    private JournalPosition _position;

    private (GrainId, string) Noted => (Services.GrainId, KnownShapeNames.OfJournal);

    // _seen: the index of the last change that this view contains. _noticed: the index of the last change that this activation was notified of.
    private long _seen;
    private long _noticed;
    private bool _busy;
    private int _waitingClears;

    // The number of reads and appends that have begun. Each makes the view current, or sets _failure.
    private long _accesses;

    // The event of a range that the base class submits next.
    private JournalSubmission<TEvent>? _next;

    // The error of the last read or write, after which the view may be incomplete. Null after a successful read.
    private ExceptionDispatchInfo? _failure;

    /// <summary>Null for a view without <see cref="StoredViewAttribute"/>.</summary>
    public ViewSnapshots<TView>? Snapshots { get; init; }

    /// <summary>Null outside a silo.</summary>
    public IBuildGate? Gate { get; init; }

    /// <summary>Throws if an empty journal has its data elsewhere. Null after the first read.</summary>
    public Func<Task>? RequireNew { get; set; }

    /// <inheritdoc/>
    TView ILogViewRead<TView, TEvent>.ConfirmedView => Complete().ConfirmedView;

    /// <inheritdoc/>
    TView ILogViewRead<TView, TEvent>.TentativeView => Complete().TentativeView;

    /// <inheritdoc/>
    int ILogViewRead<TView, TEvent>.ConfirmedVersion => Complete().ConfirmedVersion;

    /// <summary>Subscribes to changes of the journal until the activation ends.</summary>
    public override Task PreOnActivate()
    {
        if (_activation is { } activation)
        {
            var subscription = journal.Watch(index => activation.Scheduler.QueueAction(() => Notice(index)));
            _ = activation.Deactivated.ContinueWith(_ => subscription.Dispose(), CancellationToken.None, TaskContinuationOptions.None, TaskScheduler.Default);
        }

        return base.PreOnActivate();
    }

    /// <inheritdoc/>
    void ILogViewUpdate<TEvent>.Submit(TEvent entry) => Complete().Submit(entry);

    /// <inheritdoc/>
    void ILogViewUpdate<TEvent>.SubmitRange(IEnumerable<TEvent> entries) => Complete().SubmitRange(EncodeAll(entries));

    /// <inheritdoc/>
    Task<bool> ILogViewUpdate<TEvent>.TryAppend(TEvent entry) => Complete().TryAppend(entry);

    /// <inheritdoc/>
    Task<bool> ILogViewUpdate<TEvent>.TryAppendRange(IEnumerable<TEvent> entries) => Complete().TryAppendRange(EncodeAll(entries));

    /// <inheritdoc/>
    async Task ILogViewUpdate<TEvent>.ConfirmSubmittedEntries()
    {
        await ConfirmSubmittedEntries().ConfigureAwait(true);
        Complete();
    }

    /// <inheritdoc/>
    Task ILogViewUpdate<TEvent>.Synchronize() => SynchronizeAsync();

    /// <summary>Reads confirmed events.</summary>
    /// <param name="fromVersion">The index of the first event.</param>
    /// <param name="toVersion">The index after the last event. The base class calls this parameter a length, but the interface defines it as an index.</param>
    [SuppressMessage("Naming", "CA1725", Justification = "The base class calls it 'length', but it is an index: see ILogViewRead.")]
    public override async Task<IReadOnlyList<TEvent>> RetrieveLogSegment(int fromVersion, int toVersion)
    {
        var events = await journal.ReadAsync(_position, fromVersion, toVersion).ConfigureAwait(true);
        var segment = new List<TEvent>();
        foreach (var stored in events)
            segment.Add(await DeserializeAsync(stored.Bytes, fromVersion + segment.Count).ConfigureAwait(true));
        return segment;
    }

    /// <summary>Clears the journal, and discards unconfirmed events.</summary>
    public override async Task ClearLogAsync(CancellationToken cancellationToken)
    {
        _waitingClears++;
        try
        {
            await base.ClearLogAsync(cancellationToken).ConfigureAwait(true);
        }
        finally
        {
            _waitingClears--;

            // Must run after the base class has finished, because the base class ignores requests to refresh while it clears.
            EndWork();
        }
    }

    /// <inheritdoc/>
    protected override void InitializeConfirmedView(TView initialstate) => (_view, _position, _failure) = (initialstate, default, null);

    /// <inheritdoc/>
    protected override TView LastConfirmedView() => _view;

    /// <inheritdoc/>
    protected override int GetConfirmedVersion() => (int)_position.Count;

    /// <inheritdoc/>
    protected override JournalSubmission<TEvent> MakeSubmissionEntry(TEvent entry)
    {
        (var encoded, _next) = (_next, null);
        return encoded ?? Encode(entry);
    }

    /// <inheritdoc/>
    protected override async Task ClearPrimaryLogAsync(CancellationToken cancellationToken)
    {
        _busy = true;
        await journal.ClearAsync(cancellationToken).ConfigureAwait(true);
    }

    /// <inheritdoc/>
    [SuppressMessage("Design", "CA1031", Justification = "The base class would ignore the exception, and treat the view as complete. Fail stores the exception.")]
    protected override async Task ReadAsync()
    {
        _busy = true;
        _accesses++;
        try
        {
            await RetryAsync(() => FollowAsync(null)).ConfigureAwait(true);
        }
        catch (Exception error)
        {
            Fail(error);
        }
        finally
        {
            EndWork();
        }
    }

    /// <inheritdoc/>
    [SuppressMessage("Design", "CA1031", Justification = "The base class would ignore the exception, and treat the view as complete. Fail stores the exception.")]
    protected override async Task<int> WriteAsync()
    {
        _busy = true;
        var written = 0;
        var pending = GetCurrentBatchOfUpdates();
        try
        {
            while (written < pending.Length)
            {
                var batch = TakeBatch(pending.AsSpan(written));
                if (pending[written].IsWithdrawn)
                    written++;
                else if (await AppendAsync(batch).ConfigureAwait(true))
                    written += batch.Length;
                else if (written == 0)
                    break;
                else if (IsAnyConditional(pending.AsSpan(written)))
                {
                    // The base class must check conditional events again, after this write. It treats this write as successful.
                    _ = RefreshAsync();
                    break;
                }
            }

            return written;
        }
        catch (Exception error)
        {
            Fail(error);
            foreach (var submission in pending.AsSpan(written))
            {
                submission.ResultPromise?.TrySetException(error);
                submission.ResultPromise = null;
            }

            // The base class removes the events from its queue as if they were written. ConfirmSubmittedEntries throws the exception.
            return pending.Length;
        }
        finally
        {
            EndWork();
        }
    }

    private static bool IsAnyConditional(ReadOnlySpan<JournalSubmission<TEvent>> pending)
    {
        foreach (var submission in pending)
        {
            if (submission.ConditionalPosition >= 0)
                return true;
        }

        return false;
    }

    /// <exception cref="ArgumentException">The event is too large, is nested too deeply, or cannot be read again.</exception>
    private JournalSubmission<TEvent> Encode(TEvent entry)
    {
        var (bytes, read) = values.WriteAndRead(entry, "The event", Noted);
        if (bytes.Length > _maxEventBytes)
        {
            throw new ArgumentException(
                $"The event has {bytes.Length} bytes; the maximum is {_maxEventBytes}. "
                + "Raise smaller events, or increase RaftReplicationOptions.MaxCommandBytes.",
                nameof(entry));
        }

        var stored = read
            ?? throw new ArgumentException("The event would be read as null, so nothing was written.", nameof(entry));
        return new() { Entry = entry, Bytes = bytes, Stored = stored };
    }

    /// <summary>Hands a range to the base class, which queues one event at a time. If one is refused, none is written.</summary>
    private IEnumerable<TEvent> EncodeAll(IEnumerable<TEvent> entries)
    {
        // A sequence may compute each event from the tentative view, so only a collection is encoded in advance.
        List<JournalSubmission<TEvent>> queued = [];
        var encoded = entries.Select(EncodeOrWithdraw);
        foreach (var submission in entries is IReadOnlyCollection<TEvent> ? encoded.ToList() : encoded)
        {
            queued.Add(_next = submission);
            yield return submission.Entry!;
        }

        JournalSubmission<TEvent> EncodeOrWithdraw(TEvent entry)
        {
            try
            {
                return Encode(entry);
            }
            catch when (queued.Count > 0)
            {
                queued.ForEach(submission => submission.IsWithdrawn = true);
                _ = RefreshAsync();
                throw;
            }
        }
    }

    /// <summary>Takes as many events as fit into one command.</summary>
    private JournalSubmission<TEvent>[] TakeBatch(ReadOnlySpan<JournalSubmission<TEvent>> pending)
    {
        var (count, room) = (0, _maxEventBytes + JournalCommand.EventHeaderBytes);
        while (count < pending.Length && !pending[count].IsWithdrawn
            && pending[count].Bytes.Length + JournalCommand.EventHeaderBytes <= room)
            room -= pending[count++].Bytes.Length + JournalCommand.EventHeaderBytes;
        return pending[..count].ToArray();
    }

    /// <summary>Appends events at the position of this view. Returns false if the journal has another position. Then the view was updated to that position.</summary>
    private Task<bool> AppendAsync(JournalSubmission<TEvent>[] batch)
    {
        _accesses++;

        // All attempts have the same id and position, so at most one can succeed. The position does not change until the outcome is known.
        var id = Guid.NewGuid();
        ReadOnlyMemory<byte>[] events = [.. batch.Select(submission => submission.Bytes)];
        return RetryAsync(async () =>
        {
            if (await journal.AppendAsync(_position, id, events).ConfigureAwait(true) is not { } next)
                return await FollowAsync(id).ConfigureAwait(true);
            foreach (var submission in batch)
                UpdateView(submission.Stored);
            _position = next;
            _seen = Math.Max(_seen, next.Version);
            Snapshots?.Offer(_view, _position);
            return true;
        });
    }

    /// <summary>Updates this view to the position of the journal.</summary>
    /// <returns>True when the first new event belongs to <paramref name="batch"/>: an earlier attempt appended the batch, but its answer was lost.</returns>
    private async Task<bool> FollowAsync(Guid? batch)
    {
        if (Gate is not null)
            await Gate.BeforeUseAsync(Services.GrainId.Type, CancellationToken.None).ConfigureAwait(true);

        // A snapshot could contain the batch, which must be found among the events.
        var snapshot = _position.Count == 0 && batch is null && Snapshots is not null ? await Snapshots.ReadAsync().ConfigureAwait(true) : null;
        if (snapshot is { OtherBuilder: not null })
        {
            try
            {
                return await FollowFromAsync(snapshot: null, batch).ConfigureAwait(true);
            }
            catch (UnreadableRecordException error) when (_position.Count < snapshot.Position.Count)
            {
                // An application may have removed the classes of events that its stored views contain.
                Snapshots!.Continue(snapshot, error);
            }
        }

        return await FollowFromAsync(snapshot, batch).ConfigureAwait(true);
    }

    /// <inheritdoc cref="FollowAsync"/>
    private async Task<bool> FollowFromAsync(ViewSnapshot<TView>? snapshot, Guid? batch)
    {
        var noticed = _noticed;
        using var reading = await journal.OpenAsync(snapshot?.Position ?? _position).ConfigureAwait(true);
        if (reading.Position.Count == 0 && RequireNew is not null)
            await RequireNew().ConfigureAwait(true);
        RequireNew = null;
        if (snapshot is not null && !reading.Restarted)
        {
            _view = snapshot.View;
            _position = snapshot.Position;
        }
        else if (reading.Restarted)
        {
            InitializeConfirmedView(InitialState);
            // The base class compares versions, but the new journal may have the same version as the old one. This call makes it drop the tentative state of the old journal.
            _ = CopyTentativeState();
        }

        var firstBatch = await ReplayAsync(reading).ConfigureAwait(true);
        _position = reading.Position;
        _failure = null;
        _seen = Math.Max(Math.Max(_seen, noticed), reading.Position.Version);
        Snapshots?.Offer(_view, _position);
        return !reading.Restarted && batch is not null && firstBatch == batch;
    }

    /// <summary>Applies the events. Calls can read the view at each await, so a batch is first decoded, and then applied.</summary>
    /// <returns>The batch id of the first event; null without events.</returns>
    private async Task<Guid?> ReplayAsync(JournalReading reading)
    {
        Guid? firstBatch = null;
        var isInBatch = false;
        List<TEvent> decoded = [];
        foreach (var stored in reading.Events)
        {
            firstBatch ??= stored.Batch;

            // Only the first event of a batch has an id. An import can have none, and must not be held in memory as a whole.
            var startsBatch = stored.Batch != Guid.Empty;
            if (startsBatch || !isInBatch)
                ApplyDecoded();
            isInBatch |= startsBatch;

            var place = _position.Count + decoded.Count;
            decoded.Add(await DeserializeInTurnAsync(stored.Bytes, place).ConfigureAwait(true));
            if ((place + 1) % EventsInTurn == 0)
                await Task.Yield();
        }

        ApplyDecoded();
        return firstBatch;

        void ApplyDecoded()
        {
            foreach (var entry in decoded)
            {
                UpdateView(entry);

                // Keep the old version until the end. If a later event is unreadable, no append can succeed with it.
                _position = new(reading.Position.Incarnation, _position.Count + 1, _position.Version);
            }

            decoded.Clear();
        }
    }

    /// <summary>Retries until the group answers, as the base class requires, or until the activation ends.</summary>
    private async Task<T> RetryAsync<T>(Func<Task<T>> attempt)
    {
        while (true)
        {
            try
            {
                var result = await attempt().ConfigureAwait(true);
                LastPrimaryIssue.Resolve(Host, Services);
                return result;
            }
            catch (ReplicationException error) when (
                error is ReplicationUnavailableException or ReplicationOutcomeUnknownException && _activation?.Deactivated.IsCompleted != true)
            {
                // A clear waits for this append, which waits for the space that the clear would free.
                if (error is ReplicationDiskFullException && _waitingClears > 0)
                    throw;
                LastPrimaryIssue.Record(new JournalUnavailable { Exception = error }, Host, Services);
            }

            await LastPrimaryIssue.DelayBeforeRetry().ConfigureAwait(true);
        }
    }

    [SuppressMessage("Design", "CA1031", Justification = "UpdateView is application code. It fails in the same way on every instance, so the event is skipped.")]
    private void UpdateView(TEvent entry)
    {
        try
        {
            Host.UpdateView(_view, entry);
        }
        catch (Exception error)
        {
            Services.CaughtUserCodeException("UpdateView", nameof(UpdateView), error);
        }
    }

    /// <summary>Deserializes the next event of the view. Waits for the group here: a new reading would not find the own batch again.</summary>
    private async ValueTask<TEvent> DeserializeInTurnAsync(ReadOnlyMemory<byte> bytes, long place)
    {
        try
        {
            return await DeserializeAsync(bytes, place).ConfigureAwait(true);
        }
        catch (ReplicationUnavailableException)
        {
            return await RetryAsync(() => DeserializeAsync(bytes, place).AsTask()).ConfigureAwait(true);
        }
    }

    private async ValueTask<TEvent> DeserializeAsync(ReadOnlyMemory<byte> bytes, long place)
    {
        try
        {
            return await values.ReadAsync<TEvent>(bytes, Noted).ConfigureAwait(true)
                ?? throw new InvalidDataException("The event is null.");
        }
        catch (Exception error) when (error is not (OutOfMemoryException or ReplicationUnavailableException))
        {
            throw new UnreadableRecordException($"event {place + 1} in the journal of grain {Services.GrainId}", null, error);
        }
    }

    /// <summary>Returns this adaptor if its view is complete. Otherwise throws, and deactivates the grain after the current call, so that the next call reads the journal again.</summary>
    private RaftLogViewAdaptor<TView, TEvent> Complete()
    {
        if (_failure is { } failure)
        {
            _activation?.Deactivate(new(DeactivationReasonCode.ApplicationError, failure.SourceException, "The journal could not be read or written."));
            failure.Throw();
        }

        return this;
    }

    private void Fail(Exception error)
    {
        _failure = ExceptionDispatchInfo.Capture(error);
        // Retry only after a new change of the journal.
        _seen = Math.Max(_seen, _noticed);
        Services.CaughtException("Reading or writing the journal", error);
    }

    /// <summary>
    /// With queued events, the base class lets their write stand for the read. But nothing is written if they are all
    /// conditional and have lost, or were withdrawn. So this asks again until the journal was accessed.
    /// </summary>
    private async Task SynchronizeAsync()
    {
        var before = _accesses;
        while (_accesses == before)
            await Synchronize().ConfigureAwait(true);
    }

    private void Notice(long index)
    {
        _noticed = Math.Max(_noticed, index);
        RefreshIfBehind();
    }

    private void EndWork()
    {
        _busy = false;
        RefreshIfBehind();
    }

    // The activation is also notified of its own writes. These notifications need no refresh, because _seen already contains the writes.
    private void RefreshIfBehind()
    {
        if (!_busy && _noticed > _seen)
            _ = RefreshAsync();
    }

    [SuppressMessage("Design", "CA1031", Justification = "Nothing awaits this task. The next notification, or the next call that synchronizes, retries.")]
    private async Task RefreshAsync()
    {
        try
        {
            await SynchronizeAsync().ConfigureAwait(true);
        }
        catch (Exception error)
        {
            Services.CaughtException(nameof(RefreshAsync), error);
        }
    }
}

/// <summary>A raised event that is not yet confirmed.</summary>
internal sealed class JournalSubmission<TEvent> : SubmissionEntry<TEvent>
{
    /// <summary>The serialized event. It is serialized when it is raised, so the grain may change the object afterwards.</summary>
    public required ReadOnlyMemory<byte> Bytes { get; init; }

    /// <summary>The event as each other activation reads it.</summary>
    public required TEvent Stored { get; init; }

    /// <summary>True if a later event of its range was refused. It leaves the queue without being written.</summary>
    public bool IsWithdrawn { get; set; }
}

/// <summary>Reports to <c>OnConnectionIssue</c> of a grain that the group did not answer. The request will be retried.</summary>
[Serializable, GenerateSerializer, Alias("Orleans.Replication.JournalUnavailable")]
internal sealed class JournalUnavailable : PrimaryOperationFailed
{
    /// <inheritdoc/>
    public override string ToString() => $"The replication group of the journal is unavailable: {Exception?.Message}";
}
