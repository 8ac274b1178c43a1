using System.Collections.Concurrent;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Catalog;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Providers.Reminders.Migrations;
using Orleans.Replication.ProviderSupport;
using Orleans.Replication.Raft;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Reminders;

/// <summary>
/// The reminders of a service in a Raft group or a shard set. Reads are linearizable, from one snapshot of a replica. A range of the hash ring is a range of keys, so no other records are read. The etag
/// of a row is the version of its record. In a shard set, the grain decides the shard, and each shard has a part of every range.
/// </summary>
/// <param name="cluster">Contains the service id. Reminders belong to a service, because they outlive clusters.</param>
/// <param name="groupOf">Returns the group with the reminders of a grain. Not called before the silo starts.</param>
/// <param name="groups">Returns all groups with reminders. Not called before the silo starts.</param>
internal sealed class RaftReminderTable(IOptions<ClusterOptions> cluster, Func<GrainId, IGroupClient> groupOf, Func<IReadOnlyList<IGroupClient>> groups) : IReminderTable
{
    private readonly string _service = cluster.Value.ServiceId;
    private readonly RecordRange _all = RecordRange.Prefix(ReminderStateTable.Service(cluster.Value.ServiceId));

    /// <summary>Each change is kept for its reminder, and without a name for the listing of its grain.</summary>
    private readonly CancelledChanges<(GrainId Grain, string? Name)> _cancelled = new();

    /// <summary>Takes part in moves from and to other stores; null to ignore them.</summary>
    public ReminderMigrations? Moves { get; init; }

    /// <summary>Null for a table that grains do not use.</summary>
    public ProviderProbe? Probe { get; init; }

    /// <summary>Checks that the group exists, as far as this silo can know. Does not wait for the group: the silo has already waited for it during its start.</summary>
    /// <exception cref="ReplicationConfigurationException">This silo has no such group.</exception>
    public Task StartAsync(CancellationToken cancellationToken = default)
    {
        _ = groups();
        return Task.CompletedTask;
    }

    /// <inheritdoc/>
    public Task<ReminderTableData> ReadRows(GrainId grainId) => ReadRows(grainId, CancellationToken.None);

    /// <inheritdoc/>
    public Task<ReminderTableData> ReadRows(uint begin, uint end) => ReadRows(begin, end, CancellationToken.None);

    /// <inheritdoc/>
    public Task<ReminderEntry?> ReadRow(GrainId grainId, string reminderName) => ReadRow(grainId, reminderName, CancellationToken.None);

    /// <inheritdoc/>
    public Task<string?> UpsertRow(ReminderEntry entry) => UpsertRow(entry, CancellationToken.None);

    /// <inheritdoc/>
    public Task<bool> RemoveRow(GrainId grainId, string reminderName, string eTag) => RemoveRow(grainId, reminderName, eTag, CancellationToken.None);

    /// <inheritdoc/>
    public Task TestOnlyClearTable() => TestOnlyClearTable(CancellationToken.None);

    /// <inheritdoc/>
    public async Task<ReminderTableData> ReadRows(GrainId grainId, CancellationToken cancellationToken)
    {
        await PrepareAsync(grainId, reminderName: null, isWrite: false, cancellationToken).ConfigureAwait(false);
        var reminders = ReminderStateTable.OfGrain(_service, grainId);
        using var snapshot = await groupOf(grainId).ReadAsync(ReminderStateTable.TableName, [RecordRange.Prefix(reminders)], cancellationToken).ConfigureAwait(false);
        return new ReminderTableData(snapshot.Scan(reminders).Select(ToEntry));
    }

    /// <summary>Reads a range of the hash ring from all groups. Fails if one of them fails: Orleans would stop the reminders that are missing in the answer.</summary>
    /// <exception cref="ReplicationUnavailableException">A group is unavailable.</exception>
    public async Task<ReminderTableData> ReadRows(uint begin, uint end, CancellationToken cancellationToken)
    {
        if (Moves is not null)
            await Moves.PrepareAsync(old => old.ReadRows(begin, end), isWrite: false, cancellationToken).ConfigureAwait(false);
        RecordRange[] ranges = [.. Ranges(begin, end)];
        var entries = new ConcurrentQueue<ReminderEntry>();
        await groups.FollowAsync(all =>
        {
            entries.Clear();
            return all.ForEachAsync(ReadAsync, cancellationToken);
        }).ConfigureAwait(false);
        return new ReminderTableData(entries);

        async Task ReadAsync(IGroupClient group, CancellationToken stop)
        {
            using var snapshot = await group.ReadAsync(ReminderStateTable.TableName, ranges, stop).ConfigureAwait(false);
            foreach (var row in ranges.SelectMany(range => snapshot.ScanRange(range.First, range.End)))
                entries.Enqueue(ToEntry(row));
        }
    }

