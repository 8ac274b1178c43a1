using System.Collections;
using System.Globalization;
using System.Reflection;
using System.Runtime.CompilerServices;
using System.Text.Json;
using System.Text.RegularExpressions;
using Newtonsoft.Json;
using Newtonsoft.Json.Linq;

namespace Orleans.Replication.RowChecks;

/// <summary>
/// Compares an object with its JSON from DuckDB. It uses no rule of the product: it expects each member with an id, each parameter of a
/// record, and each item.
/// </summary>
/// <param name="json">The settings of the JSON serializer; null for the binary one.</param>
internal sealed partial class RowComparison(JsonSerializerSettings? json)
{
    private const BindingFlags Own = BindingFlags.Instance | BindingFlags.Public | BindingFlags.NonPublic | BindingFlags.DeclaredOnly;

    private static readonly CultureInfo Invariant = CultureInfo.InvariantCulture;

    /// <summary>The number of scalars and nulls that were compared.</summary>
    public int Values { get; private set; }

    /// <param name="path">The objects that contain this one.</param>
    public static bool HasCycle(object? value, List<object> path) => value is not null
        && (path.Exists(outer => ReferenceEquals(outer, value)) || PartsOf(value).Any(part => HasCycle(part, [.. path, value])));

    /// <summary>True for more than 10 digits before the point. Only then can a column need more than 38 digits.</summary>
    /// <inheritdoc cref="HasCycle" path="/param"/>
    public static bool HasHugeDecimal(object? value, List<object> path) => value is decimal number
        ? Math.Abs(number) >= 1e10m
        : value is not null && !path.Exists(outer => ReferenceEquals(outer, value))
            && PartsOf(value).Any(part => HasHugeDecimal(part, [.. path, value]));

    /// <returns>Null if nothing differs.</returns>
    public string? FindInMembers(object owner, JsonElement found)
    {
        if (found.ValueKind != JsonValueKind.Object)
            return $" is {found.GetRawText()}, not an object";
        foreach (var (name, value) in MembersOf(owner))
        {
            var matching = Named(name.TrimStart('_'));

            // JSON stores a private field under the name of the getter that returns it.
            if (matching is [] && json is not null && value is not null)
                matching = Named(owner.GetType().GetProperties().FirstOrDefault(getter => Returns(getter, owner, value))?.Name);
            if ((matching is [var only] ? Find(value, only.Value) : " is missing") is { } fault)
                return $".{name}{fault}";
        }

        return null;

        List<JsonProperty> Named(string? name) =>
            [.. found.EnumerateObject().Where(one => one.Name.Equals(name, StringComparison.OrdinalIgnoreCase))];
    }

    private static bool Returns(PropertyInfo getter, object owner, object value) =>
        getter.SetMethod is null && getter.PropertyType.IsInstanceOfType(value) && ReferenceEquals(getter.GetValue(owner), value);

    private static IEnumerable<object?> PartsOf(object value) => value switch
    {
        string or Type => [],
        _ when IsDefaultArray(value) => [],
        IDictionary entries => entries.Values.Cast<object>(),
        IEnumerable items => items.Cast<object>(),
        _ => MembersOf(value).Select(member => member.Value),
    };

    private static IEnumerable<(string Name, object? Value)> MembersOf(object owner)
    {
        if (owner is ITuple tuple)
            return Enumerable.Range(0, tuple.Length).Select(at => ($"Item{at + 1}", tuple[at]));
        List<(string, object?)> members = [];
        for (var level = owner.GetType(); level is not null; level = level.BaseType)
        {
            var parameters = level.GetMethods(Own).Where(method => method.Name == "Deconstruct")
                .SelectMany(method => method.GetParameters()).Select(one => one.Name).ToList();
            members.AddRange(level.GetFields(Own).Where(HasId).Select(field => (field.Name, field.GetValue(owner))));
            members.AddRange(level.GetProperties(Own).Where(one => HasId(one) || parameters.Contains(one.Name))
                .Select(property => (property.Name, property.GetValue(owner))));
        }

        return members;

        static bool HasId(MemberInfo member) => member.IsDefined(typeof(IdAttribute)) && !member.IsDefined(typeof(JsonIgnoreAttribute));
    }

    private static bool IsDefaultArray(object value) => value.GetType().GetProperty("IsDefault")?.GetValue(value) is true;

