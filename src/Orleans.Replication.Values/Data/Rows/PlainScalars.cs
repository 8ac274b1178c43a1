using System.Globalization;
using System.Numerics;
using System.Text;
using System.Text.Json;
using Orleans.Replication.Cluster.Messages;
using Orleans.Runtime;

namespace Orleans.Replication.Data;

/// <summary>Numbers, texts, times and ids in a plain row.</summary>
/// <remarks>
/// A few types have a second form for typed columns, because DuckDB would round or misread their usual JSON. For example, it reads a
/// JSON number as a double, so a decimal is a text there.
/// </remarks>
internal static class PlainScalars
{
    /// <summary>The digits of a decimal, with a sign, a leading zero and a point.</summary>
    private const int MaxDecimalBytes = 32;

    private static readonly CultureInfo Invariant = CultureInfo.InvariantCulture;

    /// <param name="column">Null for plain JSON. A decimal column grows to fit the value.</param>
    public static void Write(Utf8JsonWriter json, object value, ColumnType? column, GrainId grain)
    {
        switch (value)
        {
            case string text:
                json.WriteStringValue(text);
                break;
            case bool flag:
                json.WriteBooleanValue(flag);
                break;
            case int or long or short or sbyte or byte or ushort or uint:
                json.WriteNumberValue(Convert.ToInt64(value, Invariant));
                break;
            case ulong number:
                json.WriteNumberValue(number);
                break;
            case decimal number when column is not null:
                Span<byte> digits = stackalloc byte[MaxDecimalBytes];
                number.TryFormat(digits, out var length, provider: Invariant);
                Fit(column, digits[..length], grain);
                json.WriteStringValue(digits[..length]);
                break;
            case decimal number:
                json.WriteNumberValue(number);
                break;
            case double number when double.IsFinite(number):
                json.WriteNumberValue(number);
                break;

            // The shortest text of a float could be rounded twice on its way through a double.
            case float number when float.IsFinite(number) && column is not null:
                json.WriteNumberValue((double)number);
                break;
            case float number when float.IsFinite(number):
                json.WriteNumberValue(number);
                break;
            case Half number:
                Write(json, (float)number, column, grain);
                break;
            case Int128 or UInt128 or BigInteger or nint or nuint when column is null:
                json.WriteRawValue(TextOf(value, column, grain), skipInputValidation: true);
                break;
            case DateTime time:
                json.WriteStringValue(Normalize(time, column));
                break;
            case DateTimeOffset time when column is not null:
                json.WriteStringValue(time.UtcDateTime);
                break;
            case DateTimeOffset time:
                json.WriteStringValue(time);
                break;
            case Guid id:
                json.WriteStringValue(id);
                break;
            default:
                json.WriteStringValue(TextOf(value, column, grain));
                break;
        }
    }

    /// <summary>Returns a scalar as a text, for example as the key of a dictionary.</summary>
    /// <inheritdoc cref="Write" path="/param"/>
    public static string TextOf(object value, ColumnType? column, GrainId grain)
    {
        var text = value switch
        {
            bool flag => flag ? "true" : "false",
            DateTime time => Normalize(time, column).ToString("O", Invariant),
            DateTimeOffset time => time.ToString("O", Invariant),
            DateOnly day => day.ToString("O", Invariant),
            TimeOnly time => time.ToString("O", Invariant),
            TimeSpan span => column is null ? span.ToString("c", Invariant) : InHours(span),
            byte[] bytes => column is null ? Convert.ToBase64String(bytes) : Escape(bytes),
            Uri uri => uri.OriginalString,
            TimeZoneInfo zone => zone.Id,
            IAddressable reference => reference.GetGrainId().ToString(),
            _ => Convert.ToString(value, Invariant) ?? "",
        };
        if (value is decimal && column is not null)
            Fit(column, Encoding.ASCII.GetBytes(text), grain);
        return text;
    }

    /// <summary>A local time becomes UTC. A time without a kind has no zone in plain JSON, and counts as UTC in a column.</summary>
    private static DateTime Normalize(DateTime time, ColumnType? column) =>
        time.Kind == DateTimeKind.Local ? time.ToUniversalTime()
        : column is null ? time
        : DateTime.SpecifyKind(time, DateTimeKind.Utc);

    /// <summary>An interval of SQL has no point after its days, so the days are given as hours.</summary>
    private static string InHours(TimeSpan span)
    {
        var hours = Math.Abs(span.Ticks / TimeSpan.TicksPerHour);
        return string.Create(Invariant, $"{(span.Ticks < 0 ? "-" : "")}{hours}:{span:mm\\:ss\\.ffffff}");
    }

    /// <summary>Returns bytes in DuckDB's notation for a BLOB.</summary>
    private static string Escape(byte[] bytes) => bytes.Length == 0
        ? ""
        : @"\x" + BitConverter.ToString(bytes).Replace("-", @"\x", StringComparison.Ordinal);

    private static void Fit(ColumnType column, ReadOnlySpan<byte> number, GrainId grain)
    {
        var digits = number.TrimStart("-0"u8);
        var point = digits.IndexOf((byte)'.');
        var whole = point < 0 ? digits.Length : point;
        var fraction = point < 0 ? [] : digits[(point + 1)..];
        column.Scale = Math.Max(column.Scale, fraction.Length);
        if (whole > column.WholeDigits)
        {
            column.WholeDigits = whole;
            column.LargestGrain = grain.ToString();
        }

        var needed = fraction.TrimEnd((byte)'0').Length;
        if (needed > column.NeededScale)
        {
            column.NeededScale = needed;
            column.FinestGrain = grain.ToString();
        }
    }
}
