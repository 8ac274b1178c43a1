using System.Collections;
using System.Runtime.CompilerServices;

namespace Orleans.Replication.Serialization.Kept;

/// <summary>
/// A record whose nodes know their objects. Create it right after the value was read or written, while both are equal. It
/// runs the getters of stored members.
/// </summary>
internal sealed class BoundRecord
{
    private readonly RecordFormat _format;

    /// <exception cref="InvalidDataException">See <see cref="RecordFormat.Parse"/>.</exception>
    public BoundRecord(RecordFormat format, ReadOnlyMemory<byte> record, object? value)
    {
        _format = format;
        Parsed = format.Parse(record);
        Bind(Root, value);
    }

    public ParsedRecord Parsed { get; }

    public RecordNode Root => Parsed.Root;

    /// <summary>The bound nodes that have fields, without structs.</summary>
    public Dictionary<object, RecordNode> ByObject { get; } = new(ReferenceEqualityComparer.Instance);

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
    private static bool ShowsOwnItems(object? view, ClassMember member, object owner) =>
        view is ICollection first && member.ValueIn(owner) is ICollection second
        && Enumerate(first, first is IDictionary) is [{ Value: not null } one, ..]
        && Enumerate(second, second is IDictionary) is [var other, ..] && ReferenceEquals(one.Value, other.Value);

    private void Bind(RecordNode node, object? value)
    {
        if (value is null || node.Value is not null)
            return;
        node.Value = value;
        if (node.Fields is null)
            return;
        RuntimeHelpers.EnsureSufficientExecutionStack();
        if (value is not ValueType)
            ByObject.TryAdd(value, node);
        node.Class = _format.ClassOf(value.GetType());
        if (node.Class is not null)
            BindMembers(node, node.Class, value);
        else if (value is IEnumerable collection && _format.ItemsOf(node, collection) is { } items)
            BindItems(node, collection, items);
    }

    private void BindMembers(RecordNode node, StoredClass owner, object value)
    {
        node.Members = [];
        foreach (var field in node.Fields!)
        {
            if (owner.Find(field.Key) is not { } member)
            {
                if (owner.Keeps(field.Key))
                    (node.Unknown ??= []).Add(new(field, field.Key.Name ?? $"[Id({field.Key.Id})]", IsNeeded: true));
                continue;
            }

            // A getter holds its object if it returns the same one again.
            if (member.MayCompute && field.Node.Fields is null)
                continue;
            var inner = member.ValueIn(value);
            if (member.MayCompute && !ReferenceEquals(inner, member.ValueIn(value)) && !ShowsOwnItems(inner, member, value))
                continue;
            node.Members[member.Name] = field;
            Bind(field.Node, inner);
        }
    }

    private void BindItems(RecordNode node, IEnumerable collection, List<ItemNodes> stored)
    {
        if (!stored.Exists(item => item.Value.Fields is not null || item.Key?.Fields is not null)
            || Enumerate(collection, hasKeys: stored[0].Key is not null) is not { } items)
            return;
        node.Items = [];
        node.Entries = stored[0].Key is null ? null : [];
        foreach (var (nodes, item) in Align(stored, items))
        {
            if (nodes.Key is not null)
            {
                Bind(nodes.Key, item.Key);
                node.Entries![item.Key!] = nodes.Value;
            }

            node.Items.Add(nodes.Key ?? nodes.Value);
            Bind(nodes.Value, item.Value);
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
