using System.Buffers;
using System.Buffers.Binary;
using System.Text;

namespace Orleans.Replication.Raft.Model;

/// <summary>
/// The commands of a bulk load. They write records of any table without running that table's code, and raise the group's
/// counter and time above those of the data's source. Every group has this table in addition to the tables in its options.
/// </summary>
/// <remarks>
/// <code>
/// load:   key: the table. Payload: flags u8, guard table (bytes), guard key (bytes), guard version varint, then for each record:
///         key (bytes), kind u8, version varint, expected version + 1 varint, value (bytes)
/// raise:  no key. Payload and record: counter i64, time in ticks i64
/// </code>
/// </remarks>
internal sealed class LoadTable : IReplicatedTable, IPrefetchedTable
{
    public const string TableName = "raft-load";

    /// <summary>The maximum size of a record in a command or in the log, without its key and its value.</summary>
    public const int RecordOverheadBytes = 40;

    /// <summary>No counter is raised above this. It leaves more numbers than a group can use.</summary>
    public const long MaxCounter = 1L << 62;

    private const byte Deleted = 0;
    private const byte Written = 1;
    private const byte Appended = 2;

    private (long Counter, DateTimeOffset Time)? _raised;

    public string Name => TableName;

    /// <summary>
    /// Creates a command that changes all these records, or none. It is rejected if a condition fails; see
    /// <see cref="ConflictsIn"/>. The caller is responsible for the format of keys and values.
    /// </summary>
    public static Command Load(string table, IReadOnlyList<LoadedRecord> records, LoadFlags flags = LoadFlags.None, LoadGuard? guard = null)
    {
        var payload = new ArrayBufferWriter<byte>(records.Sum(record => record.Bytes) + 256);
        payload.Write([(byte)flags]);
        payload.WriteBytes(Encoding.UTF8.GetBytes(guard?.Table ?? string.Empty));
        payload.WriteBytes((guard?.Key ?? default).Span);
        payload.WriteVarint((ulong)(guard?.Version ?? 0));
        foreach (var record in records)
        {
            payload.WriteBytes(record.Key.Span);
            payload.Write([record.Value is null ? Deleted : record.Appends ? Appended : Written]);
            payload.WriteVarint((ulong)record.Version);
            payload.WriteVarint((ulong)((record.ExpectedVersion ?? -1) + 1));
            payload.WriteBytes(record.Value.GetValueOrDefault().Span);
        }

        return new(TableName, Encoding.UTF8.GetBytes(table), payload.WrittenMemory);
    }

    /// <summary>
    /// Creates a command after which new versions are above <paramref name="counter"/>, and the group's time is at least
    /// <paramref name="time"/>. All tables are reset, so a watch from an earlier version is told that changes are missing.
    /// </summary>
    public static Command Raise(long counter, DateTimeOffset time)
    {
        var payload = new byte[2 * sizeof(long)];
        BinaryPrimitives.WriteInt64LittleEndian(payload, counter);
        BinaryPrimitives.WriteInt64LittleEndian(payload.AsSpan(sizeof(long)), time.UtcTicks);
        return new(TableName, default, payload);
    }

    /// <summary>
    /// Returns the positions of the records whose condition has failed. A rejected load without any has failed its
    /// <see cref="LoadGuard"/>.
    /// </summary>
    public static IReadOnlyList<int> ConflictsIn(in CommandResult result)
    {
        List<int> positions = [];
        for (var cursor = new SpanCursor(result.Payload); !cursor.AtEnd;)
            positions.Add((int)cursor.ReadVarint());
        return positions;
    }

    /// <summary>True for a load. Its key is the table that it changes.</summary>
    public static bool IsLoad(in CommandFormat command) => !command.Key.IsEmpty && IsOwn(command);

    /// <summary>Returns the limits that an accepted command has set; null for any other command.</summary>
    public static (long Counter, DateTimeOffset Time)? RaisedBy(in CommandFormat command) =>
        command.Key.IsEmpty && IsOwn(command) ? ReadRaise(command.Payload.Span) : null;

