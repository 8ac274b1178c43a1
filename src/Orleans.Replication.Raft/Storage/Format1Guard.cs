using System.Text.Json;
using System.Text.Json.Serialization;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.Storage;

/// <summary>Recognizes folders in format 1, and refuses them. Only a migration reads them.</summary>
internal static class Format1Guard
{
    /// <summary>Returns the names of the groups in a data folder, sorted.</summary>
    public static List<string> GroupsIn(string dataDirectory)
    {
        var groups = new DirectoryInfo(GroupFolder.GroupsIn(dataDirectory));
        return groups.Exists
            ? [.. groups.EnumerateDirectories().Select(group => group.Name).Where(PathNames.IsGroup).Order(StringComparer.Ordinal)]
            : [];
    }

    /// <summary>Refuses a data folder that has a group in format 1. Call this before anything in the folder is created or changed.</summary>
    /// <exception cref="RaftStorageException">A group has format 1.</exception>
    public static void RefuseAny(string dataDirectory)
    {
        foreach (var group in GroupsIn(dataDirectory))
            Refuse(GroupFolder.PathOf(dataDirectory, group));
    }

    /// <summary>Refuses the folder of a group if it has format 1.</summary>
    /// <exception cref="RaftStorageException">The group has format 1.</exception>
    public static void Refuse(string groupFolder)
    {
        if (IsFormat1(groupFolder))
            throw Refusal(groupFolder);
    }

    /// <summary>
    /// Creates the error for a folder in format 1. A member must not convert its own folder: it may lack acknowledged writes, and
    /// each member would get another state.
    /// </summary>
    public static RaftStorageException Refusal(string groupFolder) => new(
        $"'{groupFolder}' has format version 1, which needs a migration. Nothing was changed. Stop all silos, and run "
        + "'orleans-replication migrate FILE --from DIR DIR DIR' with their data folders. Then restore FILE on each of them. "
        + "See docs/operate/upgrade-from-0-1.md.");

    /// <summary>True if the folder has format 1. If 'members' is unreadable, the log shows it: only format 1 has one here.</summary>
    public static bool IsFormat1(string groupFolder) =>
        ReadVersion(Path.Combine(groupFolder, "members")) is { } version
            ? version == 1
            : File.Exists(Path.Combine(groupFolder, "log", "checkpoint"));

    /// <summary>Returns the format version in a file 'members'; null if the file is missing or unreadable.</summary>
    public static int? ReadVersion(string members)
    {
        try
        {
            return File.Exists(members)
                ? JsonSerializer.Deserialize(File.ReadAllText(members), Format1GuardJson.Default.FolderVersion)?.Version
                : null;
        }
        catch (JsonException)
        {
            return null;
        }
    }
}

/// <summary>The field that the file 'members' has in every format.</summary>
internal sealed record FolderVersion(int? Version);

[JsonSerializable(typeof(FolderVersion))]
internal sealed partial class Format1GuardJson : JsonSerializerContext;
