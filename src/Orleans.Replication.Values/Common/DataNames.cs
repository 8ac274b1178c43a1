using System.Globalization;

namespace Orleans.Replication.Groups.Catalog;

/// <summary>The names in the catalog, and their places. Both are stored, and operators type them: do not change them.</summary>
/// <remarks>
/// <code>
/// name                    place
/// service                 the service id
/// group/NAME              "group", or "shards:COUNT"
/// KIND/PROVIDER           a group or a shard set. "reminders" and "clustering" have no provider name
/// states/GROUP            the same, for all replicated states that name this group. Without an entry: GROUP
/// grain/TYPE/STATE        a name of the two rows above, or "outside" for a provider of another library
/// move-in/KIND/PROVIDER   "copying" or "copied", for data from another store. move-out/… is the same for the way out
/// </code>
/// </remarks>
internal static class DataNames
{
    public const string Service = "service";
    public const string Group = "group";
    public const string Grain = "grain";
    public const string States = "states";
    public const string Storage = "storage";
    public const string Journals = "journals";
    public const string DurableJournals = "durable-journals";
    public const string Transactions = "transactions";
    public const string Reminders = "reminders";
    public const string Directory = "directory";
    public const string Streams = "streams";
    public const string Clustering = "clustering";
    public const string MoveIn = "move-in";
    public const string MoveOut = "move-out";

    /// <summary>The place of a state that is not stored in a group.</summary>
    public const string Outside = "outside";

    /// <summary>The name of the option that lists the permits: the changes that an operator has accepted.</summary>
    public const string PermitsOption = "CatalogChanges";

    private const string ShardsPrefix = "shards:";

    /// <summary>Returns the name of something of a kind. Kinds with only one instance have an empty name.</summary>
    public static string Of(string kind, string name) => name.Length == 0 ? kind : $"{kind}/{name}";

    /// <summary>The inverse of <see cref="Of"/>.</summary>
    public static (string Kind, string Name) Split(string name) =>
        name.IndexOf('/', StringComparison.Ordinal) is >= 0 and var end ? (name[..end], name[(end + 1)..]) : (name, "");

    public static string KindOf(string name) => Split(name).Kind;

    /// <summary>
    /// True from grain storage to replicated states, and back. Only between these two kinds can an import convert values.
    /// </summary>
    public static bool ChangesKind(string from, string to) =>
        (KindOf(from), KindOf(to)) is (Storage, States) or (States, Storage);

    /// <summary>True for the mark of a move from or to another store. It names no data.</summary>
    public static bool IsMove(string name) => KindOf(name) is MoveIn or MoveOut;

    /// <summary>The place of a shard set.</summary>
    public static string Shards(int count) => string.Create(CultureInfo.InvariantCulture, $"{ShardsPrefix}{count}");

    /// <summary>The inverse of <see cref="Shards"/>; 0 for every other place.</summary>
    public static int CountOf(string place) =>
        place.StartsWith(ShardsPrefix, StringComparison.Ordinal)
        && int.TryParse(place.AsSpan(ShardsPrefix.Length), NumberStyles.None, CultureInfo.InvariantCulture, out var count)
            ? count
            : 0;

    /// <summary>Returns a grain type in UTF-8 without its generic arguments.</summary>
    public static ReadOnlySpan<byte> WithoutArguments(ReadOnlySpan<byte> grainType) =>
        grainType.IndexOf((byte)'[') is > 0 and var end && grainType[..end].Contains((byte)'`') ? grainType[..end] : grainType;

    /// <summary>Replaces the characters that separate the items of a list in the configuration.</summary>
    public static string AsListItem(string name) => string.Join('_', name.Split([' ', ',', ';']));

    /// <summary>Quotes an argument if a shell would change it.</summary>
    public static string ForShell(string argument) =>
        argument.Length > 0 && argument.All(letter => char.IsAsciiLetterOrDigit(letter) || "/:@=._-".Contains(letter, StringComparison.Ordinal))
            ? argument
            : $"'{argument.Replace("'", "'\\''", StringComparison.Ordinal)}'";

    /// <summary>Returns the setting that gives a permit, as an argument for a shell.</summary>
    /// <param name="index">The position of the permit in the list.</param>
    public static string SettingOf(string permit, int index) => ForShell($"Orleans:Replication:{PermitsOption}:{index}={permit}");
}
