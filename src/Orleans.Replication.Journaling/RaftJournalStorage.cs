using System.Buffers;
using Orleans.Journaling;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Providers.DurableJournals;
using Orleans.Replication.Raft;
using Orleans.Storage;

namespace Orleans.Replication.Journaling;

/// <summary>
/// One journal, as used by one activation. Each append, replacement or deletion is one command, so it is atomic. A change is refused if another instance has
/// changed the journal since this instance last read or wrote it. An instance that has not yet read or written the journal changes it without this check,
/// like Orleans' own providers.
/// </summary>
/// <param name="id">The id of the journal.</param>
/// <param name="key">The key of the journal's header.</param>
/// <param name="format">The key of the format for new segments.</param>
/// <param name="compactionThresholdBytes">See <see cref="Configuration.RaftJournalStorageOptions.CompactionThresholdBytes"/>.</param>
/// <param name="group">Returns the group that stores the journal.</param>
/// <param name="newShards">Learns how far the creation of the journal is.</param>
/// <param name="writer">Null outside a silo.</param>
internal sealed class RaftJournalStorage(
    JournalId id, byte[] key, string format, long compactionThresholdBytes, Func<IGroupClient> group, NewJobShards newShards,
    PatientWriter? writer) : IJournalStorage
{
    /// <summary>Number of segments at which compaction is requested. A replacement deletes all segments in one command, which would delay the group if there were many more.</summary>
    public const int MaxSegments = 4096;

    private readonly RecordRange[] _metadata = [RecordRange.Key(key), RecordRange.Key(SegmentKeys.Properties(key))];

    // The version that this instance last read or wrote: 0 if the journal did not exist, null before the first read or write. Metadata calls do not change it,
    // because they do not read the content.
    private long? _version;
    private DurableJournalHeader _header = DurableJournalHeader.Empty;

    /// <inheritdoc/>
    public bool IsCompactionRequested =>
        _header.AppendedBytes >= Math.Max(compactionThresholdBytes, _header.BaseBytes) || _header.End - _header.First >= MaxSegments;

    /// <summary>Reads the journal, linearizably, one segment after the other.</summary>
    /// <exception cref="ReplicationException">The group did not answer.</exception>
    public async ValueTask ReadAsync(IJournalStorageConsumer consumer, CancellationToken cancellationToken)
    {
        ArgumentNullException.ThrowIfNull(consumer);
        using var snapshot = await group().ReadAsync(SegmentKeys.TableName, [.. _metadata, new(SegmentKeys.Segment(key, 0), SegmentKeys.Segment(key, long.MaxValue))], cancellationToken).ConfigureAwait(true);
        var journal = StoredJournal.Find(key, snapshot);
        Know(journal?.Header ?? DurableJournalHeader.Empty, journal?.Version ?? 0);
        if (journal is null)
            consumer.Complete(null);
        else
            consumer.Read(Segments(snapshot, journal.Header, cancellationToken), journal.ToMetadata(), complete: true);
        newShards.OnRead(id);
    }

    /// <inheritdoc/>
    public ValueTask AppendAsync(ReadOnlySequence<byte> value, CancellationToken cancellationToken) =>
        WriteAsync(replaces: false, value, cancellationToken);

    /// <inheritdoc/>
    public ValueTask ReplaceAsync(ReadOnlySequence<byte> value, CancellationToken cancellationToken) =>
        WriteAsync(replaces: true, value, cancellationToken);

    /// <inheritdoc/>
    public async ValueTask DeleteAsync(CancellationToken cancellationToken)
    {
        Check(await ChangeAsync(new SegmentCommand.Delete(), _version, cancellationToken).ConfigureAwait(true));
        Know(DurableJournalHeader.Empty, 0);
    }

    /// <inheritdoc/>
    public async ValueTask<bool> CreateIfNotExistsAsync(IReadOnlyDictionary<string, string>? metadata = null, CancellationToken cancellationToken = default)
    {
        newShards.OnCreating(id);
        var result = await ChangeAsync(new SegmentCommand.Create(Checked(metadata)), 0, cancellationToken).ConfigureAwait(true);
        if (result.Status != CommandStatus.Ok)
            return false;
        Know(DurableJournalHeader.Empty, result.Version);
        return true;
    }

    /// <inheritdoc/>
    public async ValueTask<IJournalMetadata?> GetMetadataAsync(CancellationToken cancellationToken = default)
    {
        using var snapshot = await group().ReadAsync(SegmentKeys.TableName, _metadata, cancellationToken).ConfigureAwait(true);
        return StoredJournal.Find(key, snapshot)?.ToMetadata();
    }

    /// <inheritdoc/>
    public async ValueTask<IJournalMetadata?> UpdateMetadataAsync(
        IReadOnlyDictionary<string, string>? set = null,
        IEnumerable<string>? remove = null,
        string? expectedETag = null,
        CancellationToken cancellationToken = default)
    {
        string[] removed = [.. remove ?? []];
        if (removed.FirstOrDefault(name => set?.ContainsKey(name) == true) is { } twice)
            throw new ArgumentException($"Property '{twice}' cannot be both set and removed.", nameof(remove));
        // No journal can have an etag in another format.
        var expected = 0L;
        if (expectedETag is not null && (!VersionETag.TryParse(expectedETag, out expected) || expected == 0))
            return null;
        var result = await ChangeAsync(new SegmentCommand.Update(expected, Checked(set), removed), null, cancellationToken).ConfigureAwait(true);
        return result.Payload.IsEmpty ? null : StoredJournal.DecodeMetadata(result.Payload);
    }

    /// <summary>Validates the names with <see cref="JournalMetadata"/>. If an invalid name were stored, every later read of the journal would fail.</summary>
    private static IReadOnlyDictionary<string, string> Checked(IReadOnlyDictionary<string, string>? properties) => new JournalMetadata(null, null, properties).Properties;

    private async ValueTask WriteAsync(bool replaces, ReadOnlySequence<byte> value, CancellationToken cancellationToken)
    {
        newShards.End(id);
        var result = await ChangeAsync(new SegmentCommand.Write(replaces, format, value), _version, cancellationToken).ConfigureAwait(true);
        Check(result);
        Know(DurableJournalHeader.Decode(result.Payload), result.Version);
    }

    private IEnumerable<ReadOnlyMemory<byte>> Segments(IStateSnapshot snapshot, DurableJournalHeader header, CancellationToken cancellationToken)
    {
        foreach (var (_, record) in snapshot.ScanRange(SegmentKeys.Segment(key, header.First), SegmentKeys.Segment(key, header.End)))
        {
            cancellationToken.ThrowIfCancellationRequested();
            yield return FieldReader.Record(record.Value).Rest();
        }
    }

    private ValueTask<CommandResult> ChangeAsync(SegmentCommand change, long? expectedVersion, CancellationToken cancellationToken)
    {
        var command = new Command(SegmentKeys.TableName, key, change.Encode(), expectedVersion);
        return writer is null
            ? group().ProposeAsync(command, cancellationToken)
            : writer.SaveAsync(group(), command, cancellationToken);
    }

    private void Check(CommandResult result)
    {
        if (result.Status == CommandStatus.VersionMismatch)
        {
            throw new InconsistentStateException(
                $"Another activation changed journal '{id}': the journal has version {result.Version}, but this activation knows version {_version}. Nothing was written.",
                VersionETag.Format(result.Version),
                _version is { } known ? VersionETag.Format(known) : null);
        }
    }

    private void Know(DurableJournalHeader header, long version) => (_header, _version) = (header, version);
}
