using System.Collections;
using System.Runtime.CompilerServices;
using Orleans.Replication.Serialization.Classes;
using Entry = (object? Key, object? Value);

namespace Orleans.Replication.Serialization.RoundTrips;

// Collections: only their items and their comparers count.
internal sealed partial class ValueComparison
{
    private const string ReservedKey = "has a key that JSON uses itself, such as $id or $type. Put a prefix before keys from users.";

    /// <summary>The pairs of items that one comparison may try in <see cref="Align"/>, and the largest collection for that.</summary>
    private const int MaxTrials = 2000, MaxAligned = 32;

    private int _trials;

    private string OtherComparer => "would be read with another comparer. Normalize the keys, as with ToLowerInvariant(), and use the "
        + $"default comparer. {_rules.RemedyForComparer}";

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
        var ofItems = inner with { Union = null, MayBeChanged = inner.MayBeChanged && (hasOtherCount || !IsReversedStack(pair, entries, copies)) };
        difference ??= CompareComparers(pair, inner, entries, copies) ?? CompareEntries(pair, ofItems, entries, copies);
        if (difference is null || _search is not null)
            return difference;
        if (entries.Exists(entry => entry.Key is string text && !Scalars.IsKept(text)))
            return new(inner.Member, HalfCharacter);
        var isReserved = _rules.ReservesKeys && pair.Value is IDictionary && entries.Exists(entry => Scalars.IsReservedKey(entry.Key as string));
        return isReserved ? new(inner.Member, ReservedKey) : difference;
    }

    /// <summary>Both JSON libraries do that by themselves, so it is never taken for the work of a callback.</summary>
    private bool IsReversedStack(Pair pair, List<Entry> entries, List<Entry> copies) => pair.Type.IsStack && entries.Count > 1
        && entries.Index().All(one => IsSame(one.Item, copies[^(one.Index + 1)]));

    private ValueDifference? CompareComparers(Pair pair, Place inner, List<Entry> entries, List<Entry> copies)
    {
        var ofCopy = ComparerOf(pair.Copy);
        if (!Comparers.AreEqual(ComparerOf(pair.Value), ofCopy))
        {
            var isOnPurpose = inner.MayBeChanged && ofCopy is not null && !MayBeInitial(inner, one => Comparers.AreEqual(ComparerOf(one), ofCopy));
            return isOnPurpose ? null : Report(inner, OtherComparer);
        }

        // An ordinal comparer counts as the default only while it gives the same order.
        var hasOtherOrder = pair.Type.IsSorted && entries is [{ Key: string }, ..]
            && !entries.Select(one => one.Key).SequenceEqual(copies.Select(one => one.Key))
            && entries.Select(one => one.Key).ToHashSet().SetEquals(copies.Select(one => one.Key));
        return hasOtherOrder ? Report(inner, OtherComparer) : null;

        object? ComparerOf(object collection) => Comparers.In(collection, _rules.Of(collection.GetType()).Comparer);
    }

    /// <summary>
    /// Moves each copy to the position of an equal item. The changed items then meet each other. Otherwise a sort could hide a loss,
    /// because the wrong partner looks like a change on purpose.
    /// </summary>
    private void Align(List<Entry> entries, List<Entry> copies)
    {
        var open = Enumerable.Range(0, entries.Count).ToList();
        for (var at = 0; at < entries.Count; at++)
        {
            var entry = entries[at];
            var found = open.OrderBy(other => other != at).FirstOrDefault(other => _trials++ < MaxTrials && IsSame(entry, copies[other]), -1);
            if (found < 0)
                continue;
            (copies[at], copies[found]) = (copies[found], copies[at]);
            open.Remove(at);
        }
    }

    private ValueDifference? CompareEntries(Pair pair, Place inner, List<Entry> entries, List<Entry> copies)
    {
        ILookup<object?, Entry>? byKey = null;
        var candidates = new Candidates(copies);
        var hasKeys = pair.Type.IsUnordered || pair.Value is IDictionary;
        var keepsOrder = !inner.MayBeChanged && (!pair.Type.IsUnordered || pair.Copy.GetType().Is(TypeTraits.KeepsOrder));
        if (!keepsOrder && _outer is null && pair.Value is not IDictionary && entries.Count == copies.Count && entries.Count is > 1 and <= MaxAligned)
            Align(entries, copies);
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
            || item.Candidates.Entries.Exists(other => IsSame(item.Entry, other));
        return item.HasMoved.Value || HasMoved(item.Outer);
    }

    private bool IsSame(Entry entry, Entry other)
    {
        return AreSame(entry.Key, other.Key) && AreSame(entry.Value, other.Value);

        bool AreSame(object? value, object? copy) => RuntimeHelpers.TryEnsureSufficientExecutionStack()
            && new ValueComparison(_rules, this, _isLimited) { SkipsGuesses = true }.Find(value, copy) is null;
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
