using System.Collections;
using System.Runtime.CompilerServices;
using Orleans.Replication.Serialization.Classes;

namespace Orleans.Replication.Serialization.RoundTrips;

// Classes with a hand-written setter or a callback. Their code may change a value on purpose, so only a reset counts as a loss.
internal sealed partial class ValueComparison
{
    /// <summary>True if code may have exchanged an object. A serializer that forgets a class gives a base class, or a type of its own.</summary>
    private static bool IsReplacement(Type original, Type read) =>
        read.IsOfApplication && read.AsScalar is null && !Scalars.IsJsonTree(read) && !original.IsAssignableTo(read);

    private static bool IsDefault(object? value) =>
        value is null || (value is ValueType && value.Equals(RuntimeHelpers.GetUninitializedObject(value.GetType())));

    /// <summary>True if a value comes back as that of a new object, as it does when the reader gets nothing for it.</summary>
    private bool IsReset(object? value, object? copy, Place place)
    {
        if (place is not { Member: { } member, OwnerType.Model: { } owner } || !TryGet(member, place.Owner!, out var whole))
            return IsDefault(copy);

        // The initializers of a class whose constructor has parameters cannot be run. They are the likely cause of a lost null.
        if (IsDefault(copy) || (value is null && member.IsAutomatic && !owner.HasKnownInitialValues))
            return true;
        return Array.Find(owner.Members, one => one.Declared == member) is { } model && owner.InitialValueOf(model) is { } initial
            && (whole as ICollection)?.Count == (initial as ICollection)?.Count
            && new ValueComparison(_rules, this, isLimited: false).Find(whole, initial) is null;
    }
}
