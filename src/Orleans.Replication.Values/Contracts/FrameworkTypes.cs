using Orleans.Replication.Serialization.Classes;
using Orleans.Replication.Serialization.Shapes;

namespace Orleans.Replication.Serialization.Contracts;

/// <summary>
/// The names of .NET's types in contracts, and which of these types read the stored values of another one. A test holds each
/// rule against the real serializers.
/// </summary>
internal static class FrameworkTypes
{
    public const string Bytes = "bytes";
    public const string Object = "object";

    // Each type holds the values of those before it. LimitsRange has the exception.
    private static readonly string[] Signed = ["sbyte", "short", "int", "long"];
    private static readonly string[] Unsigned = ["byte", "ushort", "uint", "ulong"];
    private static readonly string[] Fractions = ["float", "double", "decimal"];

    /// <summary>The classes that a member with the type of an interface usually holds.</summary>
    private static readonly string[] UsualClasses = ["List", StoredType.ArrayName, "HashSet", "Dictionary"];

    private static readonly Dictionary<string, BinaryForm> Forms = TypeTable.Collections.Values.ToDictionary(NameOf, row => row.Form);

    /// <summary>Closed over <c>object</c>, to ask which interfaces they have.</summary>
    private static readonly Dictionary<string, Type> Collections = TypeTable.Collections.Values
        .Where(row => row.Traits.HasFlag(TypeTraits.Exchangeable))
        .ToDictionary(NameOf, row => OfObjects(row.Type));

    private static readonly Dictionary<string, WireKind> Kinds = TypeTable.Scalars
        .Where(row => row.Traits.HasFlag(TypeTraits.BuiltIn | TypeTraits.Value)).ToDictionary(row => NameOf(row.Type), row => row.Wire);

    public static string NameOf(Type type) => type == typeof(object) ? Object : type.AsScalar?.Keyword ?? StoredType.Escape(type.Name.Split('`')[0]);

    /// <summary>Returns the kind that <see cref="WireShape"/> has for a type without a contract.</summary>
    public static WireKind KindOf(StoredType type) => type switch
    {
        { IsOpaque: true } => WireKind.Unknown,
        { Arguments: [_, ..] } => WireKind.Object,
        _ => Kinds.GetValueOrDefault(type.Name, WireKind.Unknown),
    };

    public static bool IsNumber(string name) => IsInteger(name) || Fractions.Contains(name);

    public static bool IsInteger(string name) => Signed.Contains(name) || Unsigned.Contains(name);

    public static bool IsInterface(string name) => name is ['I', >= 'A' and <= 'Z', ..];

    /// <summary>True for a collection that JSON writes as an array.</summary>
    public static bool IsSequence(StoredType type) =>
        type.Arguments.Length == 1 && (Collections.ContainsKey(type.Name) || type.Name == "Stack");

    /// <summary>True if a type without arguments gets the values that another one has stored.</summary>
    public static bool ReadsScalar(string stored, string now, bool isBinary)
    {
        if (stored == now || Widens(Signed) || Widens(Unsigned) || Widens(Fractions))
            return true;
        return !isBinary && (stored, now) switch
        {
            (_, "string") => IsNumber(stored) || stored is "char" or "Guid",
            ("DateTime", "DateTimeOffset") => true,
            _ => (IsInteger(stored) && Fractions.Contains(now))
                || (Unsigned.Contains(stored) && Array.IndexOf(Signed, now) > Array.IndexOf(Unsigned, stored)),
        };

        bool Widens(string[] row) => row.Contains(stored) && Array.IndexOf(row, now) > Array.IndexOf(row, stored);
    }

    /// <summary>Like <see cref="ReadsScalar"/>, for System.Text.Json. It reads no number as a text.</summary>
    public static bool ReadsTextJson(string stored, string now) =>
        ReadsScalar(stored, now, isBinary: false) && !(IsNumber(stored) && now == "string");

    /// <summary>True if JSON reads each integer of a type as a fraction, but rounds large ones.</summary>
    public static bool Rounds(string stored, string now) =>
        (stored, now) is ("int" or "uint" or "long" or "ulong", "float") or ("long" or "ulong", "double");

    /// <summary>True if a type reads the usual fractions of another one, but has a smaller range.</summary>
    public static bool LimitsRange(string stored, string now) => (stored, now) is ("float" or "double", "decimal");

    /// <summary>True if a member can hold the collection whose class a record names.</summary>
    public static bool Holds(string stored, string now)
    {
        if (stored == now || IsAssignable(stored, now))
            return true;
        var usual = Array.FindAll(UsualClasses, one => IsAssignable(one, stored));
        return IsInterface(stored) && usual.Length > 0 && Array.TrueForAll(usual, one => IsAssignable(one, now));
    }

    /// <summary>True if a collection reads the binary form of another one, whose class the record does not name.</summary>
    public static bool ReadsBinary(string stored, string now)
    {
        // Orleans reads an interface as the first of these classes that has it.
        var reader = IsInterface(now) ? Array.Find(UsualClasses, one => IsAssignable(one, now)) : now;
        var form = Forms.GetValueOrDefault(stored);
        return stored == reader || (form != BinaryForm.Own && form == Forms.GetValueOrDefault(reader ?? ""));
    }

    /// <summary>Like <see cref="ReadsBinary"/>, for JSON without names of classes. A set would drop repeated items.</summary>
    public static bool ReadsJson(string stored, string now, bool isTextJson) => stored == now
        || (Collections.ContainsKey(stored) && Collections.ContainsKey(now) && (IsSet(stored) || !IsSet(now))
            && !(isTextJson && now is "ReadOnlyCollection" or "ReadOnlyDictionary" or "FrozenSet" or "FrozenDictionary"));

    private static string NameOf(CollectionType row) => row.Type.IsArray ? StoredType.ArrayName : NameOf(row.Type);

    private static Type OfObjects(Type open) =>
        open.IsArray ? open : open.MakeGenericType([.. open.GetGenericArguments().Select(_ => typeof(object))]);

    private static bool IsSet(string name) => name.EndsWith("Set", StringComparison.Ordinal);

    private static bool IsAssignable(string from, string to) =>
        Collections.TryGetValue(from, out var source) && Collections.TryGetValue(to, out var target)
        && source.IsAssignableTo(target);
}
