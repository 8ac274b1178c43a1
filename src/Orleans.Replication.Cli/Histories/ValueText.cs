using System.Text;
using Orleans.Replication.Data;

namespace Orleans.Replication.Cli;

/// <summary>Writes values and the names of members for a terminal: short, on one line, and without control characters.</summary>
internal static class ValueText
{
    private const string Cut = "...";
    private const int MaxNameCharacters = 48;

    /// <summary>The equal characters that are shown before the first difference of two long texts.</summary>
    private const int ContextCharacters = 16;

    /// <param name="value">The value.</param>
    /// <param name="maxCharacters">The value is cut after about this many characters.</param>
    public static string Of(ValueTree value, int maxCharacters)
    {
        var text = new StringBuilder();
        Append(text, value, maxCharacters);
        return text.ToString();
    }

    /// <summary>Returns "before -> after". Two long texts are cut around their first difference.</summary>
    public static string OfChange(ValueTree before, ValueTree after, int maxCharacters)
    {
        if (before.Shape != ValueShape.Text || after.Shape != ValueShape.Text)
            return $"{Of(before, maxCharacters)} -> {Of(after, maxCharacters)}";
        var common = before.Text.AsSpan().CommonPrefixLength(after.Text);
        var areShort = Math.Max(before.Text.Length, after.Text.Length) <= maxCharacters;
        var start = areShort || common <= 2 * ContextCharacters ? 0 : Boundary(before.Text, common - ContextCharacters);
        return $"{Excerpt(before.Text, start, maxCharacters)} -> {Excerpt(after.Text, start, maxCharacters)}";
    }

    /// <summary>Appends a member to a path. A name that could be taken for a path or a value is quoted.</summary>
    public static string PathOf(string parent, string name)
    {
        var isPlain = name.Length is > 0 and <= MaxNameCharacters && !char.IsDigit(name[0])
            && name.All(character => char.IsLetterOrDigit(character) || character == '_');
        return !isPlain ? $"{parent}[{Quote(Shorten(name, MaxNameCharacters))}]"
            : parent.Length == 0 ? name
            : $"{parent}.{name}";
    }

    /// <summary>Cuts out the middle, because long keys and paths often differ only at their end.</summary>
    public static string Shorten(string text, int maxCharacters) => text.Length <= maxCharacters
        ? text
        : text[..Boundary(text, maxCharacters / 2)] + Cut + text[Boundary(text, text.Length - (maxCharacters / 2))..];

    private static void Append(StringBuilder text, ValueTree value, int maxCharacters)
    {
        if (value.Shape is ValueShape.Text or ValueShape.Literal)
        {
            var room = Math.Max(maxCharacters - text.Length, ContextCharacters);
            text.Append(value.Shape == ValueShape.Text ? Excerpt(value.Text, 0, room) : Shorten(value.Text, MaxNameCharacters));
            return;
        }

        var isList = value.Shape == ValueShape.List;
        text.Append(isList ? '[' : '{');
        foreach (var (index, child) in value.Children.Index())
        {
            if (index > 0)
                text.Append(',');

            // This also limits the depth, because each level adds a character.
            if (text.Length >= maxCharacters)
            {
                text.Append(Cut);
                break;
            }

            if (!isList)
                text.Append(Quote(Shorten(value.Names[index], MaxNameCharacters))).Append(':');
            Append(text, child, maxCharacters);
        }

        text.Append(isList ? ']' : '}');
    }

    /// <remarks>The marks of a cut are outside the quotes, where no text of a user can be.</remarks>
    private static string Excerpt(string text, int start, int maxCharacters)
    {
        var end = Boundary(text, Math.Min(text.Length, start + maxCharacters));
        return (start > 0 ? Cut : "") + Quote(text[start..end]) + (end < text.Length ? Cut : "");
    }

    /// <summary>Moves a position out of the middle of a surrogate pair.</summary>
    private static int Boundary(string text, int position) =>
        position > 0 && position < text.Length && char.IsLowSurrogate(text[position]) ? position - 1 : position;

    private static string Quote(string text)
    {
        var escaped = text.Replace(@"\", @"\\", StringComparison.Ordinal).Replace("\"", "\\\"", StringComparison.Ordinal);
        return $"\"{DataFiles.Printable(escaped)}\"";
    }
}
