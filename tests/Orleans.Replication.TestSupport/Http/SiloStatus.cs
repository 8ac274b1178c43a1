using System.Text.Json;

namespace Orleans.Replication.Nemesis.Http;

/// <summary>What <c>/status</c> says about a silo and its replica of the group <c>default</c>.</summary>
internal sealed record SiloStatus(string PeerId, string Role, long Term, string? Leader, long CommitIndex, long AppliedIndex, string? Quarantine, IReadOnlyList<string> Voters)
{
    /// <summary>The replicas of the other groups.</summary>
    public IReadOnlyList<ReplicaStatus> Others { get; private init; } = [];

    private static readonly JsonSerializerOptions Format = new(JsonSerializerDefaults.Web);

    /// <summary>Reads the JSON; null when it does not speak of that group.</summary>
    public static SiloStatus? Parse(byte[] json)
    {
        var wire = JsonSerializer.Deserialize<Wire>(json, Format)!;
        return wire.Groups.SingleOrDefault(group => group.Name == "default") is { } group
            ? new SiloStatus(wire.PeerId, group.Role, group.Term, group.Leader, group.CommitIndex, group.AppliedIndex, group.Quarantine, VotersOf(group))
            {
                Others = [.. wire.Groups.Where(other => other != group).Select(other => new ReplicaStatus(other.Name, other.Role == "leader", other.Term, other.Members.Length, VotersOf(other), other.Records))],
            }
            : null;
    }

    private static string[] VotersOf(Group group) => [.. group.Members.Where(member => member.Role == "voter").Select(member => member.PeerId)];

    private sealed record Wire(string PeerId, Group[] Groups);

    private sealed record Group(string Name, string Role, long Term, string? Leader, long CommitIndex, long AppliedIndex, string? Quarantine, Member[] Members, int Records);

    private sealed record Member(string PeerId, string Role);
}

/// <summary>A silo's replica of a group other than <c>default</c>.</summary>
/// <param name="Name">The name of the group.</param>
/// <param name="Leads">Whether the replica leads the group.</param>
/// <param name="Term">Its term.</param>
/// <param name="MemberCount">The number of voters and learners.</param>
/// <param name="Voters">The peer ids of the voters.</param>
/// <param name="Records">The number of grain states. Only the job <c>storage</c> reports it.</param>
internal sealed record ReplicaStatus(string Name, bool Leads, long Term, int MemberCount, IReadOnlyList<string> Voters, int Records);
