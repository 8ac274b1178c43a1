using Orleans.Replication.Cluster.Messages;

namespace Orleans.Replication.Serialization.Classes;

/// <summary>How the bits of a binary field are meant. The letters are stored: do not change them.</summary>
internal enum WireKind
{
    /// <summary>An abstract type, or one with a serializer of its own.</summary>
    Unknown = '?',
    Object = '{',
    Signed = 'i',
    Unsigned = 'u',
    Fraction = 'f',
    Half = 'h',
    Text = 's',
    Guid = 'g',
    DateTime = 't',
    TimeSpan = 'p',
    DateOnly = 'd',
}

/// <summary>What the <see cref="TypeTable"/> knows of a type of .NET or of Orleans.</summary>
[Flags]
internal enum TypeTraits
{
    None = 0,

    /// <summary>A scalar that cannot change, and whose <see cref="object.Equals(object)"/> compares all its data.</summary>
    Value = 1,

    /// <summary>A scalar that each serializer stores in a form of its own. The check of a write compares it, or proves it.</summary>
    BuiltIn = 2,

    /// <summary>A scalar with one text, which keeps its equality when it is stored. It can be a key, or identify an item.</summary>
    Key = 4,

    /// <summary>A collection that only a cast can change.</summary>
    ReadOnly = 8,

    /// <summary>A collection that several callers may share, if they may share its items.</summary>
    Shareable = 16 | ReadOnly,

    /// <summary>A collection that may replace another one in a later build, if their interfaces or their forms allow that.</summary>
    Exchangeable = 32,

    /// <summary>A collection that enumerates its items in the order in which a reader has added them.</summary>
    KeepsOrder = 64,

    /// <summary>A collection without an order that is neither a set nor a dictionary.</summary>
    Bag = 128,

    /// <summary>A struct whose fields only hold the application's values.</summary>
    Wrapper = 256,
}

/// <summary>How Orleans' binary serializer writes a collection. Collections with the same form read each other's records.</summary>
internal enum BinaryForm
{
    Own,
    List,
    WrappedList,
    WrappedDictionary,
}

/// <param name="Column">Its type in SQL; null if it is no scalar there.</param>
/// <param name="Wire">Shapes store it: do not change it.</param>
/// <param name="Keyword">Its name in contracts, if that is not the name of the type. Do not change it.</param>
internal sealed record ScalarType(
    Type Type, ColumnKind? Column, TypeTraits Traits = TypeTraits.None, WireKind Wire = WireKind.Unknown, string? Keyword = null);

/// <param name="Type">The generic definition.</param>
/// <param name="FirstId">The id with which Orleans writes the first type argument; null if it uses a surrogate. Do not change it.</param>
internal sealed record CollectionType(Type Type, TypeTraits Traits, BinaryForm Form = BinaryForm.Own, uint? FirstId = null);
