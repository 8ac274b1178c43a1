using System.IO.Compression;
using System.Text;
using Orleans.Replication.Groups.Tables;

namespace Orleans.Replication.Serialization.Contracts;

/// <summary>A break that nobody has accepted.</summary>
/// <param name="Build">The hash of the contract that has the break, or has inherited it.</param>
/// <param name="Permit">The value of <c>CatalogChanges</c> that accepts it.</param>
internal sealed record OpenBreak(long Build, string Permit, string Text);

/// <summary>What the cluster has noted of one state.</summary>
/// <param name="Served">The hashes of the contracts that have served. The last one is current.</param>
/// <param name="Packed">The text of the current contract with its retired members, compressed.</param>
internal sealed record CatalogContract(IReadOnlyList<long> Served, IReadOnlyList<OpenBreak> Breaks, ReadOnlyMemory<byte> Packed)
{
    private const int MaxTextBytes = 16 << 20;

    public long Current => Served[^1];

    /// <summary>The break of the current contract; null if it has none.</summary>
    public OpenBreak? Break => Breaks.FirstOrDefault(open => open.Build == Current);

    public static bool AreSame(CatalogContract? one, CatalogContract? other) => one is null || other is null
        ? one == other
        : one.Served.SequenceEqual(other.Served) && one.Breaks.SequenceEqual(other.Breaks)
            && one.Packed.Span.SequenceEqual(other.Packed.Span);

    public static byte[] Pack(ContractSet contract)
    {
        using var packed = new MemoryStream();
        using (var deflate = new DeflateStream(packed, CompressionLevel.Fastest, leaveOpen: true))
            deflate.Write(Encoding.UTF8.GetBytes(ContractText.Write(contract)));
        return packed.ToArray();
    }

    /// <summary>Reads <c>format | count | hash* | count | (hash | permit | text)* | packed</c>.</summary>
    public static CatalogContract Decode(ReadOnlyMemory<byte> record)
    {
        var reader = FieldReader.Record(record);
        var served = new long[reader.Count()];
        for (var i = 0; i < served.Length; i++)
            served[i] = reader.Int64();
        var breaks = new OpenBreak[reader.Count()];
        for (var i = 0; i < breaks.Length; i++)
            breaks[i] = new(reader.Int64(), reader.Text(), reader.Text());
        return new(served, breaks, reader.Rest().ToArray());
    }

    public byte[] Encode()
    {
        var writer = FieldWriter.Record().Count(Served.Count);
        foreach (var hash in Served)
            writer.Int64(hash);
        writer.Count(Breaks.Count);
        foreach (var (build, permit, text) in Breaks)
            writer.Int64(build).Text(permit).Text(text);
        return writer.Rest(Packed.Span).ToArray();
    }

    /// <param name="known">The result shares the types that are the same in this set. A comparison skips those.</param>
    /// <returns>Null if the contract was too large to note, or if a later release has written lines that this one lacks.</returns>
    public ContractSet? Unpack(ContractSet? known = null)
    {
        try
        {
            using var deflate = new DeflateStream(new ReadOnlyMemoryStream(Packed), CompressionMode.Decompress);
            using var text = new MemoryStream();
            var buffer = new byte[16 << 10];
            while (text.Length <= MaxTextBytes && deflate.Read(buffer) is > 0 and var read)
                text.Write(buffer, 0, read);
            return text.Length is 0 or > MaxTextBytes
                ? null
                : ContractText.Parse(Encoding.UTF8.GetString(text.GetBuffer(), 0, (int)text.Length), known ?? new());
        }
        catch (Exception error) when (error is FormatException or InvalidDataException)
        {
            return null;
        }
    }
}
