using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Tables;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Journals;

/// <summary>
/// The journals of a group: a header for each journal, and a record for each event. An append writes only its events and the header, so its cost does not depend on the length of the journal. A journal
/// is cleared in several steps, so that a long journal does not delay the group. After the first step, the journal is treated as empty.
/// </summary>
internal sealed class JournalTable(JournalFeed feed)
    : ProviderTable<JournalCommand>(TableName), IRemoteTable, IJournalTable, IPipelinedTable, ISpaceUser
{
    /// <summary>The table's name.</summary>
    public const string TableName = IJournalTable.TableName;

    /// <summary>Maximum number of events that one command removes.</summary>
    public const int ClearedAtOnce = 4096;

    /// <summary>The maximum size of the deletion of an event in the log, without the key of its journal.</summary>
    private const int DeletionBytes = 32;

    private const byte HeaderKind = 1;
    private const byte EventKind = 2;

    private bool _isReplaced;
    private long _lastCommand;

    /// <inheritdoc/>
    public JournalFeed Feed => feed;

    /// <inheritdoc/>
    public long LastCommand => Volatile.Read(ref _lastCommand);

    /// <summary>Gives every group this table.</summary>
    public static void Register(IServiceCollection services) =>
        GroupTables.Register(services, (provider, group) => new JournalTable(provider.GetRequiredService<GroupTables>().FeedOf(group)));

    /// <summary>The key of the header, which is also the key of every command.</summary>
    /// <exception cref="ArgumentException">The names are too long.</exception>
    public static byte[] Header(string provider, GrainId grain) => FieldWriter.Key().Text(provider).Grain(grain).Byte(HeaderKind).ToKey();

    /// <summary>The key of an event. As the end of a range, it excludes this event.</summary>
    /// <param name="header">The key of the header.</param>
    /// <param name="place">The number of events before this event.</param>
    public static byte[] Event(ReadOnlySpan<byte> header, long place) => FieldWriter.Key().Rest(header[..^1]).Byte(EventKind).Int64(place).ToArray();

    /// <summary>The key of the <see cref="JournalView"/>, after all possible events.</summary>
    public static byte[] View(ReadOnlySpan<byte> header) => Event(header, long.MaxValue);

    /// <inheritdoc/>
    public override void Changed(in RecordChange change)
    {
        if (!IsHeader(FieldReader.Key(change.Key)))
            return;

        // First the index, with a memory barrier. A caller that begins to collect at this moment, and misses the change, reads this index.
        Interlocked.Exchange(ref _lastCommand, change.Version);
        feed.Changed(change.Key, change.Version);
    }

    /// <summary>Remembers that the state was replaced. The changes in it were not reported.</summary>
    public override void Reset() => _isReplaced = true;

    /// <inheritdoc/>
    public override void Applied(long lastCommand)
    {
        Interlocked.Exchange(ref _lastCommand, lastCommand);
        if (!_isReplaced)
            return;
        _isReplaced = false;
        feed.AnyChanged(lastCommand);
    }

    /// <inheritdoc/>
    public override void NameRecords(ReadOnlySpan<byte> key, ReadOnlyMemory<byte> payload, INeededRecords needed)
    {
        if (needed.TryGet(key, out var header))
            needed.Add(Event(key, JournalHeader.Decode(header.Value).Count));
    }

    /// <inheritdoc/>
    protected override JournalCommand Decode(ref FieldReader payload) => JournalCommand.Decode(ref payload);

    /// <inheritdoc/>
    protected override bool Validate(in JournalCommand command, FieldReader key) =>
        IsHeader(key) && (command.IsView
            ? JournalView.Decode(command.Events[0]).Count > 0
            : (command.Batch == Guid.Empty) == (command.Events.Count == 0));

    /// <inheritdoc/>
    protected override CommandOutcome Apply(in JournalCommand command, in CommandContext context, IStateTransaction state)
    {
        JournalHeader? header = state.TryGet(context.Key, out var record) ? JournalHeader.Decode(record.Value) : null;
        if (command.IsView)
            return StoreView(command.Events[0], header, context.Key, state);
        return command.Events.Count > 0
            ? Append(command, header ?? new(context.Index, 0, false), context.Key, state)
            : Clear(header, context.Key, context.MaxCommandBytes ?? int.MaxValue, state);
    }

    /// <inheritdoc/>
    protected override bool RunsOnFullDisk(in JournalCommand command) => command.Events.Count == 0;

    private static bool IsHeader(FieldReader key)
    {
        key.Skip();
        key.SkipGrain();
        return key.Left == 1 && key.Byte() == HeaderKind;
    }

    /// <summary>Appends events. Rejects the command while the journal is being cleared.</summary>
    private static CommandOutcome Append(in JournalCommand command, JournalHeader header, ReadOnlySpan<byte> key, IStateTransaction state)
    {
        if (header.Clearing)
            return CommandOutcome.Rejected();
        if (header.Count > int.MaxValue - command.Events.Count)
            throw new InvalidOperationException($"The journal is full. It has {header.Count} events.");

        for (var i = 0; i < command.Events.Count; i++)
            state.Put(Event(key, header.Count + i), new JournalEvent(i == 0 ? command.Batch : Guid.Empty, command.Events[i]).Encode());
        state.Put(key, (header with { Count = header.Count + command.Events.Count }).Encode());
        return CommandOutcome.Ok();
    }

    /// <summary>Rejects a view of another journal, which was cleared.</summary>
    private static CommandOutcome StoreView(ReadOnlyMemory<byte> record, JournalHeader? found, ReadOnlySpan<byte> key, IStateTransaction state)
    {
        var view = JournalView.Decode(record);
        if (found is not { Clearing: false } header || header.Incarnation != view.Incarnation || header.Count < view.Count)
            return CommandOutcome.Rejected();
        state.Put(View(key), record.Span);
        return CommandOutcome.Ok();
    }

    /// <summary>Removes the last events of the journal. The answer is the number of remaining events.</summary>
    private static CommandOutcome Clear(JournalHeader? found, ReadOnlySpan<byte> key, int maxBytes, IStateTransaction state)
    {
        var left = 0L;
        if (found is { } header)
        {
            state.Delete(View(key));
            left = Math.Max(0, header.Count - Math.Clamp(maxBytes / (key.Length + DeletionBytes), 1, ClearedAtOnce));
            for (var place = left; place < header.Count; place++)
                state.Delete(Event(key, place));
            if (left == 0)
                state.Delete(key);
            else
                state.Put(key, (header with { Count = left, Clearing = true }).Encode());
        }

        return CommandOutcome.Ok(FieldWriter.Record().Int64(left).ToArray());
    }
}

