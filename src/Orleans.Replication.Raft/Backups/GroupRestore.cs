using System.Globalization;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Raft.Backups;

/// <summary>
/// Creates the folder of a group from a backup. The folder contains the state, a snapshot with the same content, and an empty log. It is created next to the group's folder, and
/// replaces it only when it is complete and on disk (SAFETY 11).
/// </summary>
internal sealed class GroupRestore(string path, RaftRestoreOptions options)
{
    private const string WorkPrefix = "restoring-";

    /// <summary>Verifies the group's part of the file, and unpacks it into a folder. Default: the first group.</summary>
    public Func<string, CancellationToken, Task<BackupFile.Unpacked>> Unpack { get; init; } =
        (folder, cancellationToken) => BackupFile.UnpackAsync(path, folder, cancellationToken);

    /// <inheritdoc cref="NewHistory.Now"/>
    public DateTimeOffset? Now { get; init; }

    /// <inheritdoc cref="NewHistory.Edit"/>
    public RecordEdits? Edit { get; init; }

    /// <inheritdoc cref="MembersFile.IsImplied"/>
    public bool IsImplied { get; init; }

    /// <summary>Creates a temporary folder on the file system of the groups.</summary>
    public static string CreateWorkFolder(string dataDirectory)
    {
        var folder = Path.Combine(dataDirectory, WorkPrefix + Guid.NewGuid().ToString("N"));
        PrivateFile.CreateFolder(folder);
        return folder;
    }

    /// <summary>Deletes the temporary folders of killed processes. No other restore may run in the data folder.</summary>
    public static void DeleteWorkFolders(string dataDirectory)
    {
        foreach (var folder in Directory.GetDirectories(dataDirectory, WorkPrefix + "*"))
            HeldFiles.DeleteFolder(folder);
    }

    public async Task<RaftRestoreResult> RunAsync(CancellationToken cancellationToken)
    {
        Validate(options);
        DataFolderVersion.RequireKnown(options.DataDirectory);
        var groups = GroupFolder.GroupsIn(options.DataDirectory);
        PrivateFile.CreateDataFolder(options.DataDirectory);
        PrivateFile.CreateFolder(groups);
        var making = CreateWorkFolder(options.DataDirectory);
        var state = Path.Combine(making, "state", "1");
        Directory.CreateDirectory(state);
        try
        {
            var unpacked = await Unpack(state, cancellationToken).ConfigureAwait(false);
            if (unpacked is not { Verification: { IsWhole: true, Backup: { } info }, Digest: { } digest })
                throw new RaftStorageException($"The backup '{path}' is damaged, and nothing was restored from it: {string.Join(' ', unpacked.Verification.Problems)}");
            if (info.Index == 0)
                throw new RaftStorageException($"The backup '{path}' is empty: its group had written no data. Start the members with empty folders instead.");
            var incarnation = options.Incarnation ?? Incarnation.Of(digest, options.Voters);
            Build(making, state, info, incarnation);
            var target = GroupFolder.PathOf(options.DataDirectory, info.Group);
            var movedTo = MakeRoom(target, incarnation, options.ReplaceExisting);
            DurableFile.RenameFolder(making, target);
            return new RaftRestoreResult(info, target, incarnation, movedTo);
        }
        finally
        {
            if (Directory.Exists(making))
                HeldFiles.DeleteFolder(making);
        }
    }

    /// <exception cref="ArgumentException">An option is invalid.</exception>
    public static void Validate(RaftRestoreOptions options)
    {
        Require(options.Voters.Count is 1 or 3 or 5, $"{options.Voters.Count} voters are given. Use 1, 3 or 5.");
        Require(options.Voters.Distinct(StringComparer.Ordinal).Count() == options.Voters.Count, "The list of voters contains the same id twice.");
        Require(options.Voters.Contains(options.Member), $"Member '{options.Member}' is not among the voters. Restore the backup on the voters only. Start other members with empty folders: they get the data from the voters.");
        Require(options.Incarnation is null || Incarnation.IsName(options.Incarnation), $"'{options.Incarnation}' is not a valid incarnation. Use 1 to 64 letters, digits or '-'.");
    }

    private void Build(string making, string state, RaftBackupInfo info, string incarnation)
    {
        var snapshot = Path.Combine(making, "snapshots", info.Index.ToString("D20", CultureInfo.InvariantCulture));
        var now = Now ?? (options.Voters.Count == 1 ? TimeProvider.System.GetUtcNow() : null);
        new NewHistory(info.Group, info.ClusterTables) { Taken = info.Created, Now = now, Edit = Edit }.Begin(state, snapshot);
        DurableFile.WriteText(Path.Combine(making, "state", "current"), "1");

        // SAFETY 12: as in a new group, this member does not vote until all voters have agreed to found the restored group. If only this member was restored again, it catches up instead.
        var voters = options.Voters.Order(StringComparer.Ordinal).ToList();
        var version = Math.Max(MembersFile.FormatVersion, info.FormatVersion);
        new MembersFile(version, options.Cluster ?? info.Cluster, info.Group, options.Member, voters, Admitted: voters.Count == 1)
        {
            Folder = Genesis.NewFolderId(),
            FirstTerm = info.Term + 1,
            Incarnation = incarnation,
            Base = info.Index,
            IsImplied = IsImplied,
            Origin = FolderOrigin.Create(options.DataDirectory, info.Incarnation),
        }.Write(Path.Combine(making, "members"));
        DurableFile.SyncFolder(making);
    }

