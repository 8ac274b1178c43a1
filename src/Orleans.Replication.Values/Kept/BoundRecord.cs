using System.Collections;
using System.Runtime.CompilerServices;
using Orleans.Replication.Serialization.Classes;
using Orleans.Replication.Serialization.Records;

namespace Orleans.Replication.Serialization.Kept;

/// <summary>What a <see cref="BoundRecord"/> knows of one node beyond the bytes of the record.</summary>
/// <param name="Number">The position of the node in the record.</param>
/// <param name="Value">The object or the text. For a struct, it is the type.</param>
internal readonly record struct Binding(int Number, object? Value, bool IsStruct, bool IsDecoded, bool IsInitial);

/// <summary>
/// A record whose nodes know their objects. It takes several times the memory of these objects, so between two saves only its
/// bytes and its <see cref="Bindings"/> are held.
/// </summary>
internal sealed class BoundRecord
{
    private readonly RecordFormat _format;

    /// <summary>Each node once, in an order that depends only on the bytes.</summary>
    private readonly List<RecordNode> _nodes = [];

    private BoundRecord(RecordFormat format, ReadOnlyMemory<byte> record)
    {
        _format = format;
        Parsed = format.Parse(record);
        _nodes.Add(Root);
        HashSet<RecordNode> shared = [Root];
        for (var at = 0; at < _nodes.Count; at++)
        {
            foreach (var field in _nodes[at].Fields ?? [])
            {
                if (field.Node.Uses == 1 || shared.Add(field.Node))
                    _nodes.Add(field.Node);
            }
        }
    }

    public ParsedRecord Parsed { get; }

    public RecordNode Root => Parsed.Root;

    /// <summary>The node of each object and each text.</summary>
    public Dictionary<object, RecordNode> ByValue { get; } = new(ReferenceEqualityComparer.Instance);

    public Binding[] Bindings =>
    [
        .. from one in _nodes.Index()
           let node = one.Item
           where node.Type is not null || node.IsInitial
           select new Binding(one.Index, node.Value ?? node.Type, node.Type?.IsValueType == true, node.IsDecoded, node.IsInitial),
    ];

    /// <summary>Call it right after the value was read or written, while both are equal. It runs the getters of stored members.</summary>
    /// <exception cref="InvalidDataException">See <see cref="RecordFormat.Parse"/>.</exception>
    public static BoundRecord Bind(RecordFormat format, ReadOnlyMemory<byte> record, object? value)
    {
        var bound = new BoundRecord(format, record);
        bound.Bind(bound.Root, value);
        bound._nodes.ForEach(bound.Describe);
        return bound;
    }

    /// <summary>Builds a record again. It does not look into the objects, which may have changed since.</summary>
    public static BoundRecord Restore(RecordFormat format, ReadOnlyMemory<byte> record, Binding[] bindings)
    {
        var bound = new BoundRecord(format, record);
        foreach (var binding in bindings)
        {
            var node = bound._nodes[binding.Number];
            node.Type = binding.IsStruct ? (Type)binding.Value! : binding.Value?.GetType();
            node.Value = binding.IsStruct ? null : binding.Value;
            node.IsDecoded = binding.IsDecoded;
            node.IsInitial = binding.IsInitial;
        }

        bound._nodes.ForEach(bound.Describe);
        return bound;
    }

    /// <returns>Null if the collection throws, as a default <c>ImmutableArray</c> does.</returns>
    private static List<Item>? Enumerate(IEnumerable collection, bool hasKeys)
    {
        try
        {
            if (!hasKeys)
                return [.. collection.Cast<object?>().Select(value => new Item(null, value))];
            List<Item> items = [];
            foreach (DictionaryEntry entry in (IDictionary)collection)
                items.Add(new(entry.Key, entry.Value));
            return items;
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            return null;
        }
    }

    /// <summary>True for a view such as <c>_items.AsReadOnly()</c>. It is a new object each time, but its items are not.</summary>
    private static bool ShowsOwnItems(object? view, MemberModel member, object owner) =>
        view is ICollection first && member.ValueIn(owner) is ICollection second
        && Enumerate(first, first is IDictionary) is [{ Value: not null } one, ..]
        && Enumerate(second, second is IDictionary) is [var other, ..] && ReferenceEquals(one.Value, other.Value);

    private void Bind(RecordNode node, object? value)
    {
        value = _format.StoredFormOf(value);
        if (value is null || node.Type is not null || (node.Fields is null && value is not string))
            return;
        RuntimeHelpers.EnsureSufficientExecutionStack();
        node.Type = value.GetType();
        node.Value = value is ValueType ? null : value;
        if (node.Fields is null)
            return;
        if (_format.ClassOf(node.Type) is { } owner)
            BindMembers(node, owner, value);
        else if (ItemsOf(node) is { } stored && Enumerate((IEnumerable)value, hasKeys: stored[0].Key is not null) is { } items)
            BindItems(stored, items.ConvertAll(item => item with { Value = _format.StoredFormOf(item.Value) }));
    }

