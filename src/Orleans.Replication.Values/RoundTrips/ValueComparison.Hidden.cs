using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using System.Runtime.CompilerServices;
using Orleans.Replication.Serialization.Classes;

namespace Orleans.Replication.Serialization.RoundTrips;

// What no stored member shows: fields that are not stored, and the content of a library's type. A loss needs two signs. First a
// field differs, or Equals says so. Then a public getter differs. A lazy cache has only the first sign, and a clock only the second.
internal sealed partial class ValueComparison
{
    /// <summary>These wait until all stored objects are paired. A field that only points to one of those then costs nothing.</summary>
    private List<Pair>? _hiding;

    /// <summary>The unstored fields that have lost their value, and that no getter loads. Only a method can show them.</summary>
    public HashSet<FieldInfo>? Unshown { get; private set; }

    [UnsafeAccessor(UnsafeAccessorKind.Method, Name = nameof(MemberwiseClone))]
    private static extern object ShallowCopyOf(object value);

    /// <summary>Getters run on a clone, so that one such as <c>++_next</c> does not change the application's object.</summary>
    [SuppressMessage("Usage", "CA1816", Justification = "The clone does not own the resources in its fields.")]
    private static object CloneOf(object value)
    {
        var clone = ShallowCopyOf(value);
        GC.SuppressFinalize(clone);
        return clone;
    }

    private static bool TryRead(PublicGetter getter, object owner, out object? value)
    {
        try
        {
            value = getter.Read(owner);
            return true;
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            value = null;
            return false;
        }
    }

    /// <summary>A stored member with another value has been judged already, and its field with it.</summary>
    private static bool IsBehindChangedMember(UnstoredField field, Pair pair) => field.Readers.Any(reader =>
        pair.Type.Members.Contains(reader) && TryGet(reader, pair.Value, out var value) && TryGet(reader, pair.Copy, out var copy)
        && !Equals(value, copy));

    private ValueDifference? FindHidden()
    {
        foreach (var pair in _hiding ?? [])
        {
            if ((pair.Type.Mode == ComparisonMode.Library ? CompareLibraryObjects(pair) : CompareUnstored(pair)) is { } difference)
                return difference;
        }

        return null;
    }

    private ValueDifference? CompareLibraryObjects(Pair pair) =>
        pair.Value.Equals(pair.Copy) || FindSign(pair.Type.Getters, pair.Value, pair.Copy, pair.Value) is null
            ? null
            : ReportValue(pair.Value, pair.Copy, pair.Place);

    private ValueDifference? CompareUnstored(Pair pair)
    {
        var lost = Array.FindAll(pair.Type.Unstored, one => !IsBehindChangedMember(one, pair)
            && Differ(OmittedFields.AllFields, one.Field.GetValue(pair.Value), one.Field.GetValue(pair.Copy)));
        if (lost is [])
            return null;
        if (_rules.SeeksUnstoredFields)
            return HasMoved(pair.Place.Item) ? null : new(lost[0].Field, "");

        // What the application has given up must not be taken for a sign.
        var copy = CloneOf(pair.Copy);
        foreach (var field in pair.Type.Exempt)
            field.SetValue(copy, field.GetValue(pair.Value));
        if (FindSign(pair.Type.Getters, CloneOf(pair.Value), copy, CloneOf(pair.Value)) is not { Member: var sign })
        {
            if (pair.Place.Item is null)
                (Unshown ??= []).UnionWith(lost.Where(one => one.Readers is []).Select(one => one.Field));
            return null;
        }

        var cause = (Array.Find(lost, one => one.Readers.Contains(sign)) ?? lost[0]).Field;
        var member = sign.OwnField == cause ? sign : cause;
        var shown = member == sign ? "" : $", which {sign.Name} shows";
        return Report(pair.Place with { Member = member }, $"{OtherValue}{shown}. {_rules.RemedyFor(member, cause.GetValue(pair.Value))}");
    }

    /// <summary>Returns a getter that tells two objects apart. One that fails on the original, or differs from itself, is no sign.</summary>
    /// <param name="twin">The original again.</param>
    private PublicGetter? FindSign(PublicGetter[] getters, object original, object copy, object twin) => Array.Find(getters, getter =>
        TryRead(getter, original, out var value)
        && (!TryRead(getter, copy, out var read) || Differ(_rules, value, read))
        && TryRead(getter, twin, out var again) && !Differ(_rules, value, again));

    /// <summary>False also if the limit ends the comparison.</summary>
    private bool Differ(ComparisonRules rules, object? value, object? copy) => !ReferenceEquals(value, copy)
        && RuntimeHelpers.TryEnsureSufficientExecutionStack() && new ValueComparison(rules, this, isLimited: true).Find(value, copy) is not null;
}
