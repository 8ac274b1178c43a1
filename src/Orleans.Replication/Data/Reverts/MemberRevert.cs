using Google.Protobuf;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Groups.Catalog;

namespace Orleans.Replication.Data;

/// <summary>
/// The silo's part of <c>state revert --member</c>: merges each state of a batch with its two backups, and writes it if it still
/// has the etag that was read. After a conflict, it reads and merges that state again.
/// </summary>
/// <param name="maxBytes">The limit of a record.</param>
internal sealed class MemberRevert(RevertMembersRequest request, EntryReader reader, int maxBytes, IServiceProvider services)
{
    private const int MaxAttempts = 20;

    private readonly StateTypes _types = new(reader.Map, services);

    /// <summary>After a request that only judges: the merged states.</summary>
    public List<PlannedChange> Planned { get; } = [];

    /// <summary>True for the kinds whose entry is one value with members.</summary>
    public static bool Covers(EntryId entry) => DataNames.KindOf(entry.Provider) is DataNames.Storage or DataNames.States;

    /// <param name="import">Stores lines, and tells the active grains.</param>
    /// <exception cref="ArgumentException">A provider is unknown, or has no states.</exception>
    public async Task<DataReply> RunAsync(Func<ImportRequest, Task<DataReply>> import, CancellationToken cancellationToken)
    {
        var reply = new DataReply { Members = { request.Entries.Select(_ => new RevertedMembers()) } };
        var open = Enumerable.Range(0, request.Entries.Count).ToList();
        for (var attempt = 0; attempt < MaxAttempts && open.Count > 0; attempt++)
        {
            var heads = await reader.FindHeadsAsync(open.Select(IdOf), withValues: true, cancellationToken)
                .ToDictionaryAsync(head => head.Entry, cancellationToken: cancellationToken).ConfigureAwait(false);
            List<(int Position, RecordLine Line)> merged = [];
            foreach (var position in open)
            {
                EntryRecord? head = heads.TryGetValue(IdOf(position), out var found) ? found : null;
                (reply.Members[position], var line) = await MergeAsync(position, head, cancellationToken).ConfigureAwait(false);
                if (line is not null)
                    merged.Add((position, line));
            }

            if (!request.Writes)
                Planned.AddRange(merged.Select(one => PlanOf(one.Line)));
            if (!request.Writes || merged.Count == 0)
                return reply;
            var lines = await FormatAsync(merged.Select(one => one.Line), cancellationToken).ConfigureAwait(false);
            var written = await import(new() { Lines = lines, FirstLine = 1, Writes = true, IfUnchanged = true, FromBackup = true })
                .ConfigureAwait(false);
            reply.MayBeActive |= written.MayBeActive;
            open = [.. written.Import.Changed.Select(conflict => merged[(int)conflict.FirstLine - 1].Position)];
        }

        foreach (var position in open)
            reply.Members[position].Problem = $"Its grain has written it during {MaxAttempts} attempts. Repeat the command.";
        return reply;
    }

    private static async Task<ByteString> FormatAsync(IEnumerable<RecordLine> lines, CancellationToken cancellationToken)
    {
        using var text = new MemoryStream();
        using var writer = new LineWriter(text);
        foreach (var line in lines)
            await writer.WriteAsync(line, cancellationToken).ConfigureAwait(false);
        await writer.FlushAsync(cancellationToken).ConfigureAwait(false);
        return ByteString.CopyFrom(text.GetBuffer(), 0, (int)text.Length);
    }

    /// <summary>Splits a record into the bytes of its provider, and its value.</summary>
    private static (ReadOnlyMemory<byte> Frame, ReadOnlyMemory<byte> Value) Split(RecordLayout layout, ReadOnlyMemory<byte> stored)
    {
        var record = layout.AsExported(stored);
        var start = layout.ValueStart(part: null, record);
        return start < 0 || start > record.Length ? (record, default) : (record[..start], record[start..]);
    }

    private PlannedChange PlanOf(RecordLine merged)
    {
        var place = reader.Map.PlaceOf(merged.Id);
        byte[] record = [.. merged.Frame!.Value.Span, .. merged.Bytes!.Value.Span];
        return new(place, place.Layout.AsImported(record));
    }

    private EntryId IdOf(int position) => ChangedEntry.Of(request.Entries[position].Entry).Id;

    /// <param name="head">Null if the entry has no record now.</param>
    /// <returns>The line is null if nothing is to be written.</returns>
    private async Task<(RevertedMembers Result, RecordLine? Line)> MergeAsync(int position, EntryRecord? head, CancellationToken cancellationToken)
    {
        var id = IdOf(position);
        var layout = (Covers(id) ? reader.Map.Find(id.Provider)?.Layout : null) ?? throw new ArgumentException(reader.Map.Unknown(id.Provider));
        var merge = new MemberMerge(request.Paths, _types.FormatOf(layout, id));
        var record = head?.Record ?? default;
        var exists = head is not null && !layout.IsCleared(record.Value);
        var (frame, present) = exists ? Split(layout, record.Value) : default;
        var good = Split(layout, request.Entries[position].Good.Memory).Value;
        var bad = Split(layout, request.Entries[position].Bad.Memory).Value;
        var value = await merge.RunAsync(good, bad, exists ? present : default(ReadOnlyMemory<byte>?), cancellationToken).ConfigureAwait(false);
        if (value is not null && (EntryRevert.IsTransactional(id, layout, services) || layout.FindTokens(id, services) is not null))
            value = merge.LeaveAlone("A transactional state, and the state of a recipe, can only change as a whole.");
        if (value?.Length + frame.Length + (2 * record.Key.Length) > maxBytes - 1024)
            value = merge.LeaveAlone("The value would be too large for one command.");
        return (merge.Result, value is null ? null : new(id) { ETag = record.Version, Bytes = value, Frame = frame });
    }
}
