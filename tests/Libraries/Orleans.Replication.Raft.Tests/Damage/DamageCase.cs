namespace Orleans.Replication.Raft.Tests.Damage;

/// <summary>One row of the damage table: a file, and the damage.</summary>
/// <param name="What">A description of the file.</param>
/// <param name="Pattern">The path in the group's folder, or in the member's folder for <c>log</c>. A <c>*</c> matches one name. If several files match, the last one is used.</param>
/// <param name="Kind">The kind of damage.</param>
/// <param name="IsKilled">True if the member was killed, so that the state on disk is older than the log.</param>
internal sealed record DamageCase(string What, string Pattern, DamageKind Kind, bool IsKilled = false)
{
    /// <summary>The empty log file after the current one.</summary>
    private const string EmptyLogFile = "log: the empty last file";

    private static readonly DamageKind[] OfFiles = [DamageKind.FlippedBit, DamageKind.TornTail, DamageKind.ZeroedPage, DamageKind.Missing];

    /// <summary>All files of a member with all kinds of damage, and the folders, which can only be missing.</summary>
    public static IReadOnlyList<DamageCase> All { get; } =
    [
        .. File("log: a file", "log/*"),
        .. Killed("log: a file", "log/*", OfFiles),
        .. File(EmptyLogFile, "log/*"),
        .. File("owner of the folder", "members"),
        .. File("state: current generation", "state/current"),
        .. File("state: CURRENT", "state/*/CURRENT"),
        .. File("state: MANIFEST", "state/*/MANIFEST-*"),
        .. File("state: table file", "state/*/*.sst"),
        .. File("snapshot: manifest", "snapshots/*/snapshot.json"),
        .. File("snapshot: table file", "snapshots/*/*.sst"),
        new("log: folder", "log", DamageKind.Missing),
        new("state: folder", "state", DamageKind.Missing),
        new("snapshots: folder", "snapshots", DamageKind.Missing),
        new("the group's folder", "", DamageKind.Missing),
    ];

    /// <summary>Returns the path of the file or folder to damage.</summary>
    public string Find(string memberFolder)
    {
        var found = new List<string> { Pattern.StartsWith("log", StringComparison.Ordinal) ? memberFolder : Path.Combine(memberFolder, "groups", "default") };
        foreach (var name in Pattern.Split('/', StringSplitOptions.RemoveEmptyEntries))
            found = [.. found.Where(Directory.Exists).SelectMany(folder => Directory.EnumerateFileSystemEntries(folder, name)).OrderBy(path => path.Length).ThenBy(path => path, StringComparer.Ordinal)];
        found.RemoveAll(path => LogEnd.In(path) is { } end ? end == 0 != (What == EmptyLogFile) : Path.GetFileName(path) == "lock");
        return found.Count > 0 ? found[^1] : throw new InvalidOperationException($"There is no '{Pattern}' in '{memberFolder}'.");
    }

    public override string ToString() => $"{What} ({Pattern}), {Kind}{(IsKilled ? ", killed" : string.Empty)}";

    private static IEnumerable<DamageCase> Killed(string what, string pattern, params DamageKind[] kinds) => kinds.Select(kind => new DamageCase(what, pattern, kind, IsKilled: true));

    private static IEnumerable<DamageCase> File(string what, string pattern) => OfFiles.Select(kind => new DamageCase(what, pattern, kind));
}
