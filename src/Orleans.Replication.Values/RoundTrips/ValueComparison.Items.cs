using System.Collections;
using System.Runtime.CompilerServices;
using Orleans.Replication.Serialization.Classes;
using Entry = (object? Key, object? Value);

namespace Orleans.Replication.Serialization.RoundTrips;

// Collections: only their items and their comparers count.
internal sealed partial class ValueComparison
{
    private const string ReservedKey = "has a key that JSON uses itself, such as $id or $type. Put a prefix before keys from users.";

    private const string OtherComparer = "would be read with another comparer. Normalize the keys, as with ToLowerInvariant(), and use "
        + "the default comparer. Or let the member's initializer set the comparer, and fill that collection in place of a new one.";

    private int MaxItems => _isLimited && _limit is not null ? WorkLimit.MaxItems : int.MaxValue;

    /// <summary>Returns the items of a collection. An item of a set or of a list is its own key.</summary>
    /// <returns>Null if the collection throws, as a default <c>ArraySegment</c> does.</returns>
    private List<Entry>? EntriesOf(object collection)
    {
        List<Entry> entries = [];
        try
        {
            if (collection is IDictionary dictionary)
            {
                for (var entry = dictionary.GetEnumerator(); entries.Count < MaxItems && entry.MoveNext();)
                    entries.Add((entry.Key, entry.Value));
            }
            else
            {
                entries.AddRange(((IEnumerable)collection).Cast<object?>().Take(MaxItems).Select(item => (item, (object?)null)));
            }
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            return null;
        }

        if (_isLimited)
            _limit?.SpendItems(entries.Count);
        return entries;
    }

    private ValueDifference? CompareItems(Pair pair, Place inner)
    {
        if (EntriesOf(pair.Value) is not { } entries)
            return null;
        var copies = EntriesOf(pair.Copy) ?? [];
        var hasOtherCount = entries.Count != copies.Count || pair.HasOtherCount;
        var difference = hasOtherCount ? ReportValue(pair.Value, copies is [] ? null : pair.Copy, inner) : null;
        difference ??= CompareComparers(pair, inner) ?? CompareEntries(pair, inner with { Union = null }, entries, copies);
        if (difference is null || _search is not null)
            return difference;
        if (entries.Exists(entry => entry.Key is string text && !Scalars.IsKept(text)))
            return new(inner.Member, HalfCharacter);
        var isReserved = _rules.ReservesKeys && pair.Value is IDictionary && entries.Exists(entry => Scalars.IsReservedKey(entry.Key as string));
        return isReserved ? new(inner.Member, ReservedKey) : difference;
    }

    private ValueDifference? CompareComparers(Pair pair, Place inner)
    {
        var comparer = Comparers.In(pair.Value, pair.Type.Comparer);
        var ofCopy = Comparers.In(pair.Copy, _rules.Of(pair.Copy.GetType()).Comparer);
        return Comparers.AreEqual(comparer, ofCopy) || (inner.MayBeChanged && ofCopy is not null) ? null : Report(inner, OtherComparer);
    }

    private ValueDifference? CompareEntries(Pair pair, Place inner, List<Entry> entries, List<Entry> copies)
    {
        ILookup<object?, Entry>? byKey = null;
        var candidates = new Candidates(copies);
        var hasKeys = pair.Type.IsUnordered || pair.Value is IDictionary;
        var keepsOrder = !inner.MayBeChanged && (!pair.Type.IsUnordered || pair.Copy.GetType().Is(TypeTraits.KeepsOrder));
        for (var at = 0; at < entries.Count; at++)
        {
            var entry = entries[at];
            var partner = copies.ElementAtOrDefault(at);
            var isCertain = at < copies.Count && (keepsOrder || (hasKeys && Equals(entry.Key, partner.Key)));
            if (hasKeys && (pair.Type.IsUnordered || !keepsOrder) && !Equals(entry.Key, partner.Key))
            {
                byKey ??= copies.ToLookup(copy => copy.Key);
                isCertain = byKey.Contains(entry.Key) || (isCertain && copies.Count < MaxItems);
                partner = byKey[entry.Key].DefaultIfEmpty(partner).First();
            }

            // Code has added or removed items, or the partner is beyond the limit.
            if (!isCertain && (entries.Count != copies.Count || copies.Count == MaxItems))
                continue;
            var place = isCertain ? inner : inner with { Item = new(entry, candidates, inner.Item) };
            if ((Compare(entry.Key, partner.Key, place) ?? Compare(entry.Value, partner.Value, place)) is { } difference)
                return difference;
        }

        return null;
    }

    /// <summary>True if an item, or one around it, has an equal one elsewhere in the copy. The guessed partner was wrong then.</summary>
    private bool HasMoved(Guess? item)
    {
        if (item is null)
            return false;
        item.HasMoved ??= item.Candidates.Searches++ >= Candidates.MaxSearches
            || item.Candidates.Entries.Exists(other => IsSame(item.Entry.Key, other.Key) && IsSame(item.Entry.Value, other.Value));
        return item.HasMoved.Value || HasMoved(item.Outer);

        // This comparison has seen the guessed pair, which must not count as equal.
        bool IsSame(object? value, object? other) => RuntimeHelpers.TryEnsureSufficientExecutionStack()
            && (value is null || other is null || !_seen.Contains(new(value, other, null!, default)))
            && new ValueComparison(_rules, this, _isLimited).Find(value, other) is null;
    }

    /// <summary>The items in the copy of a collection.</summary>
    private sealed class Candidates(List<Entry> entries)
    {
        /// <summary>Each search reads the whole collection. A fault of a class shows in its first items.</summary>
        public const int MaxSearches = 8;

        public List<Entry> Entries => entries;

        public int Searches { get; set; }
    }

    /// <summary>An item that is paired by its position, although a callback may have sorted the items, or their order is random.</summary>
    private sealed class Guess(Entry entry, Candidates candidates, Guess? outer)
    {
        public Entry Entry => entry;

        public Candidates Candidates => candidates;

        public Guess? Outer => outer;

        public bool? HasMoved { get; set; }
    }
}
