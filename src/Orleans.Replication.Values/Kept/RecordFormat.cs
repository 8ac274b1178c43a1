using System.Globalization;
using Orleans.Replication.Serialization.Classes;
using Orleans.Replication.Serialization.Records;

namespace Orleans.Replication.Serialization.Kept;

/// <summary>An item of a stored collection.</summary>
/// <param name="Key">Null unless the collection is a dictionary.</param>
internal readonly record struct ItemNodes(RecordNode? Key, RecordNode Value);

/// <summary>Reads and writes the records of one serializer without their classes. Thread-safe.</summary>
internal abstract class RecordFormat
{
    /// <summary>True for the types whose values show which object a stored item has become.</summary>
    public static bool HasText(Type type) => type.Is(TypeTraits.Key);

    /// <summary>Returns the text of a value whose type <see cref="HasText"/>. That of an enum is its number.</summary>
    public static string TextOf(object? value) =>
        value is Enum number ? number.ToString("D") : Convert.ToString(value, CultureInfo.InvariantCulture) ?? "";

    /// <summary>False if the classes have each member of a record. This runs at each read, so it must be fast.</summary>
    public abstract bool MayHaveUnknown(Type declared, ReadOnlySpan<byte> record);

    /// <exception cref="InvalidDataException">Only the serializer itself can read the record.</exception>
    public abstract ParsedRecord Parse(ReadOnlyMemory<byte> record);

    /// <summary>Writes a record that has gained fields of earlier ones.</summary>
    /// <param name="formerShapes">The <see cref="ParsedRecord.Shapes"/> that describe those fields.</param>
    /// <param name="resolve">Returns the node to write in place of a node.</param>
    public abstract byte[] Write(ParsedRecord record, Dictionary<string, string> formerShapes, Func<RecordNode, RecordNode> resolve);

    /// <returns>Null for a scalar, for a collection, and if code of the application decides what is stored.</returns>
    public abstract ClassModel? ClassOf(Type type);

    /// <summary>Returns the object whose members a record has in the place of a value. That may be the case of a union.</summary>
    public virtual object? StoredFormOf(object? value) => value;

    /// <returns>Null if the items cannot be found.</returns>
    public abstract List<ItemNodes>? ItemsOf(RecordNode node, Type collection);

    /// <summary>Returns what <see cref="TextOf(object)"/> gives for a stored scalar of a type; null if that is unknown.</summary>
    public abstract string? TextOf(RecordNode scalar, Type type);
}
