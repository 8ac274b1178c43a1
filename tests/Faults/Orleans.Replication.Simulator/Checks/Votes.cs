using DotNext.Net.Cluster;
using Orleans.Replication.Raft.Log;

namespace Orleans.Replication.Simulator;

/// <summary>
/// Checks the votes on one disk. A second vote in a term seldom leads to two leaders that serve, because they reject each
/// other's entries. So the check does not wait for that.
/// </summary>
internal sealed class Votes(Simulation sim)
{
    private readonly Dictionary<(long Log, long Term), ClusterMemberId> _candidates = [];

    /// <summary>For a cluster whose disks are all put back in time.</summary>
    public void Forget() => _candidates.Clear();

    public void Add(Machine machine, Vote vote)
    {
        if (_candidates.TryAdd((vote.Log, vote.Term), vote.Candidate))
            sim.Count("votes");
        else if (_candidates[(vote.Log, vote.Term)] != vote.Candidate)
            sim.Fail(Rules.OneLeader, $"{machine} has voted for two candidates in term {vote.Term}.");
    }
}

/// <summary>A <see cref="LogRecord"/> with a vote for a candidate.</summary>
/// <param name="Log">The id of the group's folder.</param>
internal readonly record struct Vote(long Log, long Term, ClusterMemberId Candidate)
{
    private static readonly int Bytes = new LogRecord(LogRecordKind.Vote, 0, 0, 0, 0, new byte[ClusterMemberId.Size]).Size;
    private static readonly byte[] Start = [(byte)LogRecordKind.Vote, 0, 0, 0, .. BitConverter.GetBytes(ClusterMemberId.Size)];

    public static void Find(ReadOnlySpan<byte> bytes, List<Vote> found)
    {
        for (; bytes.IndexOf(Start) is >= 0 and var at && bytes.Length - at >= Bytes; bytes = bytes[(at + Start.Length)..])
        {
            var record = bytes.Slice(at, Bytes);

            // Other data can begin with the same bytes, but has no matching checksum.
            if (LogRecord.Decode(record) is { IsDamaged: false } vote)
                found.Add(new(vote.Group, vote.Term, new ClusterMemberId(record.Slice(LogRecord.HeaderBytes, ClusterMemberId.Size))));
        }
    }
}
