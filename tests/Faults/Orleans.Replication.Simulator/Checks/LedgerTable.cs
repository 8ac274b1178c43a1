using System.Buffers;
using System.Buffers.Binary;

namespace Orleans.Replication.Simulator;

/// <summary>
/// The table that all clients use. Each command gets the next number, and is stored under it. So every answer names
/// one place in one history, and checking it needs no search.
/// </summary>
/// <param name="isOther">Whether the replica that opens has another history, which no client may see.</param>
internal sealed class LedgerTable(History history, Machine machine, Func<bool>? isOther = null)
    : IReplicatedTable, IGrainTable, IPipelinedTable
{
    public const string TableName = "ledger";

    private const byte Entry = (byte)'e';

    /// <summary>Bytes that cannot be compressed, for large commands.</summary>
    private static readonly Lazy<byte[]> Noise = new(() =>
    {
        var noise = new byte[33 << 20];
        new Random(0).NextBytes(noise);
        return noise;
    });

    /// <summary>The last number that this replica has reported.</summary>
    private long _last;
    private bool _isOther;

    /// <summary>The key of the record with the last number.</summary>
    public static ReadOnlySpan<byte> Head => "head"u8;

    public string Name => TableName;

    /// <summary>Creates a command of about this size. The table stores its bytes.</summary>
    public static Command Write(long id, int bytes)
    {
        var payload = new byte[Math.Max(bytes, sizeof(long))];
        if (bytes > sizeof(long))
            Noise.Value.AsSpan((int)(id * 7919 % (1 << 20)), bytes).CopyTo(payload);
        BinaryPrimitives.WriteInt64LittleEndian(payload, id);
        return new Command(TableName, Head.ToArray(), payload);
    }

    public static long ReadHead(IStateReader state) => state.TryGet(Head, out var head) ? BitConverter.ToInt64(head.Value.Span) : 0;

    /// <summary>Returns the write with this number; null if the state has none.</summary>
    public static Mark? Read(IStateReader state, long number) =>
        state.TryGet(KeyOf(number), out var record) ? Mark.Decode(record.Value.Span) : null;

    /// <summary>No record belongs to a grain, so the data of providers may leave the group.</summary>
    public RecordOwner? FindOwner(ReadOnlySpan<byte> key) => null;

    public CommandOutcome Apply(in CommandContext context, IStateTransaction state)
    {
        var mark = new Mark(BitConverter.ToInt64(context.Payload.Span), ReadHead(state) + 1);
        state.Put(Head, BitConverter.GetBytes(mark.Number));
        state.Put(KeyOf(mark.Number), mark.Encode());
        if (context.Payload.Length > sizeof(long))
            state.Put([(byte)'b', .. BitConverter.GetBytes(mark.Id)], context.Payload.Span);
        return CommandOutcome.Ok(BitConverter.GetBytes(mark.Number));
    }

    public void Load(IStateReader state) => (_last, _isOther) = (ReadHead(state), isOther?.Invoke() == true);

    public void Changed(in RecordChange change)
    {
        if (_isOther || change.Key[0] != Entry || change.Value is not { } value)
            return;
        var mark = Mark.Decode(value.ToArray());
        history.OnApplied(machine, mark, change.Version, previous: _last);
        _last = mark.Number;
    }

    private static byte[] KeyOf(long number) => [Entry, .. BitConverter.GetBytes(number)];
}

/// <summary>A write with its number in the history. Its bytes can be found in a log file without parsing that.</summary>
internal readonly record struct Mark(long Id, long Number)
{
    private const int Bytes = 24;

    private static ReadOnlySpan<byte> Magic => "<ledger>"u8;

    public static Mark Decode(ReadOnlySpan<byte> bytes) => new(BitConverter.ToInt64(bytes[8..]), BitConverter.ToInt64(bytes[16..]));

    public static void Find(ReadOnlySpan<byte> bytes, List<Mark> found)
    {
        while (bytes.IndexOf(Magic) is >= 0 and var at && bytes.Length - at >= Bytes)
        {
            found.Add(Decode(bytes[at..]));
            bytes = bytes[(at + Bytes)..];
        }
    }

    public byte[] Encode() => [.. Magic, .. BitConverter.GetBytes(Id), .. BitConverter.GetBytes(Number)];
}
