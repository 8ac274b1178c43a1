using System.Runtime.CompilerServices;

namespace Orleans.Replication.Serialization.Kept;

/// <summary>
/// Finds the predecessor of each object of a new record in the former record. The object inherits its unknown members.
/// docs/internals/kept-members.md has the rules and their reasons.
/// </summary>
internal sealed class Succession
{
    private readonly List<RecordNode> _former;
    private readonly Func<object, RecordNode?> _findFormer;
    private readonly Dictionary<RecordNode, RecordNode> _predecessors = [];
    private readonly HashSet<RecordNode> _succeeded = [];
    private readonly HashSet<RecordNode> _visited = [];

    /// <summary>The former objects that may have been replaced by a changed copy.</summary>
    private readonly List<RecordNode> _doubts = [];

    /// <summary>The former object with the same content, for each new one. Empty unless the value shares no object with the record.</summary>
    private readonly Dictionary<RecordNode, RecordNode> _twins = [];
    private readonly HashSet<RecordNode> _twinned = [];

    /// <param name="findFormer">Returns the node that an object had in the former record, or before a save removed it.</param>
    /// <param name="isDecoded">True for a text or an object that was read from a record, and not made by the application.</param>
    public Succession(RecordNode formerState, RecordNode state, Func<object, RecordNode?> findFormer, Func<object, bool> isDecoded)
    {
        _former = formerState.FindObjects();
        _findFormer = findFormer;
        var objects = state.FindObjects();
        foreach (var node in objects)
        {
            if (findFormer(node.Value!) is { } same)
                Pair(node, same);
        }

        PairCopies(objects, FindParts(isDecoded));
        if (_predecessors.Count == 0)
            FindTwins(objects);
        if (state.Value is not null && formerState.Value is not null && state.Class == formerState.Class)
            Pair(state, formerState);
        Visit(state, atPlace: null);
    }

    /// <summary>The predecessor of each new node that has one.</summary>
    public IReadOnlyDictionary<RecordNode, RecordNode> Predecessors => _predecessors;

    /// <summary>The former objects without a successor.</summary>
    public IEnumerable<RecordNode> Removed => _former.Where(node => !_succeeded.Contains(node));

    /// <summary>Describes a value that belongs to one of the new objects or to none; null if there is no such value.</summary>
    public string? FindDoubt() => _doubts.Select(FindValue).FirstOrDefault(found => found is not null);

    /// <summary>Describes a needed value that goes away with a former object; null if there is none.</summary>
    public string? FindValue(RecordNode removed)
    {
        HashSet<RecordNode> seen = [];
        var waiting = new Stack<RecordNode>([removed]);
        while (waiting.TryPop(out var node))
        {
            if (_succeeded.Contains(node) || !seen.Add(node))
                continue;
            if (node.Unknown?.Find(member => member.IsNeeded && !member.Field.Node.IsBlank) is { } member)
                return $"{node.Class!.Type.Name}.{member.Name}";
            foreach (var child in node.Children)
                waiting.Push(child);
        }

        return null;
    }

    private static ulong DigestOf(RecordNode node, string member) => node.Members?.GetValueOrDefault(member)?.Node.Digest ?? 0;

    /// <returns>The members of two objects of one class, and how many of them have one value that is not blank.</returns>
    private static (int All, int Equal) CountMembers(RecordNode one, RecordNode other)
    {
        var names = (one.Members?.Keys.AsEnumerable() ?? []).Union(other.Members?.Keys.AsEnumerable() ?? []).ToList();
        return (names.Count, names.Count(name => DigestOf(one, name) is not 0 and var digest && digest == DigestOf(other, name)));
    }

    /// <summary>The member that probably identifies an item: <c>Id</c>, or else the first one. Null if it is blank.</summary>
    private static (Type Class, string Member, ulong Digest)? KeyOf(RecordNode item)
    {
        var name = item.Members?.Keys.FirstOrDefault(IsOwnId) ?? item.Members?.Keys.FirstOrDefault();
        return name is null || DigestOf(item, name) == 0 ? null : (item.Class!.Type, name, DigestOf(item, name));
    }

    private static bool IsOwnId(string member) => member.TrimStart('_').Equals("Id", StringComparison.OrdinalIgnoreCase);

    /// <summary>A first member such as <c>ProductId</c> counts too.</summary>
    private static bool IsId(string member) => IsOwnId(member) || member.EndsWith("Id", StringComparison.Ordinal);

    /// <summary>Returns each node whose key no other one has.</summary>
    private static Dictionary<TKey, RecordNode> IndexUnique<TKey>(IEnumerable<(TKey Key, RecordNode Node)> nodes)
        where TKey : notnull =>
        nodes.GroupBy(one => one.Key, one => one.Node).Where(same => same.Count() == 1).ToDictionary(same => same.Key, same => same.First());