    private void BindMembers(RecordNode node, ClassModel owner, object value)
    {
        foreach (var field in node.Fields!)
        {
            if (owner.Find(field.Key) is not { } member || (member.MayCompute && field.Node.Fields is null))
                continue;

            // A getter holds its object if it returns the same one again.
            var inner = member.ValueIn(value);
            if (member.MayCompute && !ReferenceEquals(inner, member.ValueIn(value)) && !ShowsOwnItems(inner, member, value))
                continue;
            field.Node.IsInitial |= !field.Node.IsBlank && inner is string or ValueType && inner.Equals(owner.InitialValueOf(member));
            Bind(field.Node, inner);
        }
    }

    private void BindItems(List<ItemNodes> stored, List<Item> items)
    {
        foreach (var (nodes, item) in Align(stored, items))
        {
            if (nodes.Key is not null)
                Bind(nodes.Key, item.Key);
            Bind(nodes.Value, item.Value);
        }
    }

    /// <returns>Null unless the node is a collection that has an object.</returns>
    private List<ItemNodes>? ItemsOf(RecordNode node) =>
        node.Type!.IsAssignableTo(typeof(IEnumerable)) && _format.ItemsOf(node, node.Type) is { } items
        && items.Exists(item => item.Value.Fields is not null || item.Key?.Fields is not null) ? items : null;

    /// <summary>Adds what follows from the type of a node.</summary>
    private void Describe(RecordNode node)
    {
        if (node.Value is not null)
            ByValue.TryAdd(node.Value, node);
        if (!node.IsObject)
            return;
        node.Class = _format.ClassOf(node.Type!);
        if (node.Class is null)
        {
            node.Items = ItemsOf(node);
            return;
        }

        node.Members = [];
        foreach (var field in node.Fields!)
        {
            var member = node.Class.Find(field.Key);
            if (member is null && node.Class.Keeps(field.Key))
                (node.Unknown ??= []).Add(new(field, Name: null, IsNeeded: true));
            else if (member is not null && (!member.MayCompute || field.Node.IsObject))
                node.Members[member.Name] = new(member, field.Key, field.Node);
        }
    }

    /// <summary>
    /// Finds the object of each stored item. Usually both have one order. But a callback can sort or remove items, and a
    /// hashed collection has another order in each process. Then the numbers and texts of the items decide.
    /// </summary>
    private List<(ItemNodes Nodes, Item Item)> Align(List<ItemNodes> stored, List<Item> items)
    {
        if (stored.Count == items.Count && stored.Zip(items).All(pair => Shows(pair.First, pair.Second)))
            return [.. stored.Zip(items)];
        var found = new int?[items.Count];
        var isTaken = new bool[stored.Count];
        foreach (var kind in Enumerable.Range(0, items.Count).GroupBy(at => items[at].Value?.GetType()))
        {
            var example = items[kind.First()];
            var candidates = Enumerable.Range(0, stored.Count).Where(at => !isTaken[at])
                .GroupBy(at => string.Join('\n', Compare(stored[at], example).Select(pair => pair.Stored)))
                .ToDictionary(same => same.Key, same => new Queue<int>(same));

            // JSON leaves out zeros, so the stored items can differ in the members that they have.
            var layouts = stored.DistinctBy(one => string.Join(',', Compare(one, example).Select(pair => pair.Name))).ToList();
            foreach (var at in kind)
            {
                var texts = layouts.Select(one => string.Join('\n', Compare(one, items[at]).Select(pair => pair.Actual)));
                var same = texts.OrderByDescending(text => text.Length).Select(text => candidates.GetValueOrDefault(text))
                    .FirstOrDefault(queue => queue?.Count > 0 && Shows(stored[queue.Peek()], items[at]));
                found[at] = same?.Dequeue();
                if (found[at] is { } taken)
                    isTaken[taken] = true;
            }
        }

        // A setter may have changed the values of the others.
        var left = new Queue<int>(Enumerable.Range(0, stored.Count).Where(at => !isTaken[at]));
        if (left.Count == found.Count(at => at is null))
            found = Array.ConvertAll(found, at => (int?)(at ?? left.Dequeue()));
        return [.. Enumerable.Range(0, items.Count).Where(at => found[at] is not null).Select(at => (stored[found[at]!.Value], items[at]))];
    }

    private bool Shows(ItemNodes nodes, Item item) => Compare(nodes, item).All(pair => pair.Stored == pair.Actual);

    /// <summary>Returns the key and the simple members that a stored item has, each with the same value of an object.</summary>
    private IEnumerable<(string Name, string Stored, string Actual)> Compare(ItemNodes nodes, Item item)
    {
        if (item.Key is { } key && RecordFormat.HasText(key.GetType()) && _format.TextOf(nodes.Key!, key.GetType()) is { } storedKey)
        {
            yield return ("", storedKey, RecordFormat.TextOf(key));
            yield break;
        }

        if (item.Value is null || _format.ClassOf(item.Value.GetType()) is not { } owner)
            yield break;
        foreach (var field in nodes.Value.Fields ?? [])
        {
            if (owner.Find(field.Key) is { Getter: not null, MayCompute: false } member && RecordFormat.HasText(member.Type)
                && _format.TextOf(field.Node, member.Type) is { } stored)
                yield return (member.Name, stored, RecordFormat.TextOf(member.ValueIn(item.Value)));
        }
    }

    private readonly record struct Item(object? Key, object? Value);
}
