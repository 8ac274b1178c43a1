using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Providers.Journals;

/// <summary>One journal in a Raft group. Reads and appends events as bytes.</summary>
/// <param name="key">The key of the journal's header.</param>
/// <param name="group">Returns the group.</param>
internal sealed class Journal(byte[] key, Func<IGroupClient> group)
{
    private const int MaxClearConflicts = 100;

    private readonly RecordRange _header = RecordRange.Key(key);

    /// <summary>The key of the journal's header.</summary>
    public ReadOnlySpan<byte> Key => key;

    /// <summary>Watches the journal.</summary>
    /// <param name="changed">Receives the index of a command. The journal may have changed up to this index. Must not block or throw.</param>
    /// <returns>Dispose it to end the watch.</returns>
    public IDisposable Watch(Action<long> changed) => group().WatchJournal(key, changed);

    /// <summary>Reads the events after a known position, linearizably. If another instance started to clear the journal but did not finish, this call first completes the clearing.</summary>
    /// <exception cref="ReplicationException">The group did not answer.</exception>
    public async Task<JournalReading> OpenAsync(JournalPosition known, CancellationToken cancellationToken = default)
    {
        while (true)
        {
            if (await TryOpenAsync(known, cancellationToken).ConfigureAwait(false) is { } reading)
                return reading;
            await ClearAsync(hasBegun: true, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>Appends all events, or none. Requires that the journal is still at a given position.</summary>
    /// <param name="at">The expected position of the journal.</param>
    /// <param name="batch">Identifies the events, so that the caller recognizes them when the answer was lost. A retry must use the same id.</param>
    /// <param name="events">The events, at least one.</param>
    /// <returns>The new position; null if the journal has another position. Then this call appended nothing.</returns>
    /// <exception cref="ReplicationUnavailableException">Nothing was appended.</exception>
    /// <exception cref="ReplicationOutcomeUnknownException">The events may have been appended. A retry at the same position appends them at most once.</exception>
    /// <exception cref="OperationRejectedException">The journal is full.</exception>
    public async Task<JournalPosition?> AppendAsync(
        JournalPosition at, Guid batch, IReadOnlyList<ReadOnlyMemory<byte>> events, CancellationToken cancellationToken = default)
    {
        var result = await ProposeAsync(new JournalCommand(batch, events).Encode(), at.Version, cancellationToken).ConfigureAwait(false);

        // For a new journal, the command that wrote this header also defines the incarnation.
        return result.Status == CommandStatus.Ok
            ? new(at.Incarnation == 0 ? result.Version : at.Incarnation, at.Count + events.Count, result.Version)
            : null;
    }

    /// <summary>Removes all events. Events that others append at the same time are refused or removed.</summary>
    /// <exception cref="ReplicationException">
    /// The group did not answer. Either the journal is unchanged, or it is treated as empty and the next reader completes the clearing.
    /// </exception>
    public Task ClearAsync(CancellationToken cancellationToken = default) => ClearAsync(hasBegun: false, cancellationToken);

    /// <summary>Reads the record of the <see cref="JournalView"/>; null if there is none.</summary>
    public async Task<ReadOnlyMemory<byte>?> ReadViewAsync() =>
        (await group().FindAsync(JournalTable.TableName, JournalTable.View(key), CancellationToken.None).ConfigureAwait(false))?.Value;

    /// <summary>Replaces the view, unless its journal was cleared.</summary>
    public Task WriteViewAsync(JournalView view) =>
        ProposeAsync(new JournalCommand(Guid.Empty, [view.Encode()]).Encode(), null, CancellationToken.None).AsTask();

    /// <summary>Reads a range of the events before a known position.</summary>
    /// <param name="known">The known position.</param>
    /// <param name="from">The index of the first event, starting at 0.</param>
    /// <param name="to">The index after the last event. Must not be after the known position.</param>
    /// <exception cref="InvalidOperationException">The journal has been cleared since.</exception>
    /// <exception cref="ReplicationException">The replica is out of service, or the group did not answer.</exception>
    public async Task<IReadOnlyList<JournalEvent>> ReadAsync(JournalPosition known, long from, long to, CancellationToken cancellationToken = default)
    {
        if (from == to)
            return [];
        var events = new RecordRange(JournalTable.Event(key, from), JournalTable.Event(key, to));
        using var snapshot = await group().ReadAgainAsync(JournalTable.TableName, [_header, events], cancellationToken).ConfigureAwait(false);
        if (Find(snapshot) is not { Header: { Clearing: false } header } || header.Incarnation != known.Incarnation)
            throw new InvalidOperationException("Another instance cleared the journal. The requested events no longer exist.");
        return [.. snapshot.ScanRange(events.First, events.End).Select(pair => JournalEvent.Decode(pair.Value.Value))];
    }

    // Each step expects a version. Otherwise a late step would remove events that were confirmed in the meantime.
    private async Task ClearAsync(bool hasBegun, CancellationToken cancellationToken)
    {
        for (var conflicts = 0; conflicts < MaxClearConflicts;)
        {
            if (await group().FindAsync(JournalTable.TableName, key, cancellationToken).ConfigureAwait(false) is not { } header)
                return;
            var isClearing = JournalHeader.Decode(header.Value).Clearing;
            if (hasBegun && !isClearing)
                return;
            var result = await ProposeAsync(JournalCommand.Clear, header.Version, cancellationToken).ConfigureAwait(false);
            if (result.Status == CommandStatus.Ok && FieldReader.Record(result.Payload).Int64() == 0)
                return;
            hasBegun = isClearing || result.Status == CommandStatus.Ok;
            conflicts += hasBegun ? 0 : 1;
        }

        throw new ReplicationUnavailableException("The journal was not cleared: other activations keep appending. Retry later.");
    }

    // Returns null if the journal is being cleared.
    private async Task<JournalReading?> TryOpenAsync(JournalPosition known, CancellationToken cancellationToken)
    {
        var snapshot = await OpenAsync(known.Count, cancellationToken).ConfigureAwait(false);
        var found = Find(snapshot);
        if (known.Count > 0 && found?.Header.Incarnation != known.Incarnation)
        {
            // The journal was cleared and started again: read all events.
            snapshot.Dispose();
            snapshot = await OpenAsync(0, cancellationToken).ConfigureAwait(false);
            found = Find(snapshot);
        }

        var reading = Start(snapshot, found, known);
        if (reading is null)
            snapshot.Dispose();
        return reading;
    }

    private ValueTask<IStateSnapshot> OpenAsync(long from, CancellationToken cancellationToken) =>
        group().ReadAsync(JournalTable.TableName, [_header, new(JournalTable.Event(key, from), JournalTable.Event(key, long.MaxValue))], cancellationToken);

    private JournalReading? Start(IStateSnapshot snapshot, (JournalHeader Header, long Version)? found, JournalPosition known)
    {
        if (found is not var (header, version))
            return new(snapshot, key, 0, default, known.Incarnation != 0);
        if (header.Clearing)
            return null;
        var same = header.Incarnation == known.Incarnation;
        return new(snapshot, key, same ? known.Count : 0, new(header.Incarnation, header.Count, version), !same && known.Incarnation != 0);
    }

    private (JournalHeader Header, long Version)? Find(IStateSnapshot snapshot) =>
        snapshot.TryGet(key, out var record) ? (JournalHeader.Decode(record.Value), record.Version) : null;

    private ValueTask<CommandResult> ProposeAsync(ReadOnlyMemory<byte> payload, long? expectedVersion, CancellationToken cancellationToken) =>
        group().ProposeAsync(new Command(JournalTable.TableName, key, payload, expectedVersion), cancellationToken);
}

/// <summary>A position in a journal. The default value is the start of an empty journal.</summary>
/// <param name="Incarnation">See <see cref="JournalHeader"/>; 0 for a journal without events.</param>
/// <param name="Count">The number of events before the position.</param>
/// <param name="Version">The version of the header, which the next append expects; 0 without a header.</param>
internal readonly record struct JournalPosition(long Incarnation, long Count, long Version);

/// <summary>The events of a journal after a known position, from one snapshot. Dispose it soon, because the replica keeps the snapshot until then.</summary>
/// <param name="snapshot">The snapshot to read from.</param>
/// <param name="key">The key of the journal's header.</param>
/// <param name="first">The index of the first event to read.</param>
/// <param name="position">The position after the last event.</param>
/// <param name="restarted">See <see cref="Restarted"/>.</param>
internal sealed class JournalReading(IStateSnapshot snapshot, byte[] key, long first, JournalPosition position, bool restarted) : IDisposable
{
    /// <summary>The position after all of <see cref="Events"/>.</summary>
    public JournalPosition Position { get; } = position;

    /// <summary>True if the journal was cleared after the known position. Then <see cref="Events"/> contains all current events.</summary>
    public bool Restarted { get; } = restarted;

    /// <summary>The events, in order. Each event is read from the snapshot during the enumeration.</summary>
    public IEnumerable<JournalEvent> Events => Position.Count == first
        ? []
        : snapshot.ScanRange(JournalTable.Event(key, first), JournalTable.Event(key, Position.Count)).Select(pair => JournalEvent.Decode(pair.Value.Value));

    /// <inheritdoc/>
    public void Dispose() => snapshot.Dispose();
}
