using System.Buffers;
using System.Reflection;
using Newtonsoft.Json;
using Newtonsoft.Json.Serialization;

namespace Orleans.Replication.Internals;

/// <summary>What a converter of Newtonsoft.Json needs to take over the reading of a value, and to leave writes alone.</summary>
internal sealed class JsonInternals
{
    private const BindingFlags Hidden = BindingFlags.Instance | BindingFlags.NonPublic;

    private static readonly Part<MethodInfo> LastConverter = new(
        "JsonContract.InternalConverter",
        () => typeof(JsonContract).GetProperty(nameof(JsonContract.InternalConverter))?.GetSetMethod(nonPublic: true));

    private static readonly Part<FieldInfo> Buffer = FieldOf<char[]>("_chars");
    private static readonly Part<FieldInfo> Position = FieldOf<int>("_charPos");
    private static readonly SearchValues<char> BeforeNumber = SearchValues.Create(":,[/ \t\r\n");

    private readonly InternalParts _parts;

    /// <exception cref="NotSupportedException">A part is missing, so stored values would be misread.</exception>
    public JsonInternals(InternalParts parts)
    {
        parts.Require("A provider that stores JSON", LastConverter, Buffer, Position);
        _parts = parts;
    }

    /// <summary>Sets the converter that is asked last. Any other would hide the application's converters from a write.</summary>
    public void SetLastConverter(JsonContract contract, JsonConverter converter) =>
        _parts.Find(LastConverter)!.Invoke(contract, [converter]);

    /// <summary>Returns the number that was just read, as it is stored. As a <c>double</c>, a decimal loses digits.</summary>
    public string DigitsOf(JsonTextReader reader)
    {
        var buffer = (char[])_parts.Find(Buffer)!.GetValue(reader)!;
        var read = buffer.AsSpan(0, (int)_parts.Find(Position)!.GetValue(reader)!);
        return read[(read.LastIndexOfAny(BeforeNumber) + 1)..].ToString();
    }

    private static Part<FieldInfo> FieldOf<T>(string name) => new($"{nameof(JsonTextReader)}.{name}", () =>
        typeof(JsonTextReader).GetField(name, Hidden) is { } found && found.FieldType == typeof(T) ? found : null);
}
