using System.Text.Json.Nodes;
using Orleans.Replication.Data;

namespace Orleans.Replication.Cli;

/// <summary>Describes the members in which two values of an entry differ, in a limited number of lines.</summary>
internal sealed class ValueDifferences
{
    public const int MaxLines = 20;

    private const int MaxValueCharacters = 60;
    private const int MaxPathCharacters = 100;

    /// <summary>References can lead deeper than JSON can be nested. There, values are compared as a whole.</summary>
    private const int MaxDepth = 1024;

    private readonly List<(int Rank, string Text)> _lines = [];

    /// <summary>An object with several references is reported once.</summary>
    private readonly HashSet<(ValueTree Before, ValueTree After)> _compared = [];

    /// <summary>A renamed class is reported once, and not for each of its objects.</summary>
    private readonly HashSet<(string Before, string After)> _types = [];

    public ValueDifferences(JsonNode? before, JsonNode? after) =>
        Compare(ShownValues.TreeOf(before), ShownValues.TreeOf(after), new("", Rank: 0, Depth: 0));

    /// <summary>The number of differences, also of those that <see cref="Lines"/> leaves out.</summary>
    public int Count { get; private set; }

    /// <summary>
    /// At most <see cref="MaxLines"/> differences, in the order of the members. The first differences of each member are
    /// preferred, so that a rewritten dictionary does not hide a balance after it.
    /// </summary>
    public List<string> Lines =>
    [
        .. _lines.Index().OrderBy(line => line.Item.Rank).Take(MaxLines)
            .OrderBy(line => line.Index).Select(line => line.Item.Text),
    ];

    private void Compare(ValueTree before, ValueTree after, Place place)
    {
        if (before.Hash == after.Hash)
            return;
        var hasChildren = before.Shape is ValueShape.List or ValueShape.Members;
        if (!hasChildren || before.Shape != after.Shape || ShownValues.IsBinary(before) != ShownValues.IsBinary(after) || place.Depth > MaxDepth)
        {
            Add(place, () => ValueText.OfChange(before, after, MaxValueCharacters));
            return;
        }

        if (!_compared.Add((before, after)))
            return;
        if (before.Shape == ValueShape.List)
            CompareItems(before.Children, after.Children, place);
        else
            CompareMembers(before, after, place);
    }

    private void CompareMembers(ValueTree before, ValueTree after, Place place)
    {
        if (before.Type is { } former && after.Type is { } present && former != present && _types.Add((former, present)))
        {
            var path = place.Path.Length == 0 ? "$type" : $"{place.Path}.$type";
            Compare(ValueTree.OfText(former), ValueTree.OfText(present), place with { Path = path });
        }

        var siblings = new Siblings(this, place);
        var unmatched = before.Names.Zip(before.Children).ToDictionary();
        foreach (var (name, value) in after.Names.Zip(after.Children))
        {
            if (!unmatched.Remove(name, out var old))
                Add(siblings.Member(name), () => $"added {ValueText.Of(value, MaxValueCharacters)}");
            else if (old.Hash != value.Hash)
                Compare(old, value, siblings.Member(name));
        }

        foreach (var name in before.Names.Where(unmatched.ContainsKey))
            Add(siblings.Member(name), () => $"removed {ValueText.Of(unmatched[name], MaxValueCharacters)}");
    }

    /// <remarks>A removed item has its former position. All others have their present one.</remarks>
    private void CompareItems(ValueTree[] before, ValueTree[] after, Place place)
    {
        var siblings = new Siblings(this, place);
        var edits = ListAlignment.Find(Array.ConvertAll(before, item => item.Hash), Array.ConvertAll(after, item => item.Hash));
        foreach (var edit in edits)
        {
            var pairs = Math.Min(edit.BeforeCount, edit.AfterCount);
            for (var offset = 0; offset < pairs; offset++)
            {
                var position = edit.AfterStart + offset;
                Compare(before[edit.BeforeStart + offset], after[position], siblings.Items(position, count: 1));
            }

            AddRun("removed", before, edit.BeforeStart + pairs, edit.BeforeCount - pairs);
            AddRun("added", after, edit.AfterStart + pairs, edit.AfterCount - pairs);
        }

        void AddRun(string change, ValueTree[] items, int start, int count)
        {
            if (count == 0)
                return;
            var shown = count == 1 ? items[start] : ValueTree.OfItems(items[start..(start + count)]);
            var size = count == 1 ? "" : $"{count:N0} items ";
            Add(siblings.Items(start, count), () => $"{change} {size}{ValueText.Of(shown, MaxValueCharacters)}");
        }
    }

    private void Add(Place place, Func<string> describe)
    {
        Count++;

        // At least as many lines as its rank come before a line, so this one would never be shown.
        if (place.Rank >= MaxLines)
            return;
        var path = place.Path.Length == 0 ? "(value)" : ValueText.Shorten(place.Path, MaxPathCharacters);
        _lines.Add((place.Rank, $"{path}: {describe()}"));
    }

    /// <param name="Path">Printable; empty for the whole value.</param>
    /// <param name="Rank">The number of earlier siblings with a difference, added up over all levels.</param>
    /// <param name="Depth">The number of levels.</param>
    private readonly record struct Place(string Path, int Rank, int Depth);

    /// <summary>Gives the children of one value their places, in their order.</summary>
    private sealed class Siblings(ValueDifferences differences, Place parent)
    {
        private int _rank = parent.Rank;
        private int _counted = differences.Count;

        public Place Member(string name) => Next(ValueText.PathOf(parent.Path, name));

        public Place Items(int start, int count) =>
            Next(count == 1 ? $"{parent.Path}[{start}]" : $"{parent.Path}[{start}..{start + count - 1}]");

        private Place Next(string path)
        {
            if (differences.Count > _counted)
                _rank++;
            _counted = differences.Count;
            return new(path, _rank, parent.Depth + 1);
        }
    }
}