    /// <exception cref="LogFormatException">The payload is malformed.</exception>
    public static (LoadFlags Flags, LoadGuard? Guard, List<LoadedRecord> Records) Decode(ReadOnlyMemory<byte> payload)
    {
        var cursor = new SpanCursor(payload);
        var flags = (LoadFlags)cursor.ReadByte();
        var guard = new LoadGuard(Encoding.UTF8.GetString(cursor.ReadBytes().Span), cursor.ReadBytes(), (long)cursor.ReadVarint());
        List<LoadedRecord> records = [];
        while (!cursor.AtEnd)
        {
            var (key, kind) = (cursor.ReadBytes(), cursor.ReadByte());
            var (version, expected, value) = ((long)cursor.ReadVarint(), (long)cursor.ReadVarint(), cursor.ReadBytes());
            if (kind > Appended || version < 0 || expected < 0 || key.Length > CommandFormat.MaxKeyBytes)
                throw new LogFormatException($"Record {records.Count + 1} of a load is malformed.");
            records.Add(new(key, kind == Deleted ? default(ReadOnlyMemory<byte>?) : value, version, expected == 0 ? null : expected - 1)
            {
                Appends = kind == Appended,
            });
        }

        return (flags, guard.Table.Length == 0 ? null : guard, records);
    }

    /// <summary>True if the command needs no space: it raises, or it only deletes.</summary>
    public static bool FreesSpace(in Command command) =>
        command.Key.IsEmpty || Decode(command.Payload).Records.All(record => record.Value is null);

    /// <summary>Returns the limits that the last change has set, once; null after any other change. For replicas.</summary>
    public (long Counter, DateTimeOffset Time)? TakeRaise()
    {
        var raised = _raised;
        _raised = null;
        return raised;
    }

    /// <summary>Runs a raise. The evaluator runs a load itself, on the records of the other table.</summary>
    public CommandOutcome Apply(in CommandContext context, IStateTransaction state)
    {
        if (ReadRaise(context.Payload.Span) is null)
            throw new ArgumentException($"The counter of a group can be raised to at most {MaxCounter}.");
        state.Put(context.Key, context.Payload.Span);
        return CommandOutcome.Ok();
    }

    public void NameRecords(ReadOnlySpan<byte> key, ReadOnlyMemory<byte> payload, INeededRecords needed)
    {
        if (key.IsEmpty)
            return;
        var table = needed.Of(Encoding.UTF8.GetString(key));
        foreach (var record in Decode(payload).Records)
            table.Add(record.Key.Span);
    }

    public void Changed(in RecordChange change) => _raised = change.Value is { } value ? ReadRaise(value.ToArray()) : null;

    private static bool IsOwn(in CommandFormat command) => command.Table.Span.SequenceEqual("raft-load"u8);

    private static (long Counter, DateTimeOffset Time)? ReadRaise(ReadOnlySpan<byte> value) =>
        value.Length == 2 * sizeof(long)
        && BinaryPrimitives.ReadInt64LittleEndian(value) is >= 0 and <= MaxCounter and var counter
        && BinaryPrimitives.ReadInt64LittleEndian(value[sizeof(long)..]) is >= 0 and var ticks && ticks <= DateTime.MaxValue.Ticks
            ? (counter, new DateTimeOffset(ticks, TimeSpan.Zero))
            : null;
}

/// <summary>A change of one record by a load.</summary>
/// <param name="Key">The key in its table.</param>
/// <param name="Value">The new value; null deletes the record.</param>
/// <param name="Version">
/// 0 gives the record a new version. Otherwise it keeps this one, which must be below the group's counter: raise that first.
/// Watches report such a change with another version, so raise again before the data serves.
/// </param>
/// <param name="ExpectedVersion">The version that the record must have now; 0 if it must not exist; null for no condition.</param>
internal readonly record struct LoadedRecord(
    ReadOnlyMemory<byte> Key, ReadOnlyMemory<byte>? Value, long Version = 0, long? ExpectedVersion = null)
{
    /// <summary>True to add the value to the end of the record, which must exist. For a record that is larger than a command.</summary>
    public bool Appends { get; init; }

    /// <summary>The maximum size in a command.</summary>
    public int Bytes => Key.Length + Value.GetValueOrDefault().Length + LoadTable.RecordOverheadBytes;

    /// <summary>Creates a deletion.</summary>
    public static LoadedRecord Delete(ReadOnlyMemory<byte> key, long? expectedVersion = null) => new(key, null, 0, expectedVersion);
}

/// <summary>A record of any table that must have a version, or the whole load is rejected. It keeps a former loader out.</summary>
internal sealed record LoadGuard(string Table, ReadOnlyMemory<byte> Key, long Version);

/// <summary>The options of a load. The numbers are sent between members.</summary>
[Flags]
internal enum LoadFlags : byte
{
    None = 0,

    /// <summary>Also changes records that the group's <see cref="ICommandGuard"/> protects.</summary>
    PastFences = 1,

    /// <summary>Skips the records whose condition fails, and changes the others.</summary>
    SkipConflicts = 2,
}
