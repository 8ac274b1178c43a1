using System.Collections;
using System.Reflection;
using System.Runtime.CompilerServices;
using Orleans.Replication.Serialization.Classes;

namespace Orleans.Replication.Serialization.RoundTrips;

/// <summary>A member that would come back changed. Its texts never contain a value, because they reach logs and callers.</summary>
/// <param name="Member">Null if the value is in no class of the application.</param>
internal sealed record ValueDifference(MemberInfo? Member, string Problem)
{
    public override string ToString() => $"{(Member is null ? "It" : $"The member {MemberNames.InSource(Member)}")} {Problem}".TrimEnd();
}

/// <summary>
/// Finds out whether the application could tell a value from its decoded copy (docs/reference/values.md). It descends through all
/// objects, and does not recurse for stored members. One object serves one comparison.
/// </summary>
internal sealed partial class ValueComparison
{
    private const string HalfCharacter = "has half of a character, such as a cut emoji, which cannot be stored. Cut text with StringInfo.";
    private const string OtherValue = "would be read with another value";

    private readonly ComparisonRules _rules;

    /// <summary>The comparison that has asked this one about a part. Null for the outermost one.</summary>
    private readonly ValueComparison? _outer;

    private readonly WorkLimit? _limit;
    private readonly Stack<Pair> _waiting = [];
    private readonly HashSet<Pair> _seen = [];

    /// <summary>True if the limit also holds for the members of this value, because the record does not bound its size.</summary>
    private readonly bool _isLimited;

    /// <summary>Null unless a value is searched. Returns a text for the type and the value that end the search.</summary>
    private Func<Type, object?, string?>? _search;

    /// <param name="limit">Bounds the work on what is not stored. Null for no bound.</param>
    public ValueComparison(ComparisonRules rules, WorkLimit? limit = null)
    {
        _rules = rules;
        _limit = limit;
    }

    private ValueComparison(ComparisonRules rules, ValueComparison outer, bool isLimited)
        : this(rules, outer._limit)
    {
        _outer = outer;
        _isLimited = isLimited;
    }

    /// <summary>True if this comparison tests a guess of the outer one. The pairs within a guess then do not count as equal.</summary>
    private bool SkipsGuesses { get; init; }

    /// <summary>Returns the first difference; null if there is none.</summary>
    public ValueDifference? Find(object? value, object? copy)
    {
        var difference = Compare(value, copy, place: default);
        while (difference is null && _waiting.TryPop(out var pair))
            difference = Open(pair);
        return difference ?? FindHidden();
    }

    /// <summary>Returns the first member with a value whose declared or actual type gets a text; null if there is none.</summary>
    public ValueDifference? Search(object? value, Func<Type, object?, string?> describe)
    {
        _search = describe;
        return Find(value, value);
    }

    /// <summary>A getter that throws has no value to lose.</summary>
    private static bool TryGet(MemberInfo member, object owner, out object? value)
    {
        try
        {
            value = member is FieldInfo field ? field.GetValue(owner) : ((PropertyInfo)member).GetValue(owner);
            return true;
        }
        catch (TargetInvocationException)
        {
            value = null;
            return false;
        }
    }

    private bool HasSeen(Pair pair, bool skipsGuesses) =>
        (_seen.TryGetValue(pair, out var seen) && !(skipsGuesses && seen.Place.Item is not null))
        || _outer?.HasSeen(pair, skipsGuesses || SkipsGuesses) == true;

    /// <summary>Compares scalars at once, and lets other objects wait.</summary>
    private ValueDifference? Compare(object? value, object? copy, Place place)
    {
        if (ReferenceEquals(value, copy) && (value is null || _search is null))
            return null;
        var type = _rules.Of((value ?? copy)!.GetType());
        if (type.Mode == ComparisonMode.Converted || (_rules.SeeksUnstoredFields && !type.MayHoldUnstored))
            return null;
        if (_search is not null && (_search(type.Type, value) ?? (place.Member is { } own ? _search(own.ValueType, value) : null)) is { } found)
            return new(place.Member, found);
        if (value is null || copy is null)
            return ReportValue(value, copy, place);
        if (type.Mode == ComparisonMode.Opaque || (_search is not null && type.Mode != ComparisonMode.Parts))
            return null;
        if (type.Mode == ComparisonMode.Scalar)
            return CompareScalars(value, copy, place);

        // A member such as IReadOnlyList<T> may get its items in another collection.
        if (value.GetType() != copy.GetType() && !(type is { HasItems: true, Members: [] } && _rules.Of(copy.GetType()).HasItems))
            return ReportType(value, copy, place);
        var pair = new Pair(value, copy, type, place);
        if (value is ValueType || (_outer?.HasSeen(pair, SkipsGuesses) != true && _seen.Add(pair)))
            _waiting.Push(pair);
        return null;
    }