    /// <summary>A column has microseconds. Inside a JSON column, a time has all its digits.</summary>
    private static bool AreNear(long ticks, long found) => found == ticks || found == ticks / 10 * 10;

    /// <summary>Reads both <c>26:03:04.5</c> and <c>1.02:03:04.5</c>.</summary>
    private static long TicksOf(string span)
    {
        var parts = span.TrimStart('-').Split(':');
        var hours = parts[0].Split('.').Aggregate(0m, (days, part) => (24 * days) + decimal.Parse(part, Invariant));
        var seconds = (((60 * hours) + decimal.Parse(parts[1], Invariant)) * 60) + decimal.Parse(parts[2], Invariant);
        return (long)(seconds * TimeSpan.TicksPerSecond) * (span[0] == '-' ? -1 : 1);
    }

    /// <returns>Null if the value is not a scalar.</returns>
    private static bool? IsScalarEqual(object value, string text) => value switch
    {
        string or Enum or Guid or Uri or Version or Type or int or long => text == Convert.ToString(value, Invariant),
        bool flag => bool.Parse(text) == flag,
        decimal number => decimal.Parse(text, NumberStyles.Float, Invariant) == number,
        double number => double.Parse(text, Invariant).Equals(number),
        float number => float.Parse(text, Invariant).Equals(number),
        DateTime time => AreNear(time.Ticks, DateTimeOffset.Parse(text, Invariant, DateTimeStyles.AssumeUniversal).UtcTicks),
        DateTimeOffset time => AreNear(time.UtcTicks, DateTimeOffset.Parse(text, Invariant).UtcTicks),
        DateOnly day => DateOnly.Parse(text, Invariant) == day,
        TimeSpan span => AreNear(span.Ticks, TicksOf(text)),
        byte[] bytes => text == Convert.ToBase64String(bytes)
            || EscapedByte().Replace(text, escape => $"{(char)Convert.ToByte(escape.Value[2..], 16)}").Select(one => (byte)one).SequenceEqual(bytes),
        _ => null,
    };

    private string? Find(object? value, JsonElement found)
    {
        var isNull = value is null || IsDefaultArray(value);
        if (isNull || found.ValueKind == JsonValueKind.Null)
            return Judge(isNull && found.ValueKind == JsonValueKind.Null);
        if (IsScalarEqual(value!, found.ToString()) is { } isEqual)
            return Judge(isEqual);
        if (value is JToken token)
            return Judge(JToken.DeepEquals(token, JToken.Parse(found.GetRawText())));
        if (value is IDictionary entries)
        {
            var keys = entries.Keys.Cast<object>().ToList();
            return found.ValueKind != JsonValueKind.Object || found.GetPropertyCount() != keys.Count ? Judge(false) : keys
                .Select(key => found.TryGetProperty($"{key}", out var item) ? Find(entries[key], item) : $"[{key}] is missing")
                .FirstOrDefault(fault => fault is not null);
        }

        // The JSON of a converter has no members to compare.
        if (HasConverter(value!.GetType()))
            return null;
        if (value is not IEnumerable sequence)
            return FindInMembers(value, found);
        if (found.ValueKind != JsonValueKind.Array)
            return Judge(false);
        var expected = sequence.Cast<object>().ToList();
        var items = found.EnumerateArray().SelectMany(item => value is Array { Rank: 2 } ? [.. item.EnumerateArray()] : new[] { item }).ToList();
        return items.Count != expected.Count ? Judge(false) : expected.Zip(items, Find).FirstOrDefault(fault => fault is not null);

        string? Judge(bool isRight)
        {
            Values++;
            return isRight ? null : $" is {found.GetRawText()}, but the grain has {value ?? "null"}";
        }
    }

    private bool HasConverter(Type type)
    {
        if (json is null)
            return false;
        var declared = type.GetCustomAttribute<JsonConverterAttribute>(inherit: true)?.ConverterType;
        var converter = declared is null ? json.Converters.FirstOrDefault(one => one.CanConvert(type)) : Activator.CreateInstance(declared);
        return converter is JsonConverter { CanWrite: true };
    }

    [GeneratedRegex(@"\\x[0-9A-F]{2}")]
    private static partial Regex EscapedByte();
}
