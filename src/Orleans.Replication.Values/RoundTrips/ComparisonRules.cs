using System.Collections.Concurrent;
using System.Reflection;
using Orleans.Replication.Serialization.Classes;

namespace Orleans.Replication.Serialization.RoundTrips;

/// <summary>How the objects of a type are compared with their decoded copies.</summary>
internal enum ComparisonMode
{
    /// <summary>A converter decides what is read, even null. Nothing is compared.</summary>
    Converted,

    /// <summary>Code may change the object while it is read. The copy only has to exist.</summary>
    Opaque,

    Scalar,

    /// <summary>Its members and its items are compared.</summary>
    Parts,
}

/// <param name="Members">The fields and properties to compare.</param>
internal sealed record ComparedType(Type Type, ComparisonMode Mode, MemberInfo[] Members)
{
    /// <summary>True for a collection of .NET, or a subclass.</summary>
    public bool HasItems { get; } = Type.HasItems;

    public bool IsUnordered { get; } = Type.IsUnordered;

    /// <summary>True for a tuple, and for other types of a library whose fields only hold the application's values.</summary>
    public bool IsHolder { get; init; }

    /// <summary>The members that the serializer does not store (<see cref="OmittedFields"/>).</summary>
    public MemberInfo[] Omitted { get; init; } = [];

    /// <summary>False if no object within such a value can have an omitted member, as in a list of numbers.</summary>
    public bool MayHoldOmitted { get; init; }
}

/// <summary>What a <see cref="ValueComparison"/> looks at in each type. Thread-safe.</summary>
internal abstract class ComparisonRules
{
    /// <summary>It grows only with the classes of the program.</summary>
    private readonly ConcurrentDictionary<Type, ComparedType> _types = [];

    /// <summary>True if a reader takes the key of a dictionary for its own metadata when it starts with <c>$</c>.</summary>
    public virtual bool ReservesKeys => false;

    public ComparedType Of(Type type) => _types.GetOrAdd(type, static (type, self) => self.Describe(type), this);

    /// <summary>Returns a sentence that says how a member can keep its value.</summary>
    public virtual string RemedyFor(MemberInfo member) => "";

    protected abstract ComparedType Describe(Type type);
}