/// <summary>A change of a journal: <c>format | batch | number of events | events</c>.</summary>
/// <param name="Batch">Identifies the events. A writer recognizes them by this id when the answer was lost.</param>
/// <param name="Events">The events to append. An empty list clears the journal.</param>
internal readonly record struct JournalCommand(Guid Batch, IReadOnlyList<ReadOnlyMemory<byte>> Events)
{
    /// <summary>Maximum bytes of a command, without its events.</summary>
    public const int HeaderBytes = 32;

    /// <summary>Maximum bytes that are stored with each event in a command.</summary>
    public const int EventHeaderBytes = 5;

    /// <summary>A command that removes the last events, at most <see cref="JournalTable.ClearedAtOnce"/>.</summary>
    public static ReadOnlyMemory<byte> Clear { get; } = new JournalCommand(Guid.Empty, []).Encode();

    /// <summary>True if the only item is a <see cref="JournalView"/> to store.</summary>
    public bool IsView => Batch == Guid.Empty && Events.Count == 1;

    /// <summary>Encodes the command.</summary>
    public ReadOnlyMemory<byte> Encode()
    {
        var writer = FieldWriter.Record(HeaderBytes + Events.Sum(stored => EventHeaderBytes + stored.Length)).Guid(Batch).Count(Events.Count);
        foreach (var stored in Events)
            writer.Bytes(stored.Span);
        return writer.WrittenMemory;
    }

    /// <summary>Decodes the command.</summary>
    public static JournalCommand Decode(ref FieldReader reader)
    {
        var batch = reader.Guid();
        var events = new ReadOnlyMemory<byte>[reader.Count()];
        for (var i = 0; i < events.Length; i++)
            events[i] = reader.Bytes();
        return new(batch, events);
    }
}

/// <summary>The header record of a journal. Its version changes with every append, and each append expects the current version. An empty journal has no header.</summary>
/// <param name="Incarnation">The index of the command that started the journal. The index changes when the journal is cleared and started again.</param>
/// <param name="Count">The number of events.</param>
/// <param name="Clearing">True while the journal is being cleared: some events were removed, and the others will be.</param>
internal readonly record struct JournalHeader(long Incarnation, long Count, bool Clearing)
{
    /// <summary>Encodes the record.</summary>
    public byte[] Encode() => FieldWriter.Record().Int64(Incarnation).Int64(Count).Byte(Clearing ? (byte)1 : (byte)0).ToArray();

    /// <summary>Decodes the record.</summary>
    /// <exception cref="UnreadableStateException">The record has another format.</exception>
    public static JournalHeader Decode(ReadOnlyMemory<byte> record)
    {
        var reader = FieldReader.Record(record);
        return new(reader.Int64(), reader.Int64(), reader.Byte() != 0);
    }
}

/// <summary>The record of a snapshot of a view.</summary>
/// <param name="Incarnation">That of the <see cref="JournalHeader"/>.</param>
/// <param name="Count">The number of events in the view.</param>
/// <param name="Builder">Names the code that has built the view.</param>
/// <param name="Bytes">The view, serialized by Orleans.</param>
internal readonly record struct JournalView(long Incarnation, long Count, string Builder, ReadOnlyMemory<byte> Bytes)
{
    /// <summary>Encodes the record.</summary>
    public byte[] Encode() => FieldWriter.Record().Int64(Incarnation).Int64(Count).Text(Builder).Rest(Bytes.Span).ToArray();

    /// <summary>Decodes the record.</summary>
    /// <exception cref="UnreadableStateException">The record has another format.</exception>
    public static JournalView Decode(ReadOnlyMemory<byte> record)
    {
        var reader = FieldReader.Record(record);
        return new(reader.Int64(), reader.Int64(), reader.Text(), reader.Rest());
    }
}

/// <summary>The record of an event.</summary>
/// <param name="Batch">The id of the batch, for the first event of a batch; empty for the other events.</param>
/// <param name="Bytes">The event, serialized by the provider's serializer.</param>
internal readonly record struct JournalEvent(Guid Batch, ReadOnlyMemory<byte> Bytes)
{
    /// <summary>Encodes the record.</summary>
    public byte[] Encode() => FieldWriter.Record(JournalCommand.HeaderBytes + Bytes.Length).Guid(Batch).Rest(Bytes.Span).ToArray();

    /// <summary>Decodes the record.</summary>
    /// <exception cref="UnreadableStateException">The record has another format.</exception>
    public static JournalEvent Decode(ReadOnlyMemory<byte> record)
    {
        var reader = FieldReader.Record(record);
        return new(reader.Guid(), reader.Rest());
    }
}
