using System.Text.RegularExpressions;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Model;

namespace Orleans.Replication.Cluster.Administration;

/// <summary>A silo and its build, as <c>status</c> and the dashboard show them. Null means unknown.</summary>
/// <param name="PeerId">Null for a silo without a replica.</param>
/// <param name="IsSilent">True if the build is unknown because the silo has not answered.</param>
internal sealed partial record ShownSilo(
    string? Name, string? PeerId, string? ApplicationVersion, string? LibraryVersion, DateTimeOffset? Started, bool IsSilent)
{
    /// <summary>The version of the application for people: on one line, and with a short commit.</summary>
    public string? Application => Shorten(ApplicationVersion);

    /// <summary>The version of this package for people.</summary>
    public string? Library => Shorten(LibraryVersion);

    public static ShownSilo Of(ListedSilo silo) => new(
        NullIfEmpty(silo.Name),
        NullIfEmpty(silo.PeerId),
        NullIfEmpty(silo.Build?.ApplicationVersion),
        NullIfEmpty(silo.Build?.LibraryVersion),
        silo.Build is { } build ? new DateTimeOffset(build.StartedTicks, TimeSpan.Zero) : null,
        silo.IsSilent);

    private static string? NullIfEmpty(string? text) => text is "" ? null : text;

    private static string? Shorten(string? version) => version is null ? null : UserText.Printable(Commit().Replace(version, "$1"));

    /// <summary>The SDK appends the commit after a plus sign, or after a dot if the version has a plus sign already.</summary>
    [GeneratedRegex(@"(?<=[+.])([0-9a-fA-F]{8})[0-9a-fA-F]{32,56}\b")]
    private static partial Regex Commit();
}
