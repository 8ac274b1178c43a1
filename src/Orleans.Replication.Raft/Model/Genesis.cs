using System.Security.Cryptography;
using System.Text;
using System.Text.Json.Serialization;
using Orleans.Replication.Raft.Runtime;

namespace Orleans.Replication.Raft.Model;

/// <summary>A voter that takes part in founding a group.</summary>
/// <param name="Member">The member's id.</param>
/// <param name="Folder">The random id of its group folder. A voter that has lost its disk gets a new id.</param>
internal sealed record FoundingMember(string Member, string Folder);

/// <summary>
/// The agreement that founds a group. It lists all first voters, each with its folder id. Every founder writes it to disk before its first vote. The agreement also determines the
/// group's <see cref="Incarnation"/>. A folder belongs to at most one agreement.
/// </summary>
/// <param name="Founders">The first voters, sorted by id.</param>
/// <param name="Restored">The incarnation of the restored backup; empty for a group that starts without data.</param>
internal sealed record Genesis(IReadOnlyList<FoundingMember> Founders, string Restored = "")
{
    private const int IncarnationBytes = 8;

    /// <summary>The id of the group's history. It is the same on every founder, and different for every other agreement.</summary>
    [JsonIgnore]
    public string Incarnation => field ??= Restored.Length > 0
        ? Restored
        : Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(string.Join('\n', Founders.Select(founder => $"{founder.Member} {founder.Folder}")))).AsSpan(0, IncarnationBytes));

    /// <summary>Creates a random id for a folder.</summary>
    public static string NewFolderId() => Convert.ToHexStringLower(Platform.Current.RandomBytes(IncarnationBytes));

    /// <summary>True when this folder of this member is one of the founders.</summary>
    public bool Includes(FoundingMember founder) => Founders.Contains(founder);

    public bool Equals(Genesis? other) => other is not null && other.Restored == Restored && other.Founders.SequenceEqual(Founders);

    public override int GetHashCode() => Incarnation.GetHashCode(StringComparison.Ordinal);
}

/// <summary>
/// Identifies the history of a group. A group gets its first incarnation when it is founded (<see cref="Genesis"/>). It gets a new one when it is restored from a backup, or
/// recovered from one survivor, because later votes and acknowledged writes are then lost. Members report their incarnation whenever they open a channel. Members with another incarnation are
/// refused before any other message is read (SAFETY 13). Otherwise, they could win an election with their longer logs, and bring back lost data or mix the two histories.
/// </summary>
internal static class Incarnation
{
    /// <summary>The value that a member without history sends. The member gets the group's incarnation when it is admitted.</summary>
    public const string Unknown = "?";

    private const int MaxChars = 64;

    /// <summary>Creates a new random incarnation.</summary>
    public static string New() => Convert.ToHexStringLower(Platform.Current.RandomBytes(8));

    /// <summary>Creates a new incarnation that keeps the part of another one before its last '-'. That part names a backup.</summary>
    public static string After(string? former) =>
        $"{former?[..(former.LastIndexOf('-') + 1)]}{New()}" is { Length: <= MaxChars } name ? name : New();

    /// <summary>Calculates an incarnation from a backup and the voters. So all members that restore the same backup for the same voters get the same incarnation.</summary>
    public static string Of(byte[] backupDigest, IEnumerable<string> voters)
    {
        var text = $"{Convert.ToHexString(backupDigest)}\n{string.Join('\n', voters.Order(StringComparer.Ordinal))}";
        return Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(text)).AsSpan(0, 8));
    }

    /// <summary>True if an incarnation can have this name.</summary>
    public static bool IsName(string name) => name.Length is > 0 and <= MaxChars && name.All(c => char.IsAsciiLetterOrDigit(c) || c == '-');

    /// <summary>Checks the incarnation of a peer's channel.</summary>
    /// <param name="own">This member's incarnation; null if it has no history.</param>
    /// <param name="said">The incarnation that the peer has sent.</param>
    /// <param name="asksOnly">True for a channel on which a peer only sends requests and proposals, and no log entries or votes.</param>
    public static bool IsSame(string? own, string said, bool asksOnly) => own is null || own == said || (asksOnly && said == Unknown);
}
