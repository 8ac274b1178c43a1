using System.Globalization;

namespace Orleans.Replication.Raft.Backups;

/// <summary>A backup of a cluster or a recovery point, as its header describes it.</summary>
/// <param name="History">The cluster and its incarnation, with a slash between them. A restore begins another history.</param>
/// <param name="Previous">The name and the id of the file that this one follows; null for a backup.</param>
internal sealed record PointFile(
    string Name, string Id, DateTimeOffset Time, long Bytes, string History, (string Name, string Id)? Previous)
{
    /// <summary>False if the file has a checkpoint of each group.</summary>
    public bool NeedsPrevious { get; init; }

    /// <summary>The log index of the group <c>default</c>.</summary>
    public long Index { get; init; }

    /// <inheritdoc cref="BackupReader.Origin"/>
    public BackupOrigin? Origin { get; init; }

    /// <summary>Why the file cannot be merged, as far as the headers show; null if it can.</summary>
    public string? Gap { get; set; }
}

/// <summary>
/// The backups and recovery points in a folder. Chooses the files for a time. It never takes an earlier point in place of
/// one that is missing or damaged: it names that point, and leaves the choice to the operator.
/// </summary>
internal sealed class PointFolder
{
    public const string PointEnding = ".point";
    public const string BackupEnding = ".backup";

    /// <summary>A time less than this after a point means that point, so that its printed time can be typed.</summary>
    private static readonly TimeSpan Precision = TimeSpan.FromSeconds(1);

    private readonly Dictionary<string, PointFile> _byName = [];
    private readonly SortedDictionary<string, string> _damaged = new(StringComparer.Ordinal);

    private PointFolder(string path) => Path = path;

    public string Path { get; }

    /// <summary>
    /// The files with an intact header, oldest first (<see cref="PointOrder"/>). After a wrong clock, their times may fall.
    /// Leaves out points whose attempt the cluster has given up.
    /// </summary>
    public IReadOnlyList<PointFile> Files { get; private set; } = [];

    /// <summary>The other files, with their problem.</summary>
    public IReadOnlyDictionary<string, string> Damaged => _damaged;

    public static string NameOf(string backup, int number) =>
        string.Create(CultureInfo.InvariantCulture, $"{PlaceOf(backup).Backup}.{number:D6}{PointEnding}");

    /// <summary>Returns the name of the backup with which the chain of a file begins.</summary>
    public static string BackupOf(string name) => PlaceOf(name).Backup + BackupEnding;

    /// <summary>True if a text is a <see cref="PointFile.History"/>, or one of its two parts. Null names all.</summary>
    public static bool Names(string? text, string history) => text is null || text == history
        || history.StartsWith($"{text}/", StringComparison.Ordinal) || history.EndsWith($"/{text}", StringComparison.Ordinal);

    /// <summary>Returns a time as <c>--until</c> takes it. It is rounded up, so that it still selects its point.</summary>
    public static string Show(DateTimeOffset time) => time.UtcDateTime.AddTicks(TimeSpan.TicksPerMillisecond - 1)
        .ToString("yyyy-MM-dd'T'HH:mm:ss.fff'Z'", CultureInfo.InvariantCulture);

    /// <summary>Reads the headers of all files.</summary>
    /// <exception cref="RaftStorageException">The folder has no such file.</exception>
    public static async Task<PointFolder> ReadAsync(string path, CancellationToken cancellationToken)
    {
        var folder = new PointFolder(path);
        var abandoned = new HashSet<string>();
        foreach (var file in Directory.GetFiles(path, $"*{BackupEnding}").Concat(Directory.GetFiles(path, $"*{PointEnding}")))
            abandoned.UnionWith(await folder.AddAsync(file, cancellationToken).ConfigureAwait(false));
        foreach (var name in abandoned)
            _ = folder._byName.Remove(name) || folder._damaged.Remove(name);
        var linked = folder._byName.Values.Where(file => file.NeedsPrevious);
        foreach (var file in linked.OrderBy(file => PlaceOf(file.Name).Number))
            file.Gap = folder.FindGapBefore(file) ?? folder._byName[file.Previous!.Value.Name].Gap;

        // A schedule may have deleted expired points meanwhile. It begins with the newest one.
        folder.Files = PointOrder.Sort(
            folder._byName.Values.Where(file => file.Gap is null || File.Exists(System.IO.Path.Combine(path, file.Name))));
        return folder.Files.Count + folder.Damaged.Count > 0
            ? folder
            : throw new RaftStorageException($"'{path}' has no backup of a cluster, and no recovery point.");
    }

