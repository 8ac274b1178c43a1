using System.Diagnostics.CodeAnalysis;
using System.Globalization;

namespace Orleans.Replication.Groups.Tables;

/// <summary>An etag: the version of a record as a decimal number. The versions of a record are never reused, even after the record was deleted and created again.</summary>
internal static class VersionETag
{
    /// <summary>Formats a version as an etag.</summary>
    public static string Format(long version) => version.ToString(CultureInfo.InvariantCulture);

    /// <summary>Parses the version in an etag.</summary>
    /// <returns>False if the text is not an etag that <see cref="Format"/> can create. Then no record has this etag.</returns>
    public static bool TryParse([NotNullWhen(true)] string? etag, out long version) =>
        long.TryParse(etag, NumberStyles.None, CultureInfo.InvariantCulture, out version) && Format(version) == etag;
}