    private static IEnumerable<(string Member, ulong Digest)> ValuesOf(RecordNode item) =>
        from member in item.Members?.AsEnumerable() ?? []
        where member.Value.Node.Digest != 0
        select (member.Key, member.Value.Node.Digest);

    /// <summary>Returns the index of each item whose key no other item has.</summary>
    private static Dictionary<(Type Class, string Member, ulong Digest), int> IndexKeys(List<RecordNode> items) =>
        Enumerable.Range(0, items.Count).GroupBy(at => KeyOf(items[at])).Where(same => same.Key is not null && same.Count() == 1)
            .ToDictionary(same => same.Key!.Value, same => same.First());

    /// <summary>False for two items that have several members, one of them a text, and agree in none.</summary>
    private static bool MayBeCopy(RecordNode item, RecordNode former)
    {
        var (all, equal) = CountMembers(item, former);
        var hasOtherText = former.Members!.Any(
            member => member.Value.Node.Value is string or Guid && DigestOf(item, member.Key) != member.Value.Node.Digest);
        var isAllSet = all > 1 && former.Members!.Count == all && former.Members.Values.All(member => !member.Node.IsBlank);
        return equal > 0 || !hasOtherText || !isAllSet;
    }

    private void Pair(RecordNode node, RecordNode former)
    {
        _predecessors[node] = former;
        _succeeded.Add(former);
    }

    private bool IsNew(RecordNode node) => node is { Fields: not null, Value: not null } && !_predecessors.ContainsKey(node);

    private bool IsLeft(RecordNode former) => former is { Fields: not null, Value: not null } && !_succeeded.Contains(former);

    /// <summary>Returns the members of former objects that have each decoded text or object.</summary>
    private ILookup<object, (RecordNode Owner, string Member)> FindParts(Func<object, bool> isDecoded)
    {
        var parts = from owner in _former
                    from member in owner.Members?.AsEnumerable() ?? []
                    where member.Value.Node is { IsBlank: false, Value: { } value } && isDecoded(value)
                    select (Value: member.Value.Node.Value!, Place: (owner, member.Key));
        return parts.ToLookup(part => part.Value, part => part.Place, (IEqualityComparer<object>)ReferenceEqualityComparer.Instance);
    }

    /// <summary>
    /// A copy, as from <c>with</c>, has the very texts and objects of its original in the members that it keeps. A part that
    /// other members share proves less, because it may have come from there.
    /// </summary>
    private void PairCopies(List<RecordNode> objects, ILookup<object, (RecordNode Owner, string Member)> parts)
    {
        List<(RecordNode Copy, RecordNode Original)> found = [];
        foreach (var node in objects.Where(node => node.Members is not null && IsNew(node)))
        {
            HashSet<RecordNode> proven = [];
            HashSet<RecordNode> likely = [];
            foreach (var (name, field) in node.Members!.Where(member => member.Value.Node.Value is not null))
            {
                var places = parts[field.Node.Value!];
                var alike = places.Where(place => place.Member == name && place.Owner.Class == node.Class).Take(2).ToList();
                if (alike is [var (owner, _)] && IsLeft(owner))
                    (places.Count() == 1 ? proven : likely).Add(owner);
            }

            if (proven.Count == 1)
                found.Add((node, proven.Single()));
            else
                _doubts.AddRange(proven.Concat(likely));
        }

        foreach (var copies in found.GroupBy(pair => pair.Original, pair => pair.Copy))
        {
            if (copies.Count() == 1)
                Pair(copies.First(), copies.Key);
            else
                _doubts.Add(copies.Key);
        }
    }

    /// <summary>A value that was decoded anew, as for <c>WriteAsync</c>, shows only by its content that an object has moved.</summary>
    private void FindTwins(List<RecordNode> objects)
    {
        var former = IndexContents(_former);
        foreach (var (content, node) in IndexContents(objects))
        {
            if (!former.TryGetValue(content, out var twin))
                continue;
            _twins[node] = twin;
            _twinned.Add(twin);
        }

        static Dictionary<(StoredClass? Class, ulong Digest), RecordNode> IndexContents(List<RecordNode> nodes) =>
            IndexUnique(nodes.Where(node => node is { Members: not null, Digest: not 0 }).Select(node => ((node.Class, node.Digest), node)));
    }

    /// <summary>Returns the predecessor of a new object that no other rule has paired; null if it has none, or if that is in doubt.</summary>
    private RecordNode? FindPredecessor(RecordNode node, RecordNode? atPlace)
    {
        var twin = _twins.GetValueOrDefault(node) is { } same && IsLeft(same) ? same : null;
        if (atPlace is null || !TakesPlaceOf(node, atPlace))
            return twin;
        if (twin == atPlace || (twin is null && !_twinned.Contains(atPlace)))
            return atPlace;

        // Either objects have moved, or each was changed in its place to what another one was.
        _doubts.AddRange(twin is null ? [atPlace] : [atPlace, twin]);
        return null;
    }

