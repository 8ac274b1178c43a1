using System.Collections.Concurrent;
using System.Reflection;
using Orleans.Replication.Serialization.Classes;

namespace Orleans.Replication.Serialization.RoundTrips;

/// <summary>How the objects of a type are compared with their decoded copies.</summary>
internal enum ComparisonMode
{
    /// <summary>A converter of the application decides what is read, even null. Nothing is compared.</summary>
    Converted,

    /// <summary>An object without data of its own, such as a task or a stream of Orleans. The copy only has to exist.</summary>
    Opaque,

    Scalar,

    /// <summary>A library's type whose content is unknown. Its <c>Equals</c> decides, and then its public getters.</summary>
    Library,

    /// <summary>Its members and its items are compared.</summary>
    Parts,
}

/// <summary>A public way to look at an object.</summary>
internal sealed record PublicGetter(MemberInfo Member, Func<object, object?> Read);

/// <summary>A field that the serializer does not store, and that the application has not exempted.</summary>
/// <param name="Readers">The properties whose getters load the field.</param>
internal sealed record UnstoredField(FieldInfo Field, MemberInfo[] Readers);

/// <param name="Members">The fields and properties that must come back.</param>
internal sealed record ComparedType(Type Type, ComparisonMode Mode, MemberInfo[] Members)
{
    /// <summary>True for a collection of .NET, for a subclass, and for a class that is stored as its items.</summary>
    public bool HasItems { get; init; } = Type.HasItems;

    /// <summary>The property that leads to the comparer of a collection of .NET; null if it has none.</summary>
    public PropertyInfo? Comparer { get; } = Type.HasItems ? Comparers.PropertyOf(Type) : null;

    /// <summary>True for a set or a dictionary that does not sort its items.</summary>
    public bool IsUnordered { get; } = Type.IsUnordered && !Comparers.Sorts(Type);

    public bool IsSorted { get; } = Comparers.Sorts(Type);

    public bool IsStack { get; } = Type.Levels.Any(level => level.IsRuntimeCollection && level.Name.EndsWith("Stack`1", StringComparison.Ordinal));

    /// <summary>True for a tuple, a union, and other types whose fields only hold the application's values.</summary>
    public bool IsHolder { get; init; }

    public bool IsUnion { get; init; }

    /// <summary>True if a hand-written setter or a callback runs when an object is read. That code may change values on purpose.</summary>
    public bool HasCode { get; init; }

    /// <summary>Gives the initial values of the members; null if these are unknown.</summary>
    public ClassModel? Model { get; init; }

    /// <summary>The properties and the public fields among the <see cref="Members"/> that no reader can set.</summary>
    public MemberInfo[] Unsettable { get; init; } = [];

    public UnstoredField[] Unstored { get; init; } = [];

    /// <summary>The fields whose values the application has given up, as with <c>[NonSerialized]</c>.</summary>
    public FieldInfo[] Exempt { get; init; } = [];

    /// <summary>The getters that may show an <see cref="Unstored"/> field, or the content of a library's type.</summary>
    public PublicGetter[] Getters { get; init; } = [];

    /// <summary>False if no object within such a value can have an unstored field, as in a list of numbers.</summary>
    public bool MayHoldUnstored { get; init; } = true;
}

/// <summary>What a <see cref="ValueComparison"/> looks at in each type. Thread-safe.</summary>
internal abstract class ComparisonRules
{
    /// <summary>It grows only with the classes of the program.</summary>
    private readonly ConcurrentDictionary<Type, ComparedType> _types = [];

    /// <summary>True if a reader takes the key of a dictionary for its own metadata when it starts with <c>$</c>.</summary>
    public virtual bool ReservesKeys => false;

    /// <summary>False if a <see cref="DateTime"/> may come back with another kind.</summary>
    public virtual bool KeepsKinds => true;

    /// <summary>True if each unstored field that differs is a loss, and no other difference is. No getter runs then.</summary>
    public virtual bool SeeksUnstoredFields => false;

    public ComparedType Of(Type type) => _types.GetOrAdd(type, static (type, self) => self.Describe(type), this);

    /// <summary>Returns a sentence that says how a member can keep a value.</summary>
    /// <param name="value">The original value, which may be a part of the member's value.</param>
    public virtual string RemedyFor(MemberInfo member, object? value) => "";

    /// <summary>Returns a sentence that says how an object can keep its class.</summary>
    public virtual string RemedyForType(Type original, Type read) => "Declare its exact type, and give it no initial value of another one.";

    /// <summary>A sentence that says how a collection can keep its comparer, if there is a way.</summary>
    public virtual string RemedyForComparer => "";

    /// <summary>Returns a sentence that says how a union can keep its case.</summary>
    public virtual string RemedyForUnion(Type union) => "";

    /// <inheritdoc cref="TypeModels.FindObstacle"/>
    public virtual string? FindObstacle(Type type) => null;

    protected abstract ComparedType Describe(Type type);
}
