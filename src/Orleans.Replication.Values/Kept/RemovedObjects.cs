using Orleans.Replication.Serialization.Classes;
using Orleans.Replication.Serialization.Records;

namespace Orleans.Replication.Serialization.Kept;

/// <summary>
/// The former objects for which an <see cref="ObjectMatcher"/> has found no successor. Their unknown members end with them, unless
/// a new object may be a changed copy.
/// </summary>
internal sealed class RemovedObjects
{
    /// <summary>The place in which all new objects are.</summary>
    private static readonly object Anywhere = new();

    private readonly ObjectMatcher _matcher;
    private readonly HashSet<(object Place, MemberValue Value)> _newValues = [];
    private readonly HashSet<(object Place, ClassModel Class)> _newPlaces = [];
    private readonly HashSet<(ClassModel Class, ulong Digest)> _newContents = [];
    private readonly HashSet<ClassModel> _newWithoutId = [];
    private readonly HashSet<RecordNode> _sourcesOfNew = [];

    /// <summary>The set values of the former objects that have stayed. A new object may have these from them.</summary>
    private readonly HashSet<MemberValue> _commonValues;

    public RemovedObjects(ObjectMatcher matcher)
    {
        _matcher = matcher;
        All = matcher.Former.FindAll(matcher.HasLeft);
        foreach (var node in All.Count == 0 ? [] : matcher.Objects.Where(matcher.IsNew))
        {
            foreach (var place in (object[])[Anywhere, matcher.PlaceOf(node) ?? Anywhere])
            {
                _newValues.UnionWith(node.SetValues.Select(value => (place, value)));
                _newPlaces.Add((place, node.Class!));
            }

            _newContents.Add((node.Class!, node.Digest));
            _sourcesOfNew.UnionWith(matcher.FindSources(node, onlyDecoded: false));
            if (node.GuidId is null)
                _newWithoutId.Add(node.Class!);
        }

        var stayed = _newValues.Count == 0 ? [] : matcher.Former.Where(one => one.Class is not null && !matcher.HasLeft(one));
        _commonValues = [.. stayed.SelectMany(one => one.SetValues)];
    }

    public List<RecordNode> All { get; }

    /// <summary>Names a value that belongs to one of the new objects or to none; null if there is no such value.</summary>
    /// <remarks>If an object may have a copy, each new object may be in the place of one of its inner objects.</remarks>
    public string? FindDoubt() => FindValue(All.Where(one => MayHaveCopy(one, _matcher.PlaceOf(one))), inner => MayHaveCopy(inner, Anywhere));

    /// <summary>True if a needed value goes away with a former object.</summary>
    public bool HasValue(RecordNode removed) => FindValue([removed], _ => true) is not null;

    /// <summary>Names a needed value of these objects, or of those within them that have left too.</summary>
    private string? FindValue(IEnumerable<RecordNode> removed, Func<RecordNode, bool> counts)
    {
        HashSet<RecordNode> seen = [];
        var waiting = new Stack<RecordNode>(removed);
        while (waiting.TryPop(out var node))
        {
            if ((node.Class is not null && !_matcher.HasLeft(node)) || !seen.Add(node))
                continue;
            if (node.Unknown?.Find(member => member.IsNeeded && !member.Field.Node.IsBlank) is { } member && counts(node))
                return $"{node.Class!.Type.Name}.{member.Name ?? member.Field.Key.Name ?? $"[Id({member.Field.Key.Id})]"}";
            foreach (var child in node.Children)
                waiting.Push(child);
        }

        return null;
    }

    private bool MayHaveCopy(RecordNode former, object? place)
    {
        if (_matcher.WasEdited(former))
            return true;

        // An object with another Guid as its id is another object, whatever else it has in common.
        if (former.GuidId is { } id && !_newValues.Contains((Anywhere, id)) && !_newWithoutId.Contains(former.Class!))
            return false;
        if (_sourcesOfNew.Contains(former) || _newContents.Contains((former.Class!, former.Digest))
            || former.SetValues.Any(value => _newValues.Contains((Anywhere, value)) && !_commonValues.Contains(value)))
            return true;
        return place is not null && _newPlaces.Contains((place, former.Class!))
            && (!former.IsDistinctive || former.SetValues.Any(value => _newValues.Contains((place, value))));
    }
}
