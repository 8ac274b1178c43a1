using System.Collections.Concurrent;
using System.Globalization;
using Orleans.Replication.Serialization.Classes;
using Orleans.Replication.Serialization.Records;

namespace Orleans.Replication.Serialization.Kept;

/// <summary>A member that a class of this build has.</summary>
/// <param name="Name">Its declared name.</param>
/// <param name="Getter">Null if it has none, or if a converter decides what is stored of it.</param>
internal sealed record ClassMember(string Name, Type Type, Func<object, object?>? Getter)
{
    /// <summary>True for a getter without a setter that has code. It may compute its value.</summary>
    public bool MayCompute { get; init; }

    public bool IsText => Type == typeof(string) || IsGuid;

    public bool IsGuid => Type == typeof(Guid) || Type == typeof(Guid?);

    /// <summary>True for the member that identifies its object.</summary>
    public bool IsOwnId => Name.AsSpan().TrimStart('_').Equals("Id", StringComparison.OrdinalIgnoreCase);

    /// <summary>True also for a member such as <c>ProductId</c>.</summary>
    public bool IsId => IsOwnId || Name.EndsWith("Id", StringComparison.Ordinal);

    /// <returns>Null also if the getter throws.</returns>
    public object? ValueIn(object owner)
    {
        try
        {
            return Getter?.Invoke(owner);
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            return null;
        }
    }
}

/// <summary>The members of a class in one format.</summary>
/// <param name="find">Returns null for a member that the class lacks.</param>
/// <param name="mayKeep">False for a field that may be stored although no member describes it.</param>
internal sealed class StoredClass(Type type, Func<MemberKey, ClassMember?> find, Func<MemberKey, bool> mayKeep)
{
    private readonly ConcurrentDictionary<string, object?> _initialValues = [];

    public Type Type => type;

    /// <summary>The classes of .NET and of Orleans only lead to the objects within them.</summary>
    public bool IsOfApplication { get; } = StoredMembers.IsOfApplication(type);

    /// <summary>True also for a record with setters, because <c>with</c> copies it.</summary>
    public bool IsChangedByCopy { get; } = ChangesByCopy(type) || type.GetMethod("<Clone>$", StoredMembers.Own) is not null;

    /// <summary>True for a struct, and for a class without a field that can be set. To change an item, code replaces it.</summary>
    public static bool ChangesByCopy(Type type) => type.IsValueType || type == typeof(object)
        || (Array.TrueForAll(type.GetFields(StoredMembers.Own), one => one.IsInitOnly) && ChangesByCopy(type.BaseType ?? typeof(object)));

    public ClassMember? Find(MemberKey key) => find(key);

    /// <summary>Call it for a field without a member.</summary>
    public bool Keeps(MemberKey key) => IsOfApplication && mayKeep(key);

    /// <summary>Returns the value of a member in a new object. It runs a constructor without parameters, as each read does.</summary>
    public object? InitialValueOf(ClassMember member) =>
        _initialValues.GetOrAdd(member.Name, static (_, at) => at.Owner.FindInitialValue(at.member), (Owner: this, member));

    private object? FindInitialValue(ClassMember member)
    {
        try
        {
            if (type.GetConstructor(Type.EmptyTypes) is { } constructor)
                return member.ValueIn(constructor.Invoke(null));
            var parameter = type.GetConstructors().SelectMany(one => one.GetParameters())
                .FirstOrDefault(one => one.HasDefaultValue && member.Name.Equals(one.Name, StringComparison.OrdinalIgnoreCase));
            return parameter?.DefaultValue ?? (member.Type.IsValueType ? Activator.CreateInstance(member.Type) : null);
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            return null;
        }
    }
}

/// <summary>An item of a stored collection.</summary>
/// <param name="Key">Null unless the collection is a dictionary.</param>
internal readonly record struct ItemNodes(RecordNode? Key, RecordNode Value);

/// <summary>Reads and writes the records of one serializer without their classes. Thread-safe.</summary>
internal abstract class RecordFormat
{
    /// <summary>True for the types whose values show which object a stored item has become.</summary>
    public static bool HasText(Type type) =>
        type == typeof(string) || type == typeof(Guid) || Type.GetTypeCode(type) is >= TypeCode.SByte and <= TypeCode.UInt64;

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
    public abstract StoredClass? ClassOf(Type type);

    /// <returns>Null if the items cannot be found.</returns>
    public abstract List<ItemNodes>? ItemsOf(RecordNode node, Type collection);

    /// <summary>Returns what <see cref="TextOf(object)"/> gives for a stored scalar of a type; null if that is unknown.</summary>
    public abstract string? TextOf(RecordNode scalar, Type type);
}
