namespace Orleans.Replication.Cli;

/// <summary>Some items of a list, and those that have replaced them. One of the two counts may be 0.</summary>
internal readonly record struct ListEdit(int BeforeStart, int BeforeCount, int AfterStart, int AfterCount);

/// <summary>
/// Finds the items that two versions of a list do not share, in linear time. So an insert at the front is one edit, although
/// it moves all items. The edits are always complete, but not always the fewest.
/// </summary>
internal static class ListAlignment
{
    /// <param name="before">The hashes of the former items.</param>
    /// <param name="after">The hashes of the present items.</param>
    public static List<ListEdit> Find(ReadOnlySpan<ulong> before, ReadOnlySpan<ulong> after)
    {
        var start = before.CommonPrefixLength(after);
        while (Math.Min(before.Length, after.Length) > start && before[^1] == after[^1])
        {
            before = before[..^1];
            after = after[..^1];
        }

        // In a list with many equal items, such as counters, a changed item looks like one that has moved.
        var shifted = Align(before, after, start, maySkip: true);
        var inPlace = Align(before, after, start, maySkip: false);
        return CostOf(shifted) < CostOf(inPlace) ? shifted : inPlace;
    }

    private static int CostOf(List<ListEdit> edits) => edits.Sum(edit => Math.Max(edit.BeforeCount, edit.AfterCount));

    private static List<ListEdit> Align(ReadOnlySpan<ulong> before, ReadOnlySpan<ulong> after, int start, bool maySkip)
    {
        var inBefore = new Positions(maySkip ? before : [], start);
        var inAfter = new Positions(maySkip ? after : [], start);
        List<ListEdit> edits = [];
        var old = start;
        var now = start;
        while (old < before.Length && now < after.Length)
        {
            var removed = 0;
            var added = 0;
            if (before[old] != after[now])
            {
                // Skip to the nearer item that both lists have. If neither item comes again, one has replaced the other.
                var toRemove = inBefore.DistanceTo(after[now], old);
                var toAdd = inAfter.DistanceTo(before[old], now);
                removed = toRemove <= toAdd ? 1 : 0;
                added = toAdd < toRemove || toRemove == int.MaxValue ? 1 : 0;
                Add(edits, new(old, removed, now, added));
            }

            old += added > removed ? 0 : 1;
            now += removed > added ? 0 : 1;
        }

        if (old < before.Length || now < after.Length)
            Add(edits, new(old, before.Length - old, now, after.Length - now));
        return edits;
    }

    private static void Add(List<ListEdit> edits, ListEdit edit)
    {
        if (edits is [.., var last] && last.BeforeStart + last.BeforeCount == edit.BeforeStart)
            edits[^1] = new(
                last.BeforeStart, last.BeforeCount + edit.BeforeCount, last.AfterStart, last.AfterCount + edit.AfterCount);
        else
            edits.Add(edit);
    }

    /// <summary>The positions of each item in a list that is read from its start to its end.</summary>
    private sealed class Positions
    {
        private readonly Dictionary<ulong, int> _first = [];
        private readonly int[] _next;

        public Positions(ReadOnlySpan<ulong> items, int start)
        {
            _next = new int[items.Length];
            for (var position = items.Length - 1; position >= start; position--)
            {
                _next[position] = _first.GetValueOrDefault(items[position], int.MaxValue);
                _first[items[position]] = position;
            }
        }

        /// <returns><see cref="int.MaxValue"/> if the item does not come again.</returns>
        public int DistanceTo(ulong item, int from)
        {
            if (!_first.TryGetValue(item, out var position))
                return int.MaxValue;
            while (position < from)
                position = _next[position];
            _first[item] = position;
            return position == int.MaxValue ? int.MaxValue : position - from;
        }
    }
}