    /// <param name="atPlace">What the predecessor of the owner had in this member, or under this key.</param>
    private void Visit(RecordNode node, RecordNode? atPlace)
    {
        RuntimeHelpers.EnsureSufficientExecutionStack();
        var found = IsNew(node) ? FindPredecessor(node, atPlace) : null;
        if (found is not null)
            Pair(node, found);
        if (!_visited.Add(node) && found is null)
            return;
        var former = _predecessors.GetValueOrDefault(node);
        if (node.Entries is not null && former?.Entries is not null)
            PairValues(node.Entries, former.Entries);
        foreach (var (name, field) in node.Members?.AsEnumerable() ?? [])
            Visit(field.Node, former?.Members?.GetValueOrDefault(name)?.Node);
        foreach (var (key, value) in node.Entries?.AsEnumerable() ?? [])
            Visit(value, former?.Entries?.GetValueOrDefault(key));
        if (node.Items is not null && former?.Items is not null)
            PairItems(node, former);
        foreach (var item in node.Items ?? [])
            Visit(item, atPlace: null);
    }

    /// <summary>After <c>Done.Add(Current); Current = new()</c>, the values have gone with their object, and must not double.</summary>
    private bool TakesPlaceOf(RecordNode node, RecordNode former) =>
        former.Value is not null && node.Class == former.Class
        && (IsLeft(former) || former.Uses > 1 || (CountMembers(node, former) is var (all, equal) && 2 * equal >= all));

    /// <summary>A changed copy may stand under another key. Its own id shows that, unless other values have it too.</summary>
    private void PairValues(Dictionary<object, RecordNode> entries, Dictionary<object, RecordNode> formerEntries)
    {
        List<RecordNode> values = [.. entries.Values];
        List<RecordNode> former = [.. formerEntries.Values];
        if (!values.Exists(IsNew) || !former.Exists(IsLeft))
            return;
        var keys = IndexKeys(values);
        foreach (var (key, formerAt) in IndexKeys(former))
        {
            if (IsOwnId(key.Member) && keys.TryGetValue(key, out var at) && IsNew(values[at]) && IsLeft(former[formerAt]))
                Pair(values[at], former[formerAt]);
        }
    }

    private void PairItems(RecordNode list, RecordNode formerList)
    {
        var items = list.Items!;
        var former = formerList.Items!;
        if (!items.Exists(IsNew) || !former.Exists(IsLeft))
            return;
        var isRebuilt = !ReferenceEquals(list.Value, formerList.Value)
            && !items.Exists(item => item.Value is not null && _findFormer(item.Value) is not null);
        PairEqualItems(items, former);

        var keys = IndexKeys(items);
        var owners = IndexUnique(from item in former.Where(IsLeft) from value in ValuesOf(item) select (value, item));
        foreach (var (key, formerAt) in IndexKeys(former))
        {
            if (!keys.TryGetValue(key, out var at) || !IsNew(items[at]) || !IsLeft(former[formerAt]))
                continue;
            if (IsId(key.Member) || (at == formerAt && !MayBeRank(items[at], key.Member, former[formerAt])))
                Pair(items[at], former[formerAt]);
            else
                _doubts.Add(former[formerAt]);
        }

        foreach (var (item, replaced) in items.Zip(former))
        {
            if (!IsNew(item) || !IsLeft(replaced) || item.Class != replaced.Class)
                continue;
            if (item.Class is null)
                Pair(item, replaced);
            else if ((isRebuilt || item.Class.IsChangedByCopy) && !HaveOtherIds(item, replaced) && MayBeCopy(item, replaced))
                _doubts.Add(replaced);
        }

        // A first number may only count the items. Then another member has the value of another replaced item.
        bool MayBeRank(RecordNode item, string first, RecordNode replaced) => item.Members![first].Node.Value is not (string or Guid)
            && ValuesOf(item).Any(value => owners.GetValueOrDefault(value, replaced) != replaced);

        static bool HaveOtherIds(RecordNode one, RecordNode other) => KeyOf(one) is { } key && IsId(key.Member) && key != KeyOf(other);
    }

    private void PairEqualItems(List<RecordNode> items, List<RecordNode> former)
    {
        var equal = former.Where(IsLeft).Distinct().GroupBy(item => (item.Class, item.Digest))
            .ToDictionary(same => same.Key, same => new Queue<RecordNode>(same));
        foreach (var item in items.Where(IsNew))
        {
            if (equal.GetValueOrDefault((item.Class, item.Digest))?.TryDequeue(out var same) == true)
                Pair(item, same!);
        }
    }
}
