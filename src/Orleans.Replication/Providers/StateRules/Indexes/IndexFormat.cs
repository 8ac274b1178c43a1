using System.Text;
using Orleans.Replication.Data;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Tables;

namespace Orleans.Replication.Providers.StateRules.Indexes;

/// <summary>The numbers are stored.</summary>
internal enum IndexPhase : byte
{
    /// <summary>Writes keep their entries, but older states may lack theirs.</summary>
    Building = 1,

    /// <summary>Each state has its entries, or is recorded as skipped.</summary>
    Ready = 2,

    /// <summary>The entries are wrong, and are being erased.</summary>
    Dropped = 3,
}

/// <summary>The record of an index or a feed in a group: <c>format | source | codec | phase | states done | next key</c>.</summary>
/// <param name="Codec">The <see cref="KeyCodec.Name"/> of its keys.</param>
internal sealed record IndexHeader(string Name, StateSource Source, string Codec, IndexPhase Phase)
{
    /// <summary>The number of records that the build has visited.</summary>
    public long Done { get; init; }

    /// <summary>The key in the table of the states at which the build continues.</summary>
    public ReadOnlyMemory<byte> Next { get; init; }

    /// <summary>The version of the record; 0 if it is not stored.</summary>
    public long Version { get; init; }

    /// <summary>For a query: the selector that this silo declares. It is not part of the record.</summary>
    public SelectorCode Selector { get; init; }

    public string Id => DeclaredIndex.IdOf(Name, Source, Codec);

    public IndexKeys Keys { get; } = new(Name);

    public static IndexHeader Decode(ReadOnlySpan<byte> key, ReadOnlyMemory<byte> record, long version)
    {
        var reader = FieldReader.Record(record);
        return new(Encoding.UTF8.GetString(key[1..]), StateSource.Read(ref reader), reader.Text(), (IndexPhase)reader.Byte())
        {
            Done = reader.Int64(),
            Next = reader.Rest().ToArray(),
            Version = version,
        };
    }

    /// <summary>Reads the local replica.</summary>
    public static IndexHeader? Find(Raft.RaftGroup group, string name) => Find(group.GetReader(IndexTable.TableName), name);

    public static IndexHeader? Find(Raft.IStateReader table, string name) =>
        new IndexKeys(name).Header is var key && table.TryGet(key, out var record)
            ? Decode(key, record.Value, record.Version)
            : null;

    /// <summary>Reads a header linearizably. Returns null also if the answering silo is too old to have the table.</summary>
    public static async Task<IndexHeader?> FindAsync(IGroupClient group, string table, string name, CancellationToken cancellationToken)
    {
        var key = new IndexKeys(name).Header;
        try
        {
            return await group.FindAsync(table, key, cancellationToken).ConfigureAwait(false) is { } record
                ? Decode(key, record.Value, record.Version)
                : null;
        }
        catch (ReplicationConfigurationException error) when (error.Message.Contains($"no table '{table}'", StringComparison.Ordinal))
        {
            return null;
        }
    }

    public static List<IndexHeader> AllIn(Raft.IStateReader table) =>
        [.. table.Scan(IndexKeys.Headers).Select(row => Decode(row.Key.Span, row.Value.Value, row.Value.Version))];

    public byte[] Encode() =>
        FieldWriter.Record().Rest(Source.Key).Text(Codec).Byte((byte)Phase).Int64(Done).Rest(Next.Span).ToArray();
}

/// <summary>The keys of the records of one index.</summary>
/// <remarks>
/// <code>
/// 0 | name                              the header
/// 1 | name | 0                          the fingerprint of the selector
/// 1 | name | 1 | key | 0 0 | grain key  an entry, without a value
/// 1 | name | 2 | key of the state       the reverse record: the keys of the state's entries, or nothing for a skipped state
/// 1 | name | 3 | key of the state       why the state is skipped
/// </code>
/// In an entry, each byte 0 of the key is followed by 255. So entries sort by their keys, whatever grain key follows.
/// </remarks>
internal sealed class IndexKeys(string name)
{
    public static readonly ReadOnlyMemory<byte> Headers = new byte[] { 0 };

