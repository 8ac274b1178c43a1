using System.Globalization;
using System.IO.Hashing;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.RegularExpressions;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.Storage;

/// <summary>The owner and the status of a group's folder, stored in <c>groups/&lt;group&gt;/members</c>.</summary>
/// <param name="Version">The format version of all files in the folder. It rises with the cluster version of the group.</param>
/// <param name="Cluster">The cluster.</param>
/// <param name="Group">The group.</param>
/// <param name="Member">The member that owns the log and the votes.</param>
/// <param name="Voters">The ids of the first voters, sorted. For a member that joins a group, these are the voters in its settings. Later voters are in the log and the state.</param>
/// <param name="Admitted">True if this member may vote. False until the group has agreed to that, if the member started with an empty disk (SAFETY 12).</param>
/// <param name="LogBegun">True if the log may contain entries that this member has acknowledged. Then the log must exist.</param>
/// <param name="Addresses">The addresses of the voters, in the same order. Null after a restore or a recovery; then the addresses come from the settings.</param>
internal sealed partial record MembersFile(
    [property: JsonConverter(typeof(FolderVersionJson))] int Version,
    string Cluster, string Group, string Member, IReadOnlyList<string> Voters,
    bool Admitted, bool LogBegun = false, IReadOnlyList<string>? Addresses = null)
{
    /// <summary>The version of a new folder, which the oldest supported release can still open.</summary>
    public const int FormatVersion = ClusterVersions.Unstated;

    /// <summary>The group's id in the node's log. A new folder gets a new id, and so an empty log.</summary>
    [JsonIgnore]
    public long LogId => (long)XxHash3.HashToUInt64(Encoding.UTF8.GetBytes(Folder));

    /// <summary>True if this member has sent an answer that depends on its term or vote. Then the log must contain them.</summary>
    public bool VoteBegun { get; init; }

    /// <summary>The minimum term of this member. After a restore or a recovery, this is a new term in which the member has not voted.</summary>
    public long FirstTerm { get; init; }

    /// <summary>The random id of this folder. A member that loses its disk gets a new id (<see cref="Model.Genesis"/>).</summary>
    public required string Folder { get; init; }

    /// <summary>
    /// The agreement that founds the group. This member has confirmed it. It is in force if the member is admitted. Null if the member has confirmed no agreement, or has joined an
    /// existing group.
    /// </summary>
    public Genesis? Genesis { get; init; }

    /// <summary>This member's epoch; null until the member is admitted.</summary>
    public Epoch? Epoch { get; init; }

    /// <summary>The last known epoch of each peer.</summary>
    public IReadOnlyDictionary<string, Epoch> PeerEpochs { get; init; } = new Dictionary<string, Epoch>();

    /// <summary>
    /// The incarnation of the group (<see cref="Model.Incarnation"/>). Null if the member has no history and does not know the
    /// group yet.
    /// </summary>
    public string? Incarnation { get; init; }

    /// <summary>True if damaged files of this member were moved to quarantine. This proves that the group has a history, even if the other members report none.</summary>
    public bool Replaced { get; init; }

    /// <summary>The last log entry of the backup from which the group was restored; 0 if it was not restored. If there are no later entries, the member has no history.</summary>
    public long Base { get; init; }

    /// <summary>
    /// The last log entry at the time when the group was recovered from one survivor; 0 if it was not recovered. Configurations up to this entry are not valid any more: <see
    /// cref="Voters"/> replaces them.
    /// </summary>
    public long RecoveredAt { get; init; }

    /// <summary>When this member has founded the group; null if it has joined, or an older release has founded it.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public DateTimeOffset? FoundedAt { get; init; }

    /// <summary>The restore or the recovery that has created this folder; null if there was none, or an older release ran it.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public FolderOrigin? Origin { get; init; }

    /// <summary>True if a cluster has used this folder since its restore or recovery.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool HasServed { get; init; }

    /// <summary>True while a recovery changes the folder. If it stays true, the recovery was interrupted.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IsRecovering { get; init; }

    /// <summary>True if the group was restored together with <c>default</c>. Until it is opened, its own backup may replace it.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IsImplied { get; init; }

    /// <summary>True if the member has never been part of the group. A restored backup does not matter.</summary>
    [JsonIgnore]
    public bool IsNew => this is { Admitted: false, LogBegun: false, Replaced: false } and ({ Incarnation: null } or { Base: > 0 });

    /// <summary>True if the folder has never voted or acknowledged an entry, also as the only voter.</summary>
    [JsonIgnore]
    public bool IsUnopened => this is { Epoch: null, LogBegun: false };

    /// <summary>The XxHash3 of the file's text, calculated with 0 as the checksum. So it also covers fields that newer software has added.</summary>
    [JsonPropertyOrder(-1)]
    public ulong Checksum { get; init; }

    /// <returns>The content of the file; null if the file does not exist.</returns>
    /// <exception cref="RaftStorageException">The file is damaged, or has another format version.</exception>
    public static MembersFile? Read(string path)
    {
        if (!StoredPath.Exists(path))
            return null;
        try
        {
            var text = File.ReadAllText(path);
            using (var document = JsonDocument.Parse(text))
                RequireVersion(path, document.RootElement);
            var file = JsonSerializer.Deserialize(text, MembersFileJson.Default.MembersFile)!;
            if (file.Checksum != HashOf(InChecksum().Replace(text, "0", 1)))
                throw RaftStorageException.Damage($"'{path}' is damaged: its checksum is wrong.");
            return file;
        }
        catch (JsonException e)
        {
            throw RaftStorageException.Damage($"'{path}' is damaged: {e.Message}", e);
        }
    }

    private static void RequireVersion(string path, JsonElement file)
    {
        var version = file.ValueKind == JsonValueKind.Object && file.TryGetProperty(nameof(Version), out var number) ? number.ToString() : "unknown";
        if (version == "1")
            throw Format1Guard.Refusal(Path.GetDirectoryName(path)!);
        if (FolderVersionJson.Parse(version) is > ClusterVersions.Newest and var newer)
            throw RaftStorageException.Newer($"'{path}'", newer, ClusterVersions.Newest);
        if (FolderVersionJson.Parse(version) is not >= FormatVersion)
        {
            throw new RaftStorageException(
                $"'{path}' has format version {version}, which no release writes. Use the software that has written it.");
        }
    }

    public void Write(string path)
    {
        var text = JsonSerializer.Serialize(this with { Checksum = 0 }, MembersFileJson.Default.MembersFile);
        DurableFile.WriteText(path, InChecksum().Replace(text, HashOf(text).ToString(CultureInfo.InvariantCulture), 1));
    }

    private static ulong HashOf(string text) => XxHash3.HashToUInt64(Encoding.UTF8.GetBytes(text));

    [GeneratedRegex("(?<=\"Checksum\": )[0-9]+")]
    private static partial Regex InChecksum();
}

[JsonSerializable(typeof(MembersFile))]
[JsonSourceGenerationOptions(WriteIndented = true)]
internal sealed partial class MembersFileJson : JsonSerializerContext;
