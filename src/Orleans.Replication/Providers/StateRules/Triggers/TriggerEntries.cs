using System.IO.Hashing;
using Orleans.Replication.Data;
using Orleans.Replication.Groups;
using Orleans.Replication.Jobs;
using Orleans.Replication.Providers.StateRules.Indexes;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.StateRules.Triggers;

/// <summary>The entry of a state that waits for a call.</summary>
/// <param name="Version">Changes only with the due time, or if the condition has ended and holds again.</param>
internal readonly record struct TriggerEntry(DateTimeOffset Due, long Version);

/// <summary>Reads the index of a trigger from the replica of a leader. The key of each entry is its due time.</summary>
internal sealed class TriggerEntries(JobRun run, DeclaredIndex index)
{
    private const int PageSize = 256;

    private readonly IndexKeys _keys = new(index.Index.Name);

    /// <summary>The start of the keys that change with the entry of a state, in the whole state of the group.</summary>
    public byte[] WatchedPrefix => field ??= [.. StateKeys.Table(IndexTable.TableName), .. _keys.Reverse([])];

    private StateSource Source => index.State.Source;

    /// <summary>Returns the entries with a due time in this period, including both ends.</summary>
    public static RecordRange RangeOf(IndexKeys keys, DateTimeOffset from, DateTimeOffset through) =>
        keys.Entries(IndexKeys.BoundOf(KeyCodec.Encode(from)), BoundAfter(through));

    public static DateTimeOffset DueAt(ReadOnlySpan<byte> position) => KeyCodec.Decode<DateTimeOffset>(IndexKeys.Split(position).Key);

    /// <summary>Returns the grain of a key with the <see cref="WatchedPrefix"/>; null for a row of a migration.</summary>
    public GrainId? GrainOf(ReadOnlySpan<byte> changedKey)
    {
        var state = changedKey[WatchedPrefix.Length..];
        return Source.IsState(state) ? Source.GrainOf(state) : null;
    }

    /// <returns>Null if the state of the grain does not wait.</returns>
    public TriggerEntry? Find(GrainId grain)
    {
        var key = _keys.Reverse(Source.KeyOf(grain.Key.AsSpan()));
        return run.Group.GetReader(IndexTable.TableName).TryGet(key, out var reverse) && Selection.Decode(reverse.Value) is [var due]
            ? new(KeyCodec.Decode<DateTimeOffset>(due), reverse.Version)
            : null;
    }

    /// <summary>Returns the first due time after a time; null if no entry is later.</summary>
    public DateTimeOffset? FindDueAfter(DateTimeOffset time)
    {
        var later = _keys.Entries(BoundAfter(time), end: null);
        foreach (var (key, _) in run.Group.GetReader(IndexTable.TableName).ScanRange(later.First, later.End))
            return DueAt(key.Span[_keys.PrefixBytes..]);
        return null;
    }

    /// <summary>Lists the grains with a due time in a period. Only one page is in memory.</summary>
    public IAsyncEnumerable<GrainId> ListAsync(DateTimeOffset from, DateTimeOffset through)
    {
        var range = RangeOf(_keys, from, through);
        var pages = run.PagesAsync(IndexTable.TableName, range.First.ToArray(), range.End, PageSize, (key, _) => GrainAt(key));
        return pages.SelectMany(page => page.Select(row => row.Value));
    }

    /// <summary>Returns a number that changes with the stored bytes of a state.</summary>
    public ulong HashOfState(GrainId grain) =>
        run.Group.GetReader(Source.Layout.Table).TryGet(Source.KeyOf(grain.Key.AsSpan()), out var state)
            ? XxHash3.HashToUInt64(state.Value.Span)
            : 0;

    /// <remarks>In a position, two zeros follow the key. So this bound is above all positions with that key.</remarks>
    private static byte[] BoundAfter(DateTimeOffset due) => [.. IndexKeys.BoundOf(KeyCodec.Encode(due)), 0, 1];

    private GrainId GrainAt(byte[] entry) => new(Source.GrainType, new IdSpan(IndexKeys.Split(entry.AsSpan(_keys.PrefixBytes)).GrainKey));
}
