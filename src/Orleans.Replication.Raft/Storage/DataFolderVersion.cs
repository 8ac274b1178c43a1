using System.Globalization;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.Storage;

/// <summary>
/// The version of all files in a data folder: the highest cluster version of its groups, as a number in the file
/// <c>format</c>. A folder without this file has version <see cref="ClusterVersions.Unstated"/>.
/// </summary>
internal sealed class DataFolderVersion(string dataDirectory)
{
    public const string FileName = "format";

    private readonly Lock _writing = new();
    private bool _hadData;

    /// <summary>The stored version. Waits for the disk.</summary>
    public long Current => Read(dataDirectory);

    /// <summary>True if the folder has data of an older version. Then a new group must not end the way back.</summary>
    public bool IsHeldBack(int newest) => _hadData && Read(dataDirectory) < newest;

    /// <summary>Refuses a folder of newer software. Call this before anything in the folder is read or changed.</summary>
    /// <exception cref="RaftStorageException">The folder, or the folder of one of its groups, is newer.</exception>
    public static void RequireKnown(string dataDirectory, int newest = ClusterVersions.Newest)
    {
        if (Read(dataDirectory) is var version && version > newest)
            throw RaftStorageException.Newer($"'{Path.Combine(dataDirectory, FileName)}'", version, newest);
        foreach (var group in FindGroupFolders(dataDirectory))
        {
            try
            {
                MembersFile.Read(Path.Combine(group, "members"));
            }
            catch (RaftStorageException e) when (!e.IsNewer)
            {
                // The group reports or repairs any other problem when it is opened.
            }
        }
    }

    /// <inheritdoc cref="RequireKnown"/>
    public void Open(int newest)
    {
        RequireKnown(dataDirectory, newest);
        _hadData = FindGroupFolders(dataDirectory).Any(group => GroupFolder.HasData(dataDirectory, Path.GetFileName(group)));
    }

    /// <summary>Stores a version, unless the folder has it already.</summary>
    public void Raise(int version)
    {
        lock (_writing)
        {
            if (Read(dataDirectory) < version)
                DurableFile.WriteText(Path.Combine(dataDirectory, FileName), version.ToString(CultureInfo.InvariantCulture));
        }
    }

    /// <remarks>A damaged file counts as missing, and is written again. Each group has its version in two more places.</remarks>
    private static long Read(string dataDirectory)
    {
        var path = Path.Combine(dataDirectory, FileName);
        return File.Exists(path) && long.TryParse(File.ReadAllText(path), CultureInfo.InvariantCulture, out var version)
            ? version
            : ClusterVersions.Unstated;
    }

    private static IEnumerable<string> FindGroupFolders(string dataDirectory) =>
        GroupFolder.GroupsIn(dataDirectory) is var groups && Directory.Exists(groups)
            ? Directory.EnumerateDirectories(groups).Where(folder => PathNames.IsGroup(Path.GetFileName(folder)))
            : [];
}