    private ValueDifference? CompareScalars(object value, object copy, Place place)
    {
        // In a union, the type of a number selects the case.
        var hasOtherType = value.GetType() != copy.GetType();
        if (Scalars.AreEqual(value, copy) && !(hasOtherType && place.Union is not null && Scalars.IsNumber(value)))
            return null;
        if (value is string text ? !Scalars.IsKept(text) : value is char character && !Scalars.IsKept(character))
            return Report(place, HalfCharacter);
        if (Scalars.DifferOnlyInKind(value, copy) && (!_rules.KeepsKinds || place.Member?.DeclaringType!.IsOfApplication == false))
            return null;
        return hasOtherType ? ReportType(value, copy, place) : ReportValue(value, copy, place);
    }

    private ValueDifference? Open(Pair pair)
    {
        if (_isLimited && _limit?.TrySpend(pair.Type.Members.Length + 1) == false)
            return pair.HasOtherCount ? ReportValue(pair.Value, pair.Copy, pair.Place) : null;
        if (_search is null && (pair.Type.Unstored.Length > 0 || pair.Type.Mode == ComparisonMode.Library))
            (_hiding ??= []).Add(pair);
        var inner = pair.Place with { MayBeChanged = pair.Place.MayBeChanged || (pair.Type.HasCode && _outer is null) };
        return CompareMembers(pair, inner) ?? (pair.Type.HasItems ? CompareItems(pair, inner) : null);
    }

    private ValueDifference? CompareMembers(Pair pair, Place inner)
    {
        foreach (var member in pair.Type.Members)
        {
            // The fields of a tuple mean nothing to the application, so its own member is named.
            var place = pair.Type.IsHolder
                ? inner with { Union = pair.Type.IsUnion ? pair.Type.Type : null }
                : new(member, pair.Type, pair.Copy, inner.MayBeChanged && !pair.Type.Unsettable.Contains(member), Union: null, inner.Item);
            if (!TryGet(member, pair.Value, out var value))
                continue;
            if ((TryGet(member, pair.Copy, out var copy) ? Compare(value, copy, place) : ReportValue(value, null, place)) is { } difference)
                return difference;
        }

        return null;
    }

    private ValueDifference? ReportValue(object? value, object? copy, Place place)
    {
        var obstacle = value is null ? null : _rules.FindObstacle(value.GetType());
        if (obstacle is not null)
            return Report(place, obstacle);
        if (place.MayBeChanged && !IsReset(value, copy, place))
            return null;
        if (place.Union is { } union)
            return Report(place, $"{OtherValue}. {_rules.RemedyForUnion(union)}");
        var problem = value is null ? "is null, and would be read with a value" : OtherValue;
        return Report(place, $"{problem}. {(place.Member is null ? "" : _rules.RemedyFor(place.Member, value))}");
    }

    private ValueDifference? ReportType(object value, object copy, Place place)
    {
        if (place.MayBeChanged && IsReplacement(value.GetType(), copy.GetType(), place))
            return null;
        var remedy = place.Union is { } union ? _rules.RemedyForUnion(union) : _rules.RemedyForType(value.GetType(), copy.GetType());
        return Report(place, _rules.FindObstacle(value.GetType()) ?? $"would be read as another type. {remedy}");
    }

    /// <returns>Null if the comparison goes on.</returns>
    private ValueDifference? Report(Place place, string problem) =>
        _rules.SeeksUnstoredFields || HasMoved(place.Item) ? null : new(place.Member, problem);

    /// <summary>Where a value is.</summary>
    /// <param name="Member">The innermost member of a class; null for the root.</param>
    /// <param name="Owner">The object in the copy that has this member.</param>
    /// <param name="MayBeChanged">True if a setter or a callback around the value may change it on purpose.</param>
    /// <param name="Union">The union whose case the value is.</param>
    /// <param name="Item">The innermost item around the value whose partner in the copy is only a guess.</param>
    private readonly record struct Place(MemberInfo? Member, ComparedType? OwnerType, object? Owner, bool MayBeChanged, Type? Union, Guess? Item);

    /// <summary>The objects at the same place in a value and in its copy. Pairs are compared by reference.</summary>
    private readonly record struct Pair(object Value, object Copy, ComparedType Type, Place Place)
    {
        public bool HasOtherCount => Type.HasItems && Value is ICollection items && Copy is ICollection copies && items.Count != copies.Count;

        public bool Equals(Pair other) => Value == other.Value && Copy == other.Copy;

        public override int GetHashCode() => HashCode.Combine(RuntimeHelpers.GetHashCode(Value), RuntimeHelpers.GetHashCode(Copy));
    }
}
