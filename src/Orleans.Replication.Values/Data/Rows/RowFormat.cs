using System.Text.Encodings.Web;
using System.Text.Json;

namespace Orleans.Replication.Data;

/// <summary>The reserved names and the encoding of the rows that <c>sql</c> and <c>changes</c> get.</summary>
internal static class RowFormat
{
    public const string KeyName = "_key";

    /// <summary>Names the class of an object whose place declares another type.</summary>
    public const string TypeName = "_type";

    /// <summary>The JSON column with the whole state, in a table whose class has subclasses.</summary>
    public const string WholeName = "_state";

    /// <summary>Marks the line of a deletion in the output of <c>changes</c>.</summary>
    public const string DeletedName = "_deleted";

    /// <summary>Names the line after each page in that output.</summary>
    public const string CursorName = "_cursor";

    /// <summary>Names the line before a page that begins with all states.</summary>
    public const string StartsOverName = "_startsOver";

    /// <summary>The only column of a state without members, such as a list or a number.</summary>
    public const string ValueName = "Value";

    /// <summary>The names that no member gets.</summary>
    public static IEnumerable<string> OwnNames => [KeyName, TypeName, WholeName, DeletedName, CursorName, StartsOverName];

    /// <summary>Leaves letters outside ASCII as they are.</summary>
    public static JsonWriterOptions WriterOptions { get; } = new() { Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping };
}
