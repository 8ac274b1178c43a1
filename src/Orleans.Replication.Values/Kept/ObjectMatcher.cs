using System.Runtime.CompilerServices;
using Orleans.Replication.Serialization.Records;

namespace Orleans.Replication.Serialization.Kept;

/// <summary>What is known of the way in which a new state was made from the stored one.</summary>
internal enum StateOrigin
{
    /// <summary>The new root may be a changed copy, or stand for something else.</summary>
    Unknown,

    /// <summary>The caller has named the version that it has edited.</summary>
    Edit,

    /// <summary>Orleans has copied each object, and a transaction has changed the copies.</summary>
    DeepCopy,
}

/// <summary>
/// Finds the predecessor of each object of a new state in the former state. The object inherits its unknown members. Objects are
/// paired only on evidence, and <see cref="RemovedObjects"/> judges the rest. The time is linear in the size of the state.
/// docs/internals/kept-members.md has the rules and their reasons.
/// </summary>
internal sealed class ObjectMatcher
{
    private readonly StateOrigin _origin;
    private readonly Func<object, RecordNode?> _findFormer;
    private readonly Dictionary<RecordNode, RecordNode> _predecessors = [];
    private readonly HashSet<RecordNode> _succeeded = [];
    private readonly HashSet<RecordNode> _visited = [];

    /// <summary>The former object and the member that had each part. A part of several objects shows nothing.</summary>
    private readonly Dictionary<RecordNode, (RecordNode Owner, string Member)> _holders = [];

    /// <summary>For a new object: the one former object whose parts it has, if it looks like a copy of that object.</summary>
    private readonly Dictionary<RecordNode, RecordNode> _originals = [];

    /// <summary>The former objects that are paired only because of their content.</summary>
    private readonly HashSet<RecordNode> _pairedByContent = [];

    /// <summary>The new objects with two possible predecessors. No later rule pairs them.</summary>
    private readonly HashSet<RecordNode> _ambiguous = [];

    /// <summary>A former and a new object have the same value here if one stands where the other stood.</summary>
    private readonly Dictionary<RecordNode, object> _places = [];

    /// <param name="findFormer">Returns the node that an object or a text had in the former record, or before a save removed it.</param>
    public ObjectMatcher(RecordNode formerState, RecordNode state, StateOrigin origin, Func<object, RecordNode?> findFormer)
    {
        _origin = origin;
        _findFormer = findFormer;
        Former = formerState.FindObjects();
        Objects = state.FindObjects();
        foreach (var node in Objects)
        {
            if (node.Value is not null && findFormer(node.Value) is { } same)
                Pair(node, same);
        }

        // Most saves only change or remove objects.
        if (!Objects.Exists(IsNew))
            return;

        // In a cycle, a digest depends on where its computation begins.
        _ = (formerState.Digest, state.Digest, formerState.TextDigest, state.TextDigest);
        if (IsNew(state) && state.Class == formerState.Class && IsEditedRoot(state, formerState))
            Pair(state, formerState);
        PairByParts();
        PairUnique(node => node.GuidId, (node, former) => !node.Resets(former));
        PairUnique(node => node.Digest == 0 ? null : new(node.Class!, "", node.Digest), (_, former) => _pairedByContent.Add(former));
        VisitPlace(state, formerState, isOnlyReplacement: true);
    }

    public List<RecordNode> Former { get; }

    public List<RecordNode> Objects { get; }

    /// <summary>True for a former root that the caller has edited, by its own statement.</summary>
    public bool WasEdited(RecordNode former) => _origin == StateOrigin.Edit && former == Former[0] && former.Class == Objects.FirstOrDefault()?.Class;

    /// <summary>The predecessor of each new node that has one.</summary>
    public IReadOnlyDictionary<RecordNode, RecordNode> Predecessors => _predecessors;

    /// <summary>True for a new object with members that has no predecessor.</summary>
    public bool IsNew(RecordNode node) => node.Class is not null && !_predecessors.ContainsKey(node);

