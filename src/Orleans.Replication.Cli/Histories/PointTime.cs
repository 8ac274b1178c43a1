using System.Globalization;
using System.Text.RegularExpressions;
using Orleans.Replication.Model;
using Orleans.Replication.Raft.Backups;

namespace Orleans.Replication.Cli;

/// <summary>The value of <c>--since</c> or <c>--until</c>: a time, an age, or the name of a file or its stamp.</summary>
internal static partial class PointTime
{
    public const string Forms = "2030-01-31T14:02Z, an age such as 90min, or a file's name or its stamp";

    /// <returns>Null without a text.</returns>
    /// <exception cref="ArgumentException">The text is something else.</exception>
    public static DateTimeOffset? Parse(string option, string? text, PointFolder folder)
    {
        if (text is null)
            return null;
        var typed = text.ToUpperInvariant().Replace("UTC", "Z", StringComparison.Ordinal);
        var named = folder.Files.FirstOrDefault(file => file.Name == Path.GetFileName(text));
        return named?.Time ?? ParseStamp(typed, folder) ?? ParseMoment(typed) ?? ParseAge(text) ?? throw new ArgumentException(
            $"{option} is '{text}'. Write the date, the time and its zone, such as 2030-01-31T14:02Z or 2030-01-31T15:02+01:00. "
            + "Or write an age such as 90min, a stamp such as 20300131T140200Z, or the name of a file that 'points' lists.");
    }

    /// <summary>A backup gets its name a moment before its cut. Its stamp still means that backup.</summary>
    private static DateTimeOffset? ParseStamp(string text, PointFolder folder)
    {
        string[] formats = ["yyyyMMdd'T'HHmmss'Z'", "yyyyMMdd'T'HHmmssfff'Z'", "yyyyMMdd'T'HHmm'Z'"];
        if (!DateTimeOffset.TryParseExact(
            text, formats, CultureInfo.InvariantCulture, DateTimeStyles.AssumeUniversal, out var time))
            return null;
        return folder.Files.Where(file => file.Previous is null && file.Name.Contains($"-{text}-", StringComparison.Ordinal))
            .Max(file => (DateTimeOffset?)file.Time) ?? time;
    }

    /// <summary>The zone is required, because the operator and the silos may be in different ones.</summary>
    private static DateTimeOffset? ParseMoment(string text) =>
        text is [_, _, _, _, '-', ..] && text.Contains(':', StringComparison.Ordinal)
        && DateTime.TryParse(text, CultureInfo.InvariantCulture, DateTimeStyles.RoundtripKind, out var local)
        && local.Kind != DateTimeKind.Unspecified
        && DateTimeOffset.TryParse(text, CultureInfo.InvariantCulture, out var time)
            ? time
            : null;

    private static DateTimeOffset? ParseAge(string text)
    {
        // 14:02 is more likely a time of the day than an age.
        if (text.Contains(':', StringComparison.Ordinal))
            return null;
        try
        {
            var age = SettingText.ParseTime(Ago().Replace(text, ""));
            var now = TimeProvider.System.GetUtcNow();
            return age > TimeSpan.Zero && age.Ticks < now.UtcTicks ? now - age : null;
        }
        catch (FormatException)
        {
            return null;
        }
    }

    [GeneratedRegex(@"\s+ago$")]
    private static partial Regex Ago();
}
