using System.Buffers;
using System.Globalization;
using System.Text;

namespace Orleans.Replication.Serialization.Contracts;

/// <summary>
/// The type of a stored member, such as <c>int?</c> or <c>List&lt;Shop.Item&gt;</c>. Types of .NET have their short
/// names. A class or an enum of the application has its full name, and a <see cref="TypeContract"/> with that text.
/// </summary>
internal sealed class StoredType
{
    /// <summary>A generic class can have members of ever larger types. Deeper ones are opaque.</summary>
    public const int MaxDepth = 12;

    public const string NullableName = "?";
    public const string ArrayName = "[]";

    /// <summary>Code of the application decides what is stored. The argument is only a label.</summary>
    public const string OpaqueName = "opaque";

    /// <summary>The argument is an enum whose values JSON stores by their names.</summary>
    public const string ByNameName = "names";

    private static readonly SearchValues<char> Signs = SearchValues.Create("<>,?[]");

    public StoredType(string name, params StoredType[] arguments)
    {
        Name = name;
        Arguments = arguments;
        Depth = arguments.Length == 0 ? 0 : 1 + arguments.Max(argument => argument.Depth);
        Text = arguments switch
        {
            [] => name,
            [var inner] when name is NullableName or ArrayName => inner.Text + name,
            _ => $"{name}<{string.Join(',', arguments.Select(argument => argument.Text))}>",
        };
    }

    /// <summary>A member that JSON writes, but cannot read back.</summary>
    public static StoredType Computed { get; } = new("computed");

    public string Name { get; }

    public StoredType[] Arguments { get; }

    /// <summary>The form in a contract. It has no spaces.</summary>
    public string Text { get; }

    public int Depth { get; }

    public bool IsNullable => Name == NullableName;

    public bool IsOpaque => Name == OpaqueName && Arguments.Length == 1;

    public bool IsByName => Name == ByNameName && Arguments.Length == 1;

    public bool IsComputed => Text == Computed.Text;

    public StoredType WithoutNull => IsNullable ? Arguments[0] : this;

    /// <summary>This type, and the types within it that are stored.</summary>
    public IEnumerable<StoredType> Parts => IsOpaque ? [] : Arguments.SelectMany(argument => argument.Parts).Prepend(this);

    /// <exception cref="FormatException">The text is not a type.</exception>
    public static StoredType Parse(string text)
    {
        var rest = text.AsSpan();
        var type = Parse(ref rest, depth: 0);
        return rest.IsEmpty ? type : throw NotAType();
    }

    /// <summary>
    /// Turns any name into one word without the signs of a type. <see cref="Uri.UnescapeDataString(string)"/> undoes it.
    /// </summary>
    public static string Escape(string name)
    {
        if (!name.Any(IsSpecial))
            return name;
        var word = new StringBuilder();
        foreach (var letter in name)
        {
            if (!IsSpecial(letter))
            {
                word.Append(letter);
                continue;
            }

            foreach (var part in Encoding.UTF8.GetBytes([letter]))
                word.Append(CultureInfo.InvariantCulture, $"%{part:X2}");
        }

        return word.ToString();
    }

    public override string ToString() => Text;

    private static bool IsSpecial(char letter) =>
        char.IsWhiteSpace(letter) || char.IsControl(letter) || Signs.Contains(letter) || letter is '%' or '/';

    private static FormatException NotAType() => new("A type is malformed.");

    private static StoredType Parse(ref ReadOnlySpan<char> text, int depth)
    {
        var end = text.IndexOfAny(Signs) is >= 0 and var sign ? sign : text.Length;
        if (end == 0 || depth > 4 * MaxDepth)
            throw NotAType();
        var name = text[..end].ToString();
        text = text[end..];
        List<StoredType> arguments = [];
        if (Take(ref text, "<"))
        {
            do
                arguments.Add(Parse(ref text, depth + 1));
            while (Take(ref text, ","));
            if (!Take(ref text, ">"))
                throw NotAType();
        }

        var type = new StoredType(name, [.. arguments]);
        while (type.Depth <= 4 * MaxDepth)
        {
            if (Take(ref text, NullableName))
                type = new(NullableName, type);
            else if (Take(ref text, ArrayName))
                type = new(ArrayName, type);
            else
                return type;
        }

        throw NotAType();
    }

    private static bool Take(ref ReadOnlySpan<char> text, string sign)
    {
        var isThere = text.StartsWith(sign, StringComparison.Ordinal);
        text = text[(isThere ? sign.Length : 0)..];
        return isThere;
    }
}
