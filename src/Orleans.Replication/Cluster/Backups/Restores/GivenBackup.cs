using System.Security.Cryptography;
using System.Text;
using Orleans.Configuration;
using Orleans.Replication.Groups;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Backups;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Cluster.Backups.Restores;

/// <summary>A backup that fits the settings of this silo.</summary>
/// <param name="Archive">The file.</param>
/// <param name="Id">Identifies the backup, also in a copy of the file.</param>
internal sealed record GivenBackup(BackupArchive Archive, string Id)
{
    private const int MarkBytes = 4;

    /// <summary>Reads the header of a backup, and compares it with the settings.</summary>
    /// <exception cref="RaftStorageException">The backup cannot be read, or does not fit.</exception>
    public static async Task<GivenBackup> OpenAsync(string path, RaftReplicationOptions options, CancellationToken cancellationToken)
    {
        var archive = await OpenAsync(path, cancellationToken).ConfigureAwait(false);
        foreach (var set in archive.Manifest?.Sets ?? [])
        {
            if (options.Shards.TryGetValue(set.Name, out var own) && own.Count != set.Count)
                throw new RaftStorageException(
                    $"Set '{set.Name}' has {set.Count} shards in '{path}', and its Count is {own.Count}. Write {set.Count}.");
        }

        if (FindMissing(archive, options).Except(options.RestoreWithout).ToList() is [_, ..] missing)
        {
            throw new RaftStorageException(
                $"'{path}' is a partial backup: it has only the group 'default', and lacks {string.Join(", ", missing.Select(name => $"'{name}'"))}. "
                + "Use a backup of the whole cluster, or restore each part with 'orleans-replication restore --voters'. To start with these "
                + "empty on purpose, set "
                + $"{RaftReplicationOptions.ConfigurationSection}:{nameof(options.RestoreWithout)}={string.Join(',', missing)}");
        }

        if (archive.Manifest is { } manifest)
            return new(archive, manifest.Id);
        var info = await RaftBackup.ReadInfoAsync(path, cancellationToken).ConfigureAwait(false);
        return new(archive, $"{info.Incarnation}/{info.Index}/{info.Created.UtcTicks}");
    }

    /// <summary>Reads the header of a backup that a cluster can be founded with.</summary>
    /// <exception cref="RaftStorageException">The backup cannot be read, or lacks the group <c>default</c>.</exception>
    public static async Task<BackupArchive> OpenAsync(string path, CancellationToken cancellationToken)
    {
        const string Advice = "Use a backup of the whole cluster, or restore this part with 'orleans-replication restore --voters'.";
        if (Directory.Exists(path))
            throw new RaftStorageException($"'{path}' is a folder, not a backup file. {Advice}");
        var archive = await BackupArchive.OpenAsync(path, cancellationToken).ConfigureAwait(false);
        return archive.Groups.Contains(ReplicationGroups.Default)
            ? archive
            : throw new RaftStorageException($"'{path}' is a partial backup: it has only the group '{archive.Groups[0]}'. {Advice}");
    }

    /// <summary>
    /// True if a cluster was founded with this backup, or with this setting. Its file may have been deleted or replaced since.
    /// The incarnation records both, so every member knows them (<see cref="Incarnation.After"/>).
    /// </summary>
    public static bool HasFounded(string incarnation, string? id, string? setting) =>
        incarnation.Split('-') is [var ofId, var ofSetting, _]
        && ((id is not null && ofId == Mark(id)) || (setting is not null && ofSetting == Mark(setting)));

    /// <summary>Creates a plan with a new incarnation.</summary>
    public RestorePlan Plan(RaftReplicationOptions options, IEnumerable<string> voters, IEnumerable<string> silos, DateTimeOffset now) => new()
    {
        Backup = Id,
        Incarnation = $"{Mark(Id)}-{Mark(options.RestoreFrom ?? string.Empty)}-{Incarnation.New()}",
        Voters = { voters },
        Silos = { silos },
        Ticks = now.UtcTicks,
        Sets =
        {
            (Archive.Manifest?.Sets ?? []).Select(set => new PlannedSet
            {
                Name = set.Name,
                Count = set.Count,
                Replicas = options.Shards.TryGetValue(set.Name, out var own) ? own.Replicas : set.Replicas,
            }),
        },
        Empty =
        {
            FindMissing(Archive, options).SelectMany(name => Enumerable
                .Range(0, options.Shards.TryGetValue(name, out var set) ? set.Count : 0).Select(i => ShardSets.GroupOf(name, i)).Prepend(name)),
        },
    };

    /// <summary>The backup of a whole cluster lacks nothing: a group that it does not have is new.</summary>
    private static IEnumerable<string> FindMissing(BackupArchive archive, RaftReplicationOptions options) =>
        archive.Manifest is null ? options.Groups.Concat(options.Shards.Keys).Except(archive.Groups) : [];

    private static string Mark(string text) => Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(text)), 0, MarkBytes);
}