    /// <summary>Returns the newest point that is not later than a time, after all the files that it needs.</summary>
    /// <param name="until">Null for the newest point.</param>
    /// <param name="history">A <see cref="PointFile.History"/> or one of its two parts; null if there is only one.</param>
    /// <exception cref="RaftStorageException">That point is not certain, or cannot be merged.</exception>
    public List<PointFile> Choose(DateTimeOffset? until, string? history)
    {
        var files = SelectHistory(until, history);
        var chosen = PointOrder.FindAt(files, until) switch
        {
            [var only] => only,
            [] => throw new RaftStorageException(
                $"'{Path}' has no point of that time. The oldest one is {files[0].Name}, of {Show(files[0].Time)}."),
            var several => throw new RaftStorageException(
                "That time fits several points, because a clock was wrong. Nothing was written. Choose one, oldest first: "
                + string.Join("; ", several.Select(file => $"--until {Show(file.Time)} takes {file.Name}")) + "."),
        };
        if ((chosen.Gap ?? (until - chosen.Time < Precision ? null : FindHiddenAfter(chosen, files, until))) is { } problem)
            throw Refuse(problem, chosen);
        List<PointFile> chain = [chosen];
        while (chain[^1] is { NeedsPrevious: true, Previous: var (previous, _) })
            chain.Add(_byName[previous]);
        chain.Reverse();
        return chain;
    }

    /// <summary>Creates the error for a file whose content is damaged.</summary>
    public RaftStorageException RefuseDamaged(PointFile file, string problem) => RaftStorageException.Damage(
        $"{file.Name} is damaged. {problem} {Advise(file, one => one != file)}");

    /// <summary>Returns the name of a file's backup without its ending, and the number of a point; 0 for a backup.</summary>
    public static (string Backup, int Number) PlaceOf(string name)
    {
        var stem = System.IO.Path.GetFileNameWithoutExtension(name);
        return name.EndsWith(PointEnding, StringComparison.Ordinal) && stem.LastIndexOf('.') is > 0 and var dot
            && int.TryParse(stem.AsSpan(dot + 1), NumberStyles.None, CultureInfo.InvariantCulture, out var number)
            ? (stem[..dot], number)
            : (stem, 0);
    }

    /// <summary>The names of a cluster's scheduled backups sort by their time.</summary>
    public static bool IsBefore(string one, string other) => (PlaceOf(one), PlaceOf(other)) is var (first, second)
        && (first.Backup == second.Backup
            ? first.Number < second.Number
            : string.CompareOrdinal(first.Backup, second.Backup) < 0);

