using System.Buffers;
using Orleans.Journaling;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Providers.DurableJournals;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Tables;

namespace Orleans.Replication.Journaling;

/// <summary>
/// The journals of durable grains in a group. Each journal has a header, properties and segments. An append writes only its segment and the header, so its cost does not depend on the length of the
/// journal. The headers of a provider are next to each other, so that journals can be listed without reading their segments.
/// </summary>
internal sealed class JournalSegmentTable()
    : ProviderTable<SegmentCommand>(SegmentKeys.TableName), IRemoteTable, IPipelinedTable, ISpaceUser
{
    /// <inheritdoc/>
    protected override SegmentCommand Decode(ref FieldReader payload) => SegmentCommand.Decode(ref payload);

    /// <inheritdoc/>
    protected override bool Validate(in SegmentCommand command, FieldReader key)
    {
        key.Skip();
        return key.Byte() == SegmentKeys.HeaderKind;
    }

    /// <inheritdoc/>
    protected override CommandOutcome Apply(in SegmentCommand command, in CommandContext context, IStateTransaction state)
    {
        var header = state.TryGet(context.Key, out var record) ? DurableJournalHeader.Decode(record.Value) : DurableJournalHeader.Empty;
        return command switch
        {
            SegmentCommand.Write write => Write(write, context.Key, header, state),
            SegmentCommand.Create create => Create(create, context.Key, state),
            SegmentCommand.Update update => Update(update, context.Key, state),
            _ => Delete(context.Key, header, state),
        };
    }

    /// <inheritdoc/>
    protected override bool RunsOnFullDisk(in SegmentCommand command) => command is SegmentCommand.Delete;

    /// <summary>Writes a segment. The answer is the new header, because the writer may not know the old one.</summary>
    private static CommandOutcome Write(SegmentCommand.Write write, ReadOnlySpan<byte> key, DurableJournalHeader header, IStateTransaction state)
    {
        if (write.Replaces)
            DeleteSegments(key, header, state);
        var after = (write.Replaces
            ? new DurableJournalHeader(header.End, header.End + 1, write.Segment.Length, 0, write.Format)
            : header with { End = header.End + 1, AppendedBytes = header.AppendedBytes + write.Segment.Length, Format = write.Format }).Encode();
        state.Put(SegmentKeys.Segment(key, header.End), FieldWriter.Record((int)write.Segment.Length + 1).Rest(write.Segment.FirstSpan).ToArray());
        state.Put(key, after);
        return CommandOutcome.Ok(after);
    }

    private static CommandOutcome Create(SegmentCommand.Create create, ReadOnlySpan<byte> key, IStateTransaction state)
    {
        state.Put(key, DurableJournalHeader.Empty.Encode());
        if (create.Properties.Count > 0)
            state.Put(SegmentKeys.Properties(key), FieldWriter.Record().Properties(create.Properties).ToArray());
        return CommandOutcome.Ok();
    }

    /// <summary>Updates properties. The answer is the metadata after the update; empty if the journal does not exist or has another etag.</summary>
    private static CommandOutcome Update(SegmentCommand.Update update, ReadOnlySpan<byte> key, IStateTransaction state)
    {
        if (StoredJournal.Find(key, state) is not { } journal || (update.ExpectedETag != 0 && update.ExpectedETag != journal.ETag))
            return CommandOutcome.Ok();
        var properties = new Dictionary<string, string>(journal.Properties, StringComparer.Ordinal);
        foreach (var name in update.Removed)
            properties.Remove(name);
        foreach (var (name, value) in update.Set)
            properties[name] = value;
        if (properties.Count != journal.Properties.Count || properties.Except(journal.Properties).Any())
            state.Put(SegmentKeys.Properties(key), FieldWriter.Record().Properties(properties).ToArray());
        return CommandOutcome.Ok(StoredJournal.Find(key, state)!.EncodeMetadata());
    }

    private static CommandOutcome Delete(ReadOnlySpan<byte> key, DurableJournalHeader header, IStateTransaction state)
    {
        DeleteSegments(key, header, state);
        state.Delete(SegmentKeys.Properties(key));
        state.Delete(key);
        return CommandOutcome.Ok();
    }

    private static void DeleteSegments(ReadOnlySpan<byte> key, DurableJournalHeader header, IStateTransaction state)
    {
        for (var place = header.First; place < header.End; place++)
            state.Delete(SegmentKeys.Segment(key, place));
    }
}

/// <summary>A change of a journal: <c>format | kind | fields</c>.</summary>
internal abstract record SegmentCommand
{
    private const byte AppendKind = 1;
    private const byte ReplaceKind = 2;
    private const byte DeleteKind = 3;
    private const byte CreateKind = 4;
    private const byte UpdateKind = 5;

    /// <summary>Adds a segment.</summary>
    /// <param name="Replaces">True if the segment replaces all other segments.</param>
    /// <param name="Format">The key of the journal's format.</param>
    /// <param name="Segment">The bytes.</param>
    public sealed record Write(bool Replaces, string Format, ReadOnlySequence<byte> Segment) : SegmentCommand;