    /// <summary>Follows the key in an entry.</summary>
    private static readonly ReadOnlyMemory<byte> KeyEnd = new byte[] { 0, 0 };

    private readonly byte[] _prefix = FieldWriter.Key().Byte(1).Text(name).ToKey();

    public byte[] Header => [0, .. Encoding.UTF8.GetBytes(name)];

    /// <summary>The start of all records but the header.</summary>
    public byte[] Records => _prefix;

    /// <summary>The record with the <see cref="SelectorCode"/>.</summary>
    public byte[] Selector => [.. _prefix, 0];

    /// <summary>The length of a key before its <see cref="PositionOf"/>, or before the key of its state.</summary>
    public int PrefixBytes => _prefix.Length + 1;

    /// <summary>Counts the entries of each key. The section of a count is the <see cref="BoundOf"/> of its key.</summary>
    public RecordCounting CountingByKey => new(PrefixBytes, KeyEnd);

    /// <summary>Returns the end of the key of an entry. All groups sort their entries by it.</summary>
    public static byte[] PositionOf(ReadOnlySpan<byte> key, ReadOnlySpan<byte> grainKey) =>
        [.. BoundOf(key), 0, 0, .. grainKey];

    /// <summary>Returns the position that comes before the entries of this key and of all higher ones.</summary>
    public static byte[] BoundOf(ReadOnlySpan<byte> key)
    {
        var (bound, length) = (new byte[key.Length + key.Count((byte)0)], 0);
        foreach (var next in key)
        {
            bound[length++] = next;
            if (next == 0)
                bound[length++] = byte.MaxValue;
        }

        return bound;
    }

    /// <summary>The inverse of <see cref="BoundOf"/>.</summary>
    public static byte[] KeyOf(ReadOnlySpan<byte> bound) => Split([.. bound, .. KeyEnd.Span]).Key;

    /// <summary>The inverse of <see cref="PositionOf"/>.</summary>
    public static (byte[] Key, byte[] GrainKey) Split(ReadOnlySpan<byte> position)
    {
        var at = position.IndexOf((byte)0);
        if (position[at + 1] == 0)
            return (position[..at].ToArray(), position[(at + 2)..].ToArray());
        List<byte> key = [.. position[..at]];
        for (; position[at..] is not [0, 0, ..]; at += position[at] == 0 ? 2 : 1)
            key.Add(position[at]);
        return ([.. key], position[(at + 2)..].ToArray());
    }

    public byte[] Entry(ReadOnlySpan<byte> position) => [.. _prefix, 1, .. position];

    /// <summary>Returns the entries from a position to before another one; to the last entry for null.</summary>
    public RecordRange Entries(byte[] first, byte[]? end) => new(Entry(first), end is null ? Reverse([]) : Entry(end));

    public byte[] Reverse(ReadOnlySpan<byte> state) => [.. _prefix, 2, .. state];

    /// <summary>Reads the reverse records of the states from one key through another, with one scan.</summary>
    /// <returns>The records by the keys of their states.</returns>
    public Dictionary<byte[], ReadOnlyMemory<byte>> ReadReverse(Raft.IStateReader entries, byte[] firstState, byte[] lastState)
    {
        Dictionary<byte[], ReadOnlyMemory<byte>> found = new(Raft.StateMachine.ByteKeyComparer.Instance);
        byte[] end = [.. Reverse(lastState), 0];
        foreach (var (key, reverse) in entries.ScanRange(Reverse(firstState), end))
            found[key[PrefixBytes..].ToArray()] = reverse.Value;
        return found;
    }

    public byte[] Skipped(ReadOnlySpan<byte> state) => [.. _prefix, 3, .. state];
}
