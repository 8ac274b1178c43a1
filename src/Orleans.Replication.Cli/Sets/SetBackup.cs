using System.Globalization;
using System.Security.Cryptography;
using System.Text.Json;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Cli;

/// <summary>
/// Describes the backup of a shard set. The backup is a folder with an ordinary backup of each shard, and with this record in <c>set.json</c>. That file is written last, so a folder without it is incomplete.
/// </summary>
/// <param name="Version">The format version.</param>
/// <param name="Set">The name of the set.</param>
/// <param name="Count">The number of shards.</param>
/// <param name="Replicas">The number of replicas that each shard had.</param>
/// <param name="Checksums">The SHA-256 of each shard's file. It detects an intact file of another backup.</param>
internal sealed record SetBackup(int Version, string Set, int Count, int Replicas, IReadOnlyList<string> Checksums)
{
    public const int FormatVersion = 1;
    private const string FileName = "set.json";

    private static readonly JsonSerializerOptions Json = new(JsonSerializerDefaults.Web) { WriteIndented = true };

    public static string GroupOf(string set, int shard) => string.Create(CultureInfo.InvariantCulture, $"{set}.{shard}");

    public static string FileOf(string folder, string group) => Path.Combine(folder, PathNames.RequireGroup(group) + ".backup");

    /// <summary>True if a path is a folder with backups: of a set, of a part of it, or unrelated ones.</summary>
    public static bool IsIn(string path) =>
        Directory.Exists(path) && !Directory.Exists(GroupFolder.GroupsIn(path)) && (File.Exists(Path.Combine(path, FileName)) || Directory.EnumerateFiles(path, "*.backup").Any());

    public static bool IsDescribedIn(string folder) => File.Exists(Path.Combine(folder, FileName));

    /// <summary>True for the backup of a shard, with the name that it has in the backup of its set.</summary>
    public static bool IsShard(string fileName, RaftVerification content) =>
        content is { Cluster: null, Backup.Group: { } group } && fileName == group + ".backup"
        && group.Split('.') is [_, .., var number] && number.All(char.IsAsciiDigit);

    public static string ChecksumOf(string file)
    {
        using var content = File.OpenRead(file);
        return Convert.ToHexStringLower(SHA256.HashData(content));
    }

    /// <returns>Null if the description is missing or invalid.</returns>
    /// <exception cref="RaftStorageException">The description has a newer version.</exception>
    public static SetBackup? Read(string folder)
    {
        try
        {
            var backup = JsonSerializer.Deserialize<SetBackup>(File.ReadAllText(Path.Combine(folder, FileName)), Json);
            if (backup?.Version > FormatVersion)
                throw RaftStorageException.Newer($"'{Path.Combine(folder, FileName)}'", backup.Version, FormatVersion);
            return backup is { Version: FormatVersion, Replicas: >= 1 and <= 5, Checksums.Count: > 0 } && backup.Count == backup.Checksums.Count && PathNames.IsGroup(backup.Set) ? backup : null;
        }
        catch (Exception error) when (error is FileNotFoundException or JsonException)
        {
            return null;
        }
    }

    /// <summary>Verifies that each shard is present and intact, and belongs to this backup.</summary>
    public static async Task<List<(string What, RaftVerification Result)>> VerifyAsync(string folder, string? scratch, CancellationToken cancellationToken)
    {
        if (Read(folder) is not { } backup)
        {
            const string Problem = "The file is missing or damaged. Without it, the folder is not a complete backup of a shard set.";
            return [(FileName, new() { Problems = [Problem] })];
        }

        var found = new List<(string, RaftVerification)>();
        for (var i = 0; i < backup.Count; i++)
        {
            var group = GroupOf(backup.Set, i);
            var file = FileOf(folder, group);
            var result = File.Exists(file) ? await RaftBackup.VerifyAsync(file, scratch, cancellationToken).ConfigureAwait(false) : new() { Problems = ["The file is missing."] };
            if (result.IsWhole && (result.Backup!.Group != group || ChecksumOf(file) != backup.Checksums[i]))
                result = result with { Problems = [$"The file belongs to another backup or another shard: it does not match {FileName}."] };
            found.Add((Path.GetFileName(file), result));
        }

        return found;
    }

    public void Write(string folder) => DurableFile.WriteText(Path.Combine(folder, FileName), JsonSerializer.Serialize(this, Json));
}