    /// <summary>True for a former object with members that has no successor.</summary>
    public bool HasLeft(RecordNode former) => former.Class is not null && !_succeeded.Contains(former);

    /// <returns>Null if nothing of the other state is in the same place.</returns>
    public object? PlaceOf(RecordNode node) => _places.GetValueOrDefault(node);

    /// <summary>Returns the former objects of its class from which a new object has a text or an inner object.</summary>
    /// <param name="onlyDecoded">True ignores the parts that the application may have from elsewhere, such as constants.</param>
    public IEnumerable<RecordNode> FindSources(RecordNode node, bool onlyDecoded)
    {
        foreach (var (member, part) in node.Parts)
        {
            var former = _predecessors.GetValueOrDefault(part) ?? (part.Value is string text ? _findFormer(text) : null);
            if (former is not null && (former.IsDecoded || !onlyDecoded) && _holders.TryGetValue(former, out var holder)
                && holder.Member == member && holder.Owner.Class == node.Class)
                yield return holder.Owner;
        }
    }

    /// <summary>An edit form may change each text. But a root that also has another Guid may stand for something else.</summary>
    private bool IsEditedRoot(RecordNode state, RecordNode former) => _origin switch
    {
        StateOrigin.Edit => !former.IsDistinctive || !former.SetMembers.All(state.Changes) || !former.SetMembers.Any(one => one.Declared.IsGuid),
        _ => _origin == StateOrigin.DeepCopy,
    };

    private void Pair(RecordNode node, RecordNode former)
    {
        if (_ambiguous.Contains(node))
            return;
        _predecessors[node] = former;
        _succeeded.Add(former);
    }

    /// <summary>A copy has the very texts and objects of its original, in the members that it does not change.</summary>
    private void PairByParts()
    {
        foreach (var owner in Former.Where(one => one.Class is not null))
        {
            foreach (var (member, part) in owner.Parts.Where(one => one.Node is { Uses: 1, IsBlank: false }))
                _holders[part] = (owner, member);
        }

        var sources = Objects.Where(IsNew).ToDictionary(node => node, node => FindSources(node, onlyDecoded: true).ToHashSet());
        var claims = sources.Values.SelectMany(found => found).CountBy(former => former).ToDictionary();
        foreach (var (node, found) in sources.Where(one => one.Value.Count == 1))
        {
            var former = found.Single();
            if (claims[former] > 1 || !(node.Class!.IsChangedByCopy || _origin == StateOrigin.DeepCopy || node.OnlyAdjusts(former)))
                continue;
            _originals[node] = former;
            if (HasLeft(former))
                Pair(node, former);
        }
    }

    /// <summary>Pairs a new object and one that has left if no other such object has their key.</summary>
    private void PairUnique(Func<RecordNode, MemberValue?> keyOf, Func<RecordNode, RecordNode, bool> accepts)
    {
        var left = Former.Where(HasLeft).ToLookup(keyOf);
        foreach (var same in Objects.Where(IsNew).ToLookup(keyOf))
        {
            if (same.Key is not null && same.Count() == 1 && left[same.Key].Count() == 1 && accepts(same.First(), left[same.Key].First()))
                Pair(same.First(), left[same.Key].First());
        }
    }

    /// <summary>Visits the root, the value of a member, or the value under a key.</summary>
    /// <param name="former">What the predecessor of the owner had there.</param>
    private void VisitPlace(RecordNode node, RecordNode? former, bool isOnlyReplacement)
    {
        if (former is not null && node.Class is not null && node.Class == former.Class)
            DistrustContent(node, former);
        if (former is not null && IsNew(node) && node.Class == former.Class)
        {
            _places[node] = former;
            _places[former] = former;

            // After "Done.Add(Current); Current = new()", the values have gone with their object. Only a copy gets them too.
            var isReplaced = HasLeft(former) || former.Uses > 1;
            var isEqual = node.Digest == former.Digest && (isReplaced || node.Digest != 0);
            if (isEqual || _originals.GetValueOrDefault(node) == former || (isReplaced && isOnlyReplacement && LooksLikeCopy(node, former)))
                Pair(node, former);
        }

        Visit(node, former);
    }