    /// <returns>The names of the attempts between the file and its predecessor. These have failed.</returns>
    private async Task<IEnumerable<string>> AddAsync(string path, CancellationToken cancellationToken)
    {
        var name = System.IO.Path.GetFileName(path);
        try
        {
            var archive = await BackupArchive.OpenAsync(path, takesPoint: true, cancellationToken).ConfigureAwait(false);
            if (archive is not { Manifest: { } cut, Point: var link })
                return [];
            var (bytes, number) = (new FileInfo(path).Length, PlaceOf(name).Number);
            var skipped = link is null ? 0 : number - PlaceOf(link.Previous).Number - 1;
            if (link is not null && (skipped < 0 || PlaceOf(link.Previous).Backup != PlaceOf(name).Backup))
                throw new RaftStorageException($"It follows {link.Previous}, so it was renamed.");
            if (link is null && number > 0)
                throw new RaftStorageException("It is a backup under the name of a point.");
            if (bytes != archive.End)
                throw new RaftStorageException($"It has {bytes} bytes, and should have {archive.End}.");
            var previous = link is null ? default((string, string)?) : (link.Previous, link.PreviousId);
            _byName[name] = new(name, cut.Id, cut.Created, bytes, $"{cut.Cluster}/{cut.Groups[0].Incarnation}", previous)
            {
                NeedsPrevious = link is { Continued.Count: > 0 },
                Index = cut.Groups[0].Index,
                Origin = archive.Origin,
            };
            return Enumerable.Range(number - skipped, Math.Min(skipped, ushort.MaxValue)).Select(one => NameOf(name, one));
        }
        catch (Exception error) when (error is RaftStorageException or FileNotFoundException)
        {
            // The schedule may have deleted it meanwhile.
            if (File.Exists(path))
                _damaged[name] = error.Message;
            return [];
        }
    }

    public string? FindGapBefore(PointFile file) => file.Previous is not var (name, id) ? null
        : _damaged.TryGetValue(name, out var damage) ? $"{name} cannot be used. {damage}"
        : !_byName.TryGetValue(name, out var previous) ? $"{name} is missing."
        : previous.Id != id ? $"{name} is foreign: {file.Name} follows another file of that name."
        : null;

    /// <summary>Finds a sign of a newer point that may still be before the time, and that the folder cannot offer.</summary>
    private string? FindHiddenAfter(PointFile chosen, List<PointFile> files, DateTimeOffset? until)
    {
        var later = files[(files.IndexOf(chosen) + 1)..];
        var next = later.Find(file => PlaceOf(file.Name).Backup == PlaceOf(chosen.Name).Backup) ?? later.FirstOrDefault();
        var damaged = _damaged.Keys.FirstOrDefault(
            name => IsBefore(chosen.Name, name) && (next is null || IsBefore(name, next.Name)));
        return damaged is not null ? $"{damaged} cannot be used. {_damaged[damaged]}"
            : next is not null ? FindGapBefore(next)
            : until is not null ? "The points end before that time. If the cluster went on, newer files are missing."
            : null;
    }

    /// <summary>Returns the files of the history from which <see cref="Choose"/> takes its point.</summary>
    public List<PointFile> SelectHistory(DateTimeOffset? until, string? history)
    {
        var all = Files.GroupBy(file => file.History).Select(same => same.ToList()).ToList();
        var named = all.FindAll(files => Names(history, files[0].History));
        if (named.MaxBy(files => files.LastOrDefault(file => !(file.Time > until))?.Time) is not { } best)
        {
            throw new RaftStorageException(all.Count == 0
                ? $"'{Path}' has no usable point. {_damaged.Keys.First()}: {_damaged.Values.First()}"
                : $"'{Path}' has no history '{history}'. {Describe(all)}");
        }

        // Without a time, a cluster that went on after this one had begun may be the one that is meant.
        var rivals = named.FindAll(
            files => files != best && !(files[0].Time > until) && files[^1].Time >= (until ?? best[0].Time));
        return rivals.Count == 0
            ? best
            : throw new RaftStorageException($"'{Path}' has several histories for that time. {Describe([best, .. rivals])}");

        static string Describe(List<List<PointFile>> histories) => "Choose one: " + string.Join("; ", histories.Select(
            files => $"--history {files[0].History} has {Show(files[0].Time)} to {Show(files[^1].Time)}")) + ".";
    }

    private RaftStorageException Refuse(string problem, PointFile chosen) => new($"{problem} {Advise(chosen, _ => true)}");

    private string Advise(PointFile limit, Func<PointFile, bool> isIntact) =>
        Files.TakeWhile(file => file != limit).Append(limit).Where(file => file.History == limit.History && file.Gap is null)
            .LastOrDefault(isIntact) is { } usable
            ? $"Nothing was written. The newest usable point is {usable.Name}. To take it, use --until {Show(usable.Time)}"
            : "Nothing was written. The folder has no usable point before it.";
}
