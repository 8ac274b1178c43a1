using System.Globalization;
using System.Text.RegularExpressions;

namespace Orleans.Replication.Model;

/// <summary>
/// Reads values as people type them, for the configuration and for the tool. Each method returns the value that was meant, or
/// throws a <see cref="FormatException"/> whose message is the form to write. A text with two meanings is refused.
/// </summary>
internal static partial class SettingText
{
    private const string Quotes = "\"\"''``\u201C\u201D\u2018\u2019\u201E\u201C";
    private const string TimeForm = "Write a number with ms, s, min, h or d, such as 500ms or 10s, or write hh:mm:ss.";
    private const string SizeForm = "Write a number of bytes, or a number with KB, MB or GB (multiples of 1,024), such as 64MB.";
    private const string WholeForm = "Write a whole number, such as 1000.";
    private const RegexOptions Plain = RegexOptions.IgnoreCase | RegexOptions.CultureInvariant | RegexOptions.ExplicitCapture;

    /// <summary>Removes spaces, line ends, invisible marks and pairs of quotes around a value.</summary>
    public static string Clean(string text)
    {
        var rest = text.AsSpan();
        while (true)
        {
            if (rest.Length > 0 && IsBlank(rest[0]))
                rest = rest[1..];
            else if (rest.Length > 0 && IsBlank(rest[^1]))
                rest = rest[..^1];
            else if (IsQuoted(rest))
                rest = rest[1..^1];
            else
                return rest.ToString();
        }
    }