    /// <inheritdoc/>
    public async Task<ReminderEntry?> ReadRow(GrainId grainId, string reminderName, CancellationToken cancellationToken)
    {
        if (Probe?.NoteRead(grainId, reminderName) == true)
            return null;
        var key = ReminderStateTable.Key(_service, grainId, reminderName);
        await PrepareAsync(grainId, reminderName, isWrite: false, cancellationToken).ConfigureAwait(false);
        var found = await groupOf(grainId).FindAsync(ReminderStateTable.TableName, key, cancellationToken).ConfigureAwait(false);
        return found is { } record ? ToEntry(KeyValuePair.Create((ReadOnlyMemory<byte>)key, record)) : null;
    }

    /// <summary>Writes a row, regardless of its current etag.</summary>
    /// <returns>The row's new etag.</returns>
    public async Task<string?> UpsertRow(ReminderEntry entry, CancellationToken cancellationToken)
    {
        var record = ReminderRecord.Encode(entry.StartAt, entry.Period);
        var result = await ChangeRowAsync(entry.GrainId, entry.ReminderName, record, null, cancellationToken).ConfigureAwait(false);
        return VersionETag.Format(result.Version);
    }

    /// <inheritdoc/>
    public async Task<bool> RemoveRow(GrainId grainId, string reminderName, string eTag, CancellationToken cancellationToken)
    {
        // An existing row never has version 0.
        if (!VersionETag.TryParse(eTag, out var version) || version == 0)
            return false;
        var result = await ChangeRowAsync(grainId, reminderName, ReminderRecord.Remove, version, cancellationToken).ConfigureAwait(false);
        return result.Status == CommandStatus.Ok;
    }

    /// <inheritdoc/>
    public Task TestOnlyClearTable(CancellationToken cancellationToken) =>
        groups().ForEachAsync((group, stop) => ChangeAsync(group, _all.First, ReminderRecord.RemoveAll, null, stop), cancellationToken);

    private async Task PrepareAsync(GrainId grainId, string? reminderName, bool isWrite, CancellationToken cancellationToken)
    {
        await _cancelled.SettleAsync((grainId, reminderName), cancellationToken).ConfigureAwait(false);
        if (Moves is not null)
            await Moves.PrepareAsync(old => old.ReadRows(grainId), isWrite, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Changes a row. If the caller cancels, the change goes on, and the next access waits for it.</summary>
    /// <param name="expectedVersion">Only a removal has one.</param>
    private async Task<CommandResult> ChangeRowAsync(
        GrainId grainId, string reminderName, ReadOnlyMemory<byte> payload, long? expectedVersion, CancellationToken cancellationToken)
    {
        var storing = StoreAsync();

        // The grain calls Orleans' reminder service, so its next call can arrive here before its cancellation does.
        if (cancellationToken.CanBeCanceled)
        {
            _cancelled.Keep((grainId, reminderName), storing);
            _cancelled.Keep((grainId, null), storing);
        }

        return await storing.WaitAsync(cancellationToken).ConfigureAwait(false);

        async Task<CommandResult> StoreAsync()
        {
            var key = ReminderStateTable.Key(_service, grainId, reminderName);
            await PrepareAsync(grainId, reminderName, isWrite: true, cancellationToken).ConfigureAwait(false);
            if (Moves is not null && expectedVersion is not null)
                await Moves.NoteRemovalAsync(grainId, reminderName, cancellationToken).ConfigureAwait(false);
            cancellationToken.ThrowIfCancellationRequested();
            var result = await ChangeAsync(groupOf(grainId), key, payload, expectedVersion, CancellationToken.None).ConfigureAwait(false);
            if (Moves is not null)
                await Moves.FinishAsync(new(grainId, reminderName), CancellationToken.None).ConfigureAwait(false);
            return result;
        }
    }

    // The range (begin, end] on the ring of hashes. If begin >= end, the range contains the end of the ring and continues at 0.
    private IEnumerable<RecordRange> Ranges(uint begin, uint end)
    {
        if (begin >= end && begin < uint.MaxValue)
            yield return new(ReminderStateTable.FromHash(_service, begin + 1), _all.End);
        yield return new(ReminderStateTable.FromHash(_service, begin < end ? begin + 1 : 0), end < uint.MaxValue ? ReminderStateTable.FromHash(_service, end + 1) : _all.End);
    }

    private ReminderEntry ToEntry(KeyValuePair<ReadOnlyMemory<byte>, StateRecord> pair)
    {
        var (grainId, name) = ReminderStateTable.ReadKey(pair.Key.Span);
        var reminder = ReminderRecord.Decode(pair.Value.Value);
        return new() { GrainId = grainId, ReminderName = name, StartAt = reminder.StartAt, Period = reminder.Period, ETag = VersionETag.Format(pair.Value.Version) };
    }

    private static async Task<CommandResult> ChangeAsync(IGroupClient group, ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> payload, long? expectedVersion, CancellationToken cancellationToken) =>
        await group.ProposeAsync(new Command(ReminderStateTable.TableName, key, payload, expectedVersion), cancellationToken).ConfigureAwait(false);
}