    /// <summary>For the only replacement in a place. The binary format shares equal texts, so other objects may have the part too.</summary>
    private static bool LooksLikeCopy(RecordNode node, RecordNode former) =>
        node.OnlyAdjusts(former) || (node.Class!.IsChangedByCopy && node.HasDecodedPartOf(former));

    /// <summary>
    /// Undoes a pair by content if the object may as well be an adjusted copy of the one in whose place it stands. For example, the
    /// stocks 5 and 4 of two articles become 4 and 3.
    /// </summary>
    private void DistrustContent(RecordNode node, RecordNode inPlace)
    {
        if (_predecessors.GetValueOrDefault(node) is not { } equal || equal == inPlace || !_pairedByContent.Contains(equal)
            || !(HasLeft(inPlace) || _pairedByContent.Contains(inPlace)) || !node.OnlyAdjusts(inPlace))
            return;
        _predecessors.Remove(node);
        _succeeded.Remove(equal);
        _ambiguous.Add(node);
    }

    /// <param name="inPlace">A collection has nothing to inherit. So its items are compared with those that were in its place.</param>
    private void Visit(RecordNode node, RecordNode? inPlace)
    {
        if (!node.IsObject || !_visited.Add(node))
            return;
        RuntimeHelpers.EnsureSufficientExecutionStack();
        var former = _predecessors.GetValueOrDefault(node) ?? (node.Class is null ? inPlace : null);
        foreach (var (name, member) in node.Members ?? [])
            VisitPlace(member.Node, former?.Members?.GetValueOrDefault(name)?.Node, isOnlyReplacement: true);
        if (node.Items is [{ Key: not null }, ..])
            VisitEntries(node.Items, former?.Items is [{ Key: not null }, ..] ? former.Items : []);
        else if (node.Items is not null)
            VisitItems(node.Items.ConvertAll(item => item.Value), former?.Items?.ConvertAll(item => item.Value) ?? []);
    }

    private void VisitEntries(List<ItemNodes> entries, List<ItemNodes> formerEntries)
    {
        var byKey = formerEntries.DistinctBy(entry => entry.Key!.Digest).ToDictionary(entry => entry.Key!.Digest);
        var places = entries.ConvertAll(entry => (Entry: entry, Former: byKey.GetValueOrDefault(entry.Key!.Digest)));
        foreach (var (entry, former) in places.Where(one => one.Former.Value is not null))
        {
            if (IsNew(entry.Value) && HasLeft(former.Value) && entry.Value.Class == former.Value.Class && entry.Value.Digest == former.Value.Digest)
                Pair(entry.Value, former.Value);
        }

        PairAdjusted(
            entries.ConvertAll(entry => entry.Value), formerEntries.ConvertAll(entry => entry.Value),
            places.Where(one => one.Former.Value is not null).Select(one => (one.Entry.Value, one.Former.Value)));
        foreach (var (entry, former) in places)
        {
            VisitPlace(entry.Key!, former.Key, isOnlyReplacement: false);
            VisitPlace(entry.Value, former.Value, isOnlyReplacement: false);
        }
    }