    /// <summary>Returns a text in quotes for a message, with line ends and invisible marks as escapes.</summary>
    public static string Show(string text) => $"'{string.Concat(text.Select(character => character switch
    {
        '\r' => @"\r",
        '\n' => @"\n",
        '\t' => @"\t",
        not ' ' when IsBlank(character) => $@"\u{(int)character:X4}",
        _ => $"{character}",
    }))}'";

    /// <summary>Reads a name, an address or another text.</summary>
    public static string ParseText(string text) => Placeholders.Find(text = Clean(text)) is { } placeholder
        ? throw new FormatException($"{placeholder} is a placeholder. {Placeholders.Advice}")
        : text;

    public static bool ParseSwitch(string text) => ParseText(text).ToUpperInvariant() switch
    {
        "TRUE" or "YES" or "ON" or "1" => true,
        "FALSE" or "NO" or "OFF" or "0" => false,
        _ => throw new FormatException("Write true or false."),
    };

    /// <summary>Reads one member of an enum, by its name or its number.</summary>
    public static object ParseChoice(string text, Type type) =>
        Enum.TryParse(type, text = ParseText(text), ignoreCase: true, out var value)
        && Enum.IsDefined(type, value) && !text.Contains(',', StringComparison.Ordinal)
            ? value
            : throw new FormatException($"Write {string.Join(" or ", Enum.GetNames(type))}.");

    /// <summary>Reads a number with a decimal point, a decimal comma, or a percent sign.</summary>
    public static double ParseFraction(string text)
    {
        const string Form = "Write a number, such as 0.2.";
        text = ParseText(text);
        return (double)(text.EndsWith('%') ? Number(text[..^1].TrimEnd(), Form) / 100 : Number(text, Form));
    }

    /// <summary>Reads a whole number. It may have separators between groups of three digits.</summary>
    public static long ParseWhole(string text, long max = long.MaxValue) => Within(Whole(ParseText(text), WholeForm), max);

    /// <summary>Reads a number of bytes. All units are binary, because the limits of the options are.</summary>
    /// <param name="text">The text.</param>
    /// <param name="max">The largest value of the option's type.</param>
    /// <param name="isRate">True accepts <c>/s</c> at the end.</param>
    public static long ParseSize(string text, long max = long.MaxValue, bool isRate = false)
    {
        text = ParseText(text);
        if (isRate && text.EndsWith("/s", StringComparison.OrdinalIgnoreCase))
            text = text[..^2];
        if (Size().Match(text) is not { Success: true } match)
            return Within(Whole(text, SizeForm), max);
        var (number, unit) = (match.Groups["number"].Value, match.Groups["unit"].Value);
        if (unit is "Kb" or "Mb" or "Gb" or "Tb")
            throw new FormatException($"{unit} may mean bits. {SizeForm}");
        var power = "BKMGT".IndexOf(char.ToUpperInvariant(unit[0]), StringComparison.Ordinal);
        return Within(power == 0 ? Whole(number, SizeForm) : Math.Round(Number(number, SizeForm) * (1L << (10 * power))), max);
    }

    /// <summary>Reads a time with units, or in the form of <see cref="TimeSpan"/>.</summary>
    /// <param name="text">The text.</param>
    /// <param name="numberIsSeconds">True for an option that is documented in seconds. Otherwise only 0 needs no unit.</param>
    /// <param name="isLong">True for an option whose usual value is minutes or more. Then <c>01:30</c> is hours and minutes.</param>
    public static TimeSpan ParseTime(string text, bool numberIsSeconds = false, bool isLong = false)
    {
        text = ParseText(text);
        if (text.ToUpperInvariant() is "INFINITE" or "INFINITY")
            return Timeout.InfiniteTimeSpan;
        if (text.Contains(':', StringComparison.Ordinal))
            return ClockTime(text, isLong);
        if (TimeWithUnits().Match(text) is { Success: true } match)
        {
            return FromTicks(match.Groups["number"].Captures.Zip(match.Groups["unit"].Captures)
                .Sum(part => Number(part.First.Value, TimeForm) * TicksOf(part.Second.Value)));
        }

        var number = Number(text, TimeForm);
        return number == 0 || numberIsSeconds
            ? FromTicks(number * TimeSpan.TicksPerSecond)
            : throw new FormatException($"A time needs a unit: write {text}ms, {text}s, {text}min, {text}h or {text}d.");
    }

    /// <summary>Splits a list at commas, semicolons and line ends. It may be in the brackets of a JSON array.</summary>
    /// <param name="text">The text.</param>
    /// <param name="atSpaces">True also splits at spaces.</param>
    /// <returns>The items. An item between two separators is empty; one separator at the end adds no item.</returns>
    public static IReadOnlyList<string> ParseList(string text, bool atSpaces = true)
    {
        text = ParseText(text);
        if (text is ['[', .., ']'])
            text = Clean(text[1..^1]);
        var items = (atSpaces ? SeparatorOrSpace() : Separator()).Split(text).Select(Clean).ToList();
        return items[^1].Length == 0 ? items[..^1] : items;
    }

    private static bool IsBlank(char character) => char.IsWhiteSpace(character) || character is '\uFEFF' or '\u200B';

    /// <summary>False for <c>"a","b"</c>, whose first and last quote are not a pair.</summary>
    private static bool IsQuoted(ReadOnlySpan<char> text)
    {
        for (var i = 0; text.Length >= 2 && i < Quotes.Length; i += 2)
        {
            if (text[0] == Quotes[i] && text[^1] == Quotes[i + 1] && !text[1..^1].Contains(text[^1]))
                return true;
        }

        return false;
    }

    private static decimal Number(string text, string form)
    {
        if (Thousands().IsMatch(text) && text.Contains(',', StringComparison.Ordinal))
            throw new FormatException($"The comma in {text} may be a decimal comma or separate thousands. Write a point, or nothing.");
        if (!decimal.TryParse(text.Replace(',', '.'), NumberStyles.Float, CultureInfo.InvariantCulture, out var number))
            throw new FormatException(form);

        // So that the product with the largest unit is still a decimal.
        return Math.Abs(number) < 1e16m ? number : throw new FormatException($"The number is too large. {form}");
    }

    private static decimal Whole(string text, string form)
    {
        if (long.TryParse(text, NumberStyles.Integer, CultureInfo.InvariantCulture, out var whole))
            return whole;
        if (Thousands().Match(text) is { Success: true } grouped)
        {
            return grouped.Groups["mark"] is { Value: ".", Captures.Count: 1 }
                ? throw new FormatException($"The point may be a decimal point or separate thousands. {form}")
                : Number(string.Concat(text.Where(char.IsAsciiDigit)), form);
        }

        // Templates print large numbers like 6.7108864e+07.
        return Number(text, form) is var number && decimal.IsInteger(number) ? number : throw new FormatException(form);
    }

    private static long Within(decimal number, long max) =>
        Math.Abs(number) <= max ? (long)number : throw new FormatException($"The number is too large. Write at most {max}.");

    private static TimeSpan ClockTime(string text, bool isLong)
    {
        if (!isLong && HoursAndMinutes().IsMatch(text))
            throw new FormatException($"This may be hours and minutes, or minutes and seconds. {TimeForm}");

        // TimeSpan reads 24:00:00 as 24 days.
        if (HoursMinutesAndSeconds().Match(text) is { Success: true } match)
            return FromTicks(Part("h") + Part("min") + Part("s"));
        return TimeSpan.TryParse(text, CultureInfo.InvariantCulture, out var time) ? time : throw new FormatException(TimeForm);

        decimal Part(string unit) => Number(match.Groups[unit].Value.Replace(',', '.'), TimeForm) * TicksOf(unit);
    }

    private static long TicksOf(string unit) => unit.ToUpperInvariant() switch
    {
        "MS" or "MSEC" or "MILLISECOND" or "MILLISECONDS" => TimeSpan.TicksPerMillisecond,
        "S" or "SEC" or "SECS" or "SECOND" or "SECONDS" => TimeSpan.TicksPerSecond,
        "M" when unit == "M" => throw new FormatException($"M may be minutes or months. {TimeForm}"),
        "M" or "MIN" or "MINS" or "MINUTE" or "MINUTES" => TimeSpan.TicksPerMinute,
        "H" or "HR" or "HRS" or "HOUR" or "HOURS" => TimeSpan.TicksPerHour,
        "D" or "DAY" or "DAYS" => TimeSpan.TicksPerDay,
        _ => throw new FormatException(TimeForm),
    };

    private static TimeSpan FromTicks(decimal ticks) => Math.Abs(ticks) <= long.MaxValue
        ? new TimeSpan((long)Math.Round(ticks))
        : throw new FormatException($"The time is too long. {TimeForm}");

    [GeneratedRegex(@"^[1-9][0-9]{0,2}(?<mark>[,._'\s])[0-9]{3}((?<mark>\k<mark>)[0-9]{3})*$", Plain)]
    private static partial Regex Thousands();

    [GeneratedRegex(@"^(?<number>[0-9.,_]+)\s*(?<unit>[KMGT]i?B?|B|bytes?)$", Plain)]
    private static partial Regex Size();

    [GeneratedRegex(@"^((?<number>[0-9.,]+)\s*(?<unit>[a-z]+)\s*){1,5}$", Plain)]
    private static partial Regex TimeWithUnits();

    [GeneratedRegex(@"^[0-9]+:[0-9]+$", Plain)]
    private static partial Regex HoursAndMinutes();

    [GeneratedRegex(@"^(?<h>[0-9]+):(?<min>[0-9]+):(?<s>[0-9]+([.,][0-9]+)?)$", Plain)]
    private static partial Regex HoursMinutesAndSeconds();

    [GeneratedRegex(@"\s*[,;]\s*|\s*[\r\n]\s*", Plain)]
    private static partial Regex Separator();

    [GeneratedRegex(@"\s*[,;]\s*|\s+", Plain)]
    private static partial Regex SeparatorOrSpace();
}