    /// <summary>Checks that a restore may replace a group's folder.</summary>
    /// <exception cref="RaftStorageException">The folder is in use, or must not be replaced.</exception>
    public static void RequireRoom(string target, string incarnation, bool replace)
    {
        if (!Directory.Exists(target))
            return;
        using (GroupFolder.TakeLock(target))
        {
            var isEmpty = !Directory.EnumerateDirectories(target).Any() && !File.Exists(Path.Combine(target, "members"));
            if (!isEmpty && !replace && ReadMembers(target) is not { IsImplied: true, IsUnopened: true })
            {
                throw new RaftStorageException(
                    $"'{target}' contains data, and nothing was restored. Use an empty data folder, or allow this command to move the existing one (--replace).");
            }

            if (!isEmpty && ReadIncarnation(target) == incarnation)
            {
                throw new RaftStorageException(
                    $"'{target}' has the incarnation '{incarnation}' already: this backup was restored for these voters before. To restore it again on all voters, choose "
                    + "another incarnation, the same on each voter. To repair this member only, move its folder away and start it: it gets the data from its peers.");
            }
        }
    }

    /// <summary>Moves a group's folder aside, after the checks of <see cref="RequireRoom"/>.</summary>
    /// <returns>The new path of the old folder; null if there was no folder with data.</returns>
    public static string? MakeRoom(string target, string incarnation, bool replace)
    {
        if (!Directory.Exists(target))
            return null;
        RequireRoom(target, incarnation, replace);
        var aside = $"{target}{PathNames.AsideMark}{incarnation}";
        for (var i = 2; Directory.Exists(aside); i++)
            aside = string.Create(CultureInfo.InvariantCulture, $"{target}{PathNames.AsideMark}{incarnation}-{i}");
        DurableFile.RenameFolder(target, aside);
        return aside;
    }

    /// <summary>Returns the incarnation of a group's folder; null if it has none, or is missing or damaged.</summary>
    public static string? ReadIncarnation(string target) => ReadMembers(target)?.Incarnation;

    private static MembersFile? ReadMembers(string target)
    {
        try
        {
            return MembersFile.Read(Path.Combine(target, "members"));
        }
        catch (RaftStorageException)
        {
            // The file is damaged. The folder is moved anyway.
            return null;
        }
    }

    private static void Require(bool holds, string problem)
    {
        if (!holds)
            throw new ArgumentException(problem);
    }
}

/// <summary>
/// A file that records that a set of groups was restored, with the number of its groups. A member has only some of these groups. The file shows that the others exist too, so they must not be founded
/// without data.
/// </summary>
/// <param name="Count">The number of groups.</param>
/// <param name="IsComplete">False if the last restore was interrupted.</param>
/// <param name="Incarnations">The incarnations of all completed restores. Their groups may have moved to other members, so they must not be restored again.</param>
internal sealed record RestoredSet(int Count, bool IsComplete, IReadOnlyList<string> Incarnations)
{
    private const string Complete = "complete";
    private const string Unfinished = "unfinished";

    public void Write(string dataDirectory, string set)
    {
        PrivateFile.CreateDataFolder(dataDirectory);
        PrivateFile.CreateFolder(GroupFolder.GroupsIn(dataDirectory));
        DurableFile.WriteText(PathOf(dataDirectory, set), string.Create(CultureInfo.InvariantCulture, $"{Count} {(IsComplete ? Complete : Unfinished)} {string.Join(' ', Incarnations)}"));
    }

    /// <returns>Null if the set was not restored.</returns>
    /// <exception cref="RaftStorageException">The file is damaged.</exception>
    public static RestoredSet? Read(string dataDirectory, string set)
    {
        var path = PathOf(dataDirectory, set);
        if (!File.Exists(path))
            return null;
        return File.ReadAllText(path).Trim().Split(' ') is [var number, (Complete or Unfinished) and var state, .. var incarnations] && int.TryParse(number, CultureInfo.InvariantCulture, out var count)
            ? new(count, state == Complete, incarnations)
            : throw new RaftStorageException($"'{path}' is damaged. Write 'COUNT {Complete} INCARNATION' into it, with the number of shards and the incarnation of set '{set}'.");
    }

    /// <summary>Returns the path of the file. The name of a group cannot contain '+'.</summary>
    public static string PathOf(string dataDirectory, string set) => GroupFolder.PathOf(dataDirectory, set) + "+restored";
}
