using System.Text.Json;

namespace Orleans.Replication.Data;

/// <summary>The limits for the JSON of a value, and for a line of an export that contains it.</summary>
internal static class JsonLimits
{
    public static readonly JsonReaderOptions Reading = new() { MaxDepth = 1024 };
}
