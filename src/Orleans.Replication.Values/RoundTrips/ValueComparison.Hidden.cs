using System.Collections;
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

    private static bool HasId(FieldInfo field) => MemberNames.PropertiesFor(field).Prepend(field).Any(member => member.Has<IdAttribute>());

    /// <summary>A stored member with another value has been judged already, and its field with it.</summary>
    private static bool IsBehindChangedMember(UnstoredField field, Pair pair) => field.Readers.Any(reader =>
        pair.Type.Members.Contains(reader) && TryGet(reader, pair.Value, out var value) && TryGet(reader, pair.Copy, out var copy)
        && !Equals(value, copy));

    /// <summary>Getters run on a clone, so that one such as <c>++_next</c> does not change the application's object.</summary>
    [SuppressMessage("Usage", "CA1816", Justification = "The clone does not own the resources in its fields.")]
    private object CloneOf(object value, ComparedType type)
    {
        var clone = ShallowCopyOf(value);
        GC.SuppressFinalize(clone);
        foreach (var field in type.Unstored.Select(one => one.Field).Concat(type.Exempt))
            field.SetValue(clone, Unshared(field.GetValue(value)));
        return clone;
    }

    /// <summary>
    /// Copies a collection that a getter may fill as its cache. If the clone shared it, the original would get the items without
    /// the flag that says so, and would add them again. A large one is filled already.
    /// </summary>
    private object? Unshared(object? value)
    {
        if (value?.GetType() is not { IsArray: false } type || !type.Is(TypeTraits.Exchangeable) || type.Is(TypeTraits.ReadOnly))
            return value;
        try
        {
            var count = ((IEnumerable)value).Cast<object>().Take(WorkLimit.MaxItems).Count();
            if (count == WorkLimit.MaxItems || (count > 0 && _limit?.TrySpend(count) == false))
                return value;
            return _rules.Of(type).Comparer is { } comparer
                ? type.GetConstructor([type, comparer.PropertyType])?.Invoke([value, comparer.GetValue(value)]) ?? value
                : type.GetConstructor([type])?.Invoke([value]) ?? value;
        }
        catch (Exception error) when (error is InvalidOperationException or TargetInvocationException)
        {
            // Another thread is changing the cache.
            return value;
        }
    }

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
        pair.Value.Equals(pair.Copy) || !Array.Exists(pair.Type.Getters, getter => IsSign(getter, pair.Value, pair.Copy, pair.Value))
            ? null
            : ReportValue(pair.Value, pair.Copy, pair.Place);

    private ValueDifference? CompareUnstored(Pair pair)
    {
        var lost = Array.FindAll(pair.Type.Unstored, one => !IsBehindChangedMember(one, pair)
            && MayDiffer(one.Field, pair));
        if (lost is [])
            return null;
        if (_rules.SeeksUnstoredFields)
            return HasMoved(pair.Place.Item) ? null : new(lost[0].Field, "");

        // The application has declared this field as stored, and no getter can fill it again.
        if (Array.Find(lost, one => one.Readers is [] && HasId(one.Field)) is { Field: var declared })
            return Report(pair.Place with { Member = declared }, $"{OtherValue}. {_rules.RemedyFor(declared, declared.GetValue(pair.Value))}");
        if (FindSign(pair, lost) is not { Member: var sign })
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

    /// <summary>Returns a getter that tells an object from its copy because of the lost fields.</summary>
    private PublicGetter? FindSign(Pair pair, UnstoredField[] lost)
    {
        var original = CloneOf(pair.Value, pair.Type);
        var twin = CloneOf(pair.Value, pair.Type);
        var copy = CloneOf(pair.Copy, pair.Type);
        return Array.Find(pair.Type.Getters, getter => IsSign(getter, original, copy, twin) && IsSign(getter, Repaired(), copy, Repaired()));

        // A getter may also differ because of an exempt member, or of a change on purpose. The lost fields then make no difference.
        object Repaired()
        {
            var repaired = CloneOf(pair.Copy, pair.Type);
            foreach (var (field, _) in lost)
                field.SetValue(repaired, Unshared(field.GetValue(pair.Value)));
            return repaired;
        }
    }

    /// <summary>True if a getter tells two objects apart. One that fails on the original, or differs from itself, is no sign.</summary>
    /// <param name="twin">The original again.</param>
    private bool IsSign(PublicGetter getter, object original, object copy, object twin) => TryRead(getter, original, out var value)
        && (!TryRead(getter, copy, out var read) || Differ(_rules, value, read))
        && TryRead(getter, twin, out var again) && !Differ(_rules, value, again);

    /// <summary>A field can hold any object. If the comparison fails, as when another thread changes a cache, the getters decide.</summary>
    private bool MayDiffer(FieldInfo field, Pair pair)
    {
        try
        {
            return Differ(OmittedFields.AllFields, field.GetValue(pair.Value), field.GetValue(pair.Copy));
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            return true;
        }
    }

    /// <summary>False also if the limit ends the comparison.</summary>
    private bool Differ(ComparisonRules rules, object? value, object? copy) => !ReferenceEquals(value, copy)
        && RuntimeHelpers.TryEnsureSufficientExecutionStack() && new ValueComparison(rules, this, isLimited: true).Find(value, copy) is not null;
}
