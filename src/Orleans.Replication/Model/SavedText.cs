namespace Orleans.Replication.Model;

/// <summary>The rules for a user's text file that remain after <see cref="StreamReader"/> has read its byte order mark.</summary>
internal static class SavedText
{
    /// <summary>The message for a text with zero bytes. No encoding is guessed.</summary>
    public const string HasZeroBytes = "It has zero bytes, as UTF-16 without a byte order mark has. Save the whole file as UTF-8.";

    /// <summary>Removes the byte order mark that starts a line where two files were joined.</summary>
    /// <exception cref="FormatException">The line has zero bytes.</exception>
    public static string Line(string line) =>
        line.Contains('\0', StringComparison.Ordinal) ? throw new FormatException(HasZeroBytes) : line.TrimStart('\uFEFF');
}