    /// <summary>Deletes the journal.</summary>
    public sealed record Delete : SegmentCommand;

    /// <summary>Creates a journal without segments. The expected version of the command is 0.</summary>
    public sealed record Create(IReadOnlyDictionary<string, string> Properties) : SegmentCommand;

    /// <summary>Changes properties.</summary>
    /// <param name="ExpectedETag">The expected etag of the journal; 0 for no condition.</param>
    /// <param name="Set">The properties to set.</param>
    /// <param name="Removed">The properties to remove.</param>
    public sealed record Update(long ExpectedETag, IReadOnlyDictionary<string, string> Set, IReadOnlyList<string> Removed) : SegmentCommand;

    /// <summary>Encodes the command.</summary>
    public ReadOnlyMemory<byte> Encode()
    {
        if (this is Write write)
        {
            var large = FieldWriter.Record(checked((int)write.Segment.Length + 64)).Byte(write.Replaces ? ReplaceKind : AppendKind).Text(write.Format);
            foreach (var piece in write.Segment)
                large.Rest(piece.Span);
            return large.WrittenMemory;
        }

        var writer = FieldWriter.Record();
        if (this is Create create)
            return writer.Byte(CreateKind).Properties(create.Properties).ToArray();
        if (this is not Update update)
            return writer.Byte(DeleteKind).ToArray();
        writer.Byte(UpdateKind).Int64(update.ExpectedETag).Properties(update.Set).Count(update.Removed.Count);
        foreach (var name in update.Removed)
            writer.Text(name);
        return writer.ToArray();
    }

    /// <summary>Decodes a command.</summary>
    public static SegmentCommand Decode(ref FieldReader reader)
    {
        var kind = reader.Byte();
        switch (kind)
        {
            case AppendKind or ReplaceKind:
                return new Write(kind == ReplaceKind, reader.Text(), new(reader.Rest()));
            case DeleteKind:
                return new Delete();
            case CreateKind:
                return new Create(reader.Properties());
            case UpdateKind:
                var (expected, set) = (reader.Int64(), reader.Properties());
                var removed = new string[reader.Count()];
                for (var i = 0; i < removed.Length; i++)
                    removed[i] = reader.Text();
                return new Update(expected, set, removed);
            default:
                throw new UnreadableStateException($"A command for a durable journal has the unknown kind {kind}.");
        }
    }
}

/// <summary>A journal without its segments.</summary>
/// <param name="Header">The header.</param>
/// <param name="Version">The version of the header.</param>
/// <param name="Properties">The properties that the application has set.</param>
/// <param name="ETag">The version of the header or of the properties, whichever is higher.</param>
internal sealed record StoredJournal(DurableJournalHeader Header, long Version, IReadOnlyDictionary<string, string> Properties, long ETag)
{
    /// <summary>Reads a journal; null if it does not exist.</summary>
    /// <exception cref="UnreadableStateException">A record has another format.</exception>
    public static StoredJournal? Find(ReadOnlySpan<byte> key, IStateReader state)
    {
        if (!state.TryGet(key, out var header))
            return null;
        if (!state.TryGet(SegmentKeys.Properties(key), out var properties))
            return new(DurableJournalHeader.Decode(header.Value), header.Version, new Dictionary<string, string>(), header.Version);
        var reader = FieldReader.Record(properties.Value);
        return new(DurableJournalHeader.Decode(header.Value), header.Version, reader.Properties(), Math.Max(header.Version, properties.Version));
    }

    /// <summary>Converts to Orleans' type.</summary>
    public IJournalMetadata ToMetadata() => ToMetadata(Header.Format, ETag, Properties);

    /// <summary>Encodes the metadata as the answer to a command.</summary>
    public byte[] EncodeMetadata() => FieldWriter.Record().Text(Header.Format).Int64(ETag).Properties(Properties).ToArray();

    /// <summary>Decodes the answer of <see cref="EncodeMetadata"/>.</summary>
    /// <exception cref="UnreadableStateException">The answer has another format.</exception>
    public static IJournalMetadata DecodeMetadata(ReadOnlyMemory<byte> answer)
    {
        var reader = FieldReader.Record(answer);
        return ToMetadata(reader.Text(), reader.Int64(), reader.Properties());
    }

    private static JournalMetadata ToMetadata(string format, long etag, IReadOnlyDictionary<string, string> properties) =>
        new(format.Length == 0 ? null : format, VersionETag.Format(etag), properties);
}

/// <summary>Writes and reads the properties of journals.</summary>
internal static class PropertyFields
{
    public static FieldWriter Properties(this FieldWriter writer, IReadOnlyDictionary<string, string> properties)
    {
        writer.Count(properties.Count);
        foreach (var (name, value) in properties)
            writer.Text(name).Text(value);
        return writer;
    }

    public static Dictionary<string, string> Properties(this ref FieldReader reader)
    {
        var properties = new Dictionary<string, string>(StringComparer.Ordinal);
        for (var left = reader.Count(); left > 0; left--)
            properties[reader.Text()] = reader.Text();
        return properties;
    }
}
