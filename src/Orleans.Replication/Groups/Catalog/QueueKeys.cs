using Orleans.Replication.Groups.Tables;
using Orleans.Runtime;

namespace Orleans.Replication.Groups.Catalog;

/// <summary>
/// The keys of the logs of stream providers. They are in the table of collections, with the owner <c>sys.stream/PROVIDER/NAME</c>.
/// The logs with events have numbers as names. Before cluster version 4, all were a part of <c>states/GROUP</c>.
/// </summary>
internal static class QueueKeys
{
    /// <summary>
    /// Added to a version. It puts new events above the tokens of providers that count from 0. Do not lower it.
    /// </summary>
    public const long FirstEventOffset = 1L << 32;

    public static readonly GrainType Owner = GrainType.Create("sys.stream");

    /// <summary>The start of the keys of all providers.</summary>
    public static readonly byte[] Prefix = FieldWriter.Key().Bytes(Owner.AsSpan()).ToArray();

    private const int MaxDigits = 3;

    /// <remarks>In braces, only the name would decide the shard. So they are escaped.</remarks>
    public static GrainId OwnerOf(string provider, string log) => GrainId.Create(Owner, $"{Uri.EscapeDataString(provider)}/{log}");

    public static bool Contains(string table, ReadOnlySpan<byte> key) =>
        table == ICollectionsTable.TableName && key.StartsWith(Prefix);

    /// <summary>True for the positions of the subscribers that rewind in a queue.</summary>
    public static bool IsOfRewinds(ReadOnlySpan<byte> key) => key.StartsWith(Prefix) && key.IndexOf("/rewinds-"u8) >= 0;

    /// <summary>Returns the starts of the keys of a provider's events. A key has the length of its name, and other logs have longer names.</summary>
    public static byte[][] PrefixesOf(string provider) =>
    [
        .. Enumerable.Range(1, MaxDigits)
            .Select(digits => FieldWriter.Key().Grain(OwnerOf(provider, new('0', digits))).ToArray()[..^digits]),
    ];
}