    private void VisitItems(List<RecordNode> items, List<RecordNode> former)
    {
        // Equal items in another order are a sorted list, unless each is only one number.
        var isSorted = !items.Exists(IsNew) && !former.Exists(HasLeft);
        foreach (var (item, inPlace) in items.Count == former.Count ? items.Zip(former) : [])
        {
            if (item.Class is not null && item.Class == inPlace.Class && (!isSorted || item.SetMembers.Count() == 1))
                DistrustContent(item, inPlace);
        }

        if (items.TrueForAll(_predecessors.ContainsKey))
        {
            items.ForEach(item => Visit(item, inPlace: null));
            return;
        }

        PairEqualItems(items, former);
        var anchors = items.Select(_predecessors.GetValueOrDefault).Intersect(former).ToHashSet();
        var formerGaps = FindGaps(former, item => anchors.Contains(item) ? item : null);
        var gaps = FindGaps(items, item => _predecessors.GetValueOrDefault(item) is { } same && anchors.Contains(same) ? same : null);
        Dictionary<RecordNode, RecordNode> replaced = [];
        foreach (var (between, gap) in gaps)
        {
            var formerGap = formerGaps.GetValueOrDefault(between) ?? [];
            foreach (var item in gap.Concat(formerGap))
                _places[item] = gap;

            // An item that has moved away leaves no place to take.
            var left = formerGap.FindAll(item => !_succeeded.Contains(item));
            var added = gap.FindAll(item => !_predecessors.ContainsKey(item));
            foreach (var (item, inPlace) in added.Count == left.Count ? added.Zip(left) : [])
                replaced[item] = inPlace;
        }

        PairAdjusted(items, former, replaced.Select(pair => (pair.Key, pair.Value)));
        foreach (var item in items)
            Visit(item, replaced.GetValueOrDefault(item));
    }

    /// <summary>Returns the runs of objects between the items that both lists have. Null stands for an end of the list.</summary>
    private static Dictionary<(RecordNode? After, RecordNode? Before), List<RecordNode>> FindGaps(
        List<RecordNode> items, Func<RecordNode, RecordNode?> anchorOf)
    {
        Dictionary<(RecordNode?, RecordNode?), List<RecordNode>> gaps = [];
        RecordNode? after = null;
        List<RecordNode> gap = [];
        foreach (var item in items.Where(item => item.IsObject).Append(null))
        {
            var anchor = item is null ? null : anchorOf(item);
            if (item is not null && anchor is null)
            {
                gap.Add(item);
                continue;
            }

            if (gap.Count > 0)
                gaps[(after, anchor)] = gap;
            after = anchor;
            gap = [];
        }

        return gaps;
    }

    /// <summary>Items with equal content can only be told apart while their number and their distances stay the same.</summary>
    private void PairEqualItems(List<RecordNode> items, List<RecordNode> former)
    {
        // An equal list may be a copy of one that has stayed.
        var isEqual = items.Select(item => item.Digest).SequenceEqual(former.Select(item => item.Digest));
        var left = former.Index().Where(one => isEqual || HasLeft(one.Item)).ToLookup(one => (one.Item.Class, one.Item.Digest));
        foreach (var same in items.Index().Where(one => IsNew(one.Item)).ToLookup(one => (one.Item.Class, one.Item.Digest)))
        {
            var pairs = same.Zip(left[same.Key]).ToList();
            if (same.Count() == left[same.Key].Count() && pairs.DistinctBy(pair => pair.First.Index - pair.Second.Index).Count() == 1)
                pairs.ForEach(pair => Pair(pair.First.Item, pair.Second.Item));
        }
    }

    /// <summary>
    /// Pairs the items of a collection that only adjust those in whose places they stand. If several items were replaced, they may
    /// have been renumbered or exchanged. Then each needs texts of its own, and no value that only another of them had.
    /// </summary>
    private void PairAdjusted(List<RecordNode> items, List<RecordNode> former, IEnumerable<(RecordNode Item, RecordNode InPlace)> places)
    {
        var left = former.FindAll(HasLeft);
        var isOnly = left.Count == 1 && items.Count(IsNew) == 1;
        var texts = former.Where(item => item.Class is not null).CountBy(item => item.TextDigest).ToDictionary();
        var owners = left.SelectMany(item => item.SetValues, (item, value) => (item, value)).ToLookup(one => one.value, one => one.item);
        foreach (var (item, inPlace) in places)
        {
            if (!IsNew(item) || !HasLeft(inPlace) || item.Class != inPlace.Class
                || !(isOnly ? LooksLikeCopy(item, inPlace) : item.OnlyAdjusts(inPlace)))
                continue;
            var hasOwnTexts = item.TextDigest != 0 && texts[item.TextDigest] == 1;
            if (isOnly || (hasOwnTexts && !item.SetValues.Any(value => owners[value].Count() == 1 && owners[value].First() != inPlace)))
                Pair(item, inPlace);
        }
    }
}
