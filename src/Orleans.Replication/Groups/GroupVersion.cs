using System.Globalization;

namespace Orleans.Replication.Groups;

/// <summary>
/// A version of a group: the number of a command. It is not a log index, because an entry has any number of commands,
/// or none. Log indexes are <see cref="long"/>, and the two types do not convert, so they cannot be compared by mistake.
/// </summary>
/// <param name="Number">The version as records, changes and users have it; 0 before the first command.</param>
internal readonly record struct GroupVersion(long Number)
{
    public static bool operator <(GroupVersion one, GroupVersion other) => one.Number < other.Number;

    public static bool operator >(GroupVersion one, GroupVersion other) => one.Number > other.Number;

    /// <summary>Converts a version that a user may have left out.</summary>
    public static GroupVersion? Of(long? number) => number is { } known ? new(known) : null;

    /// <summary>Returns the later of two versions.</summary>
    public static GroupVersion Max(GroupVersion one, GroupVersion other) => one > other ? one : other;

    /// <inheritdoc/>
    public override string ToString() => Number.ToString(CultureInfo.InvariantCulture);
}
