using System.Collections;
using System.Runtime.CompilerServices;
using Orleans.Replication.Serialization.Classes;

namespace Orleans.Replication.Serialization.RoundTrips;

// Classes with a hand-written setter or a callback. Their code may change a value on purpose, so only a reset counts as a loss.
internal sealed partial class ValueComparison
{
    private static bool IsDefault(object? value) =>
        value is null || (value is ValueType && value.Equals(RuntimeHelpers.GetUninitializedObject(value.GetType())));

    /// <summary>Returns the value of a member in a new object; null if it has none, or if that is unknown.</summary>
    private static object? InitialValueAt(Place place) =>
        place.OwnerType?.Model is { } owner && Array.Find(owner.Members, one => one.Declared == place.Member) is { } member
            ? owner.InitialValueOf(member)
            : null;

    /// <summary>The initializers of a class whose constructor has parameters cannot be run. They are then the likely cause.</summary>
    private static bool MayBeInitial(Place place, Func<object, bool> isAlike) =>
        place.OwnerType?.Model?.HasKnownInitialValues == false || (InitialValueAt(place) is { } initial && isAlike(initial));

    /// <summary>
    /// True if code may have exchanged an object. A serializer that forgets a class gives a base class, a type of its own, another
    /// case of a union, or the initial object.
    /// </summary>
    private static bool IsReplacement(Type original, Type read, Place place) =>
        read.IsOfApplication && read.AsScalar is null && !Scalars.IsJsonTree(read) && !original.IsAssignableTo(read)
        && place.Union is null && !MayBeInitial(place, initial => initial.GetType() == read);

    /// <summary>True if a value comes back as that of a new object, as it does when the reader gets nothing for it.</summary>
    private bool IsReset(object? value, object? copy, Place place)
    {
        if (IsDefault(copy) || place is not { Member: { } member, OwnerType.Model: not null } || !TryGet(member, place.Owner!, out var whole))
            return IsDefault(copy);

        // JSON may leave out null and 0. An initial value that takes their place may be another one each time, as a clock's is.
        var mayBeOmitted = value is null || (IsDefault(value) && member.HasConditionalIgnore);
        if (mayBeOmitted && (Equals(whole, copy) || whole is ValueType) && MayBeInitial(place, initial => !IsDefault(initial)))
            return true;
        return InitialValueAt(place) is { } initial && (whole is ValueType || (whole as ICollection)?.Count == (initial as ICollection)?.Count)
            && new ValueComparison(_rules, this, isLimited: false).Find(whole, initial) is null;
    }
}
