using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.DotNextFaults;

/// <summary>A leader with a real log, and four voters with scripted answers. Voters without any log entries need a snapshot.</summary>
internal sealed class ScriptedGroup : IAsyncDisposable
{
    public const int MaxBatchBytes = 4096;

    private readonly TestCluster _cluster = new(5, options => options with
    {
        MaxBatchBytes = MaxBatchBytes,
        AppendTimeout = TimeSpan.FromMilliseconds(400),
        ProposalTimeout = TimeSpan.FromSeconds(60),
    });

    private ScriptedGroup()
    {
        var voters = _cluster.Ids.Skip(1).Select(id => new ScriptedVoter(_cluster.Network, id, ScriptedVoter.Accept)).ToList();
        (Second, Third, Fourth, Fifth) = (voters[0], voters[1], voters[2], voters[3]);
    }

    public TestMember Leader => _cluster.Members[0];

    public ScriptedVoter Second { get; }

    public ScriptedVoter Third { get; }

    public ScriptedVoter Fourth { get; }

    public ScriptedVoter Fifth { get; }

    public long CommitIndex => Leader.Group.GetStatus().CommitIndex;

    public long LastIndex => Leader.Group.Replica!.Engine.LastIndex;

    public static async Task<ScriptedGroup> StartAsync()
    {
        var group = new ScriptedGroup();
        try
        {
            await group.StartLeaderAsync();
            await group.Leader.ForgetLogAsync();
            return group;
        }
        catch
        {
            await group.DisposeAsync();
            throw;
        }
    }

    /// <summary>Waits for some more answers of the second voter. In each of these rounds, the leader could have committed an entry.</summary>
    public Task SomeRoundsAsync()
    {
        var answers = Second.Answers;
        return Eventually.TrueAsync("some rounds", () => Second.Answers > answers + 4);
    }

    public async ValueTask DisposeAsync()
    {
        await _cluster.DisposeAsync();
        foreach (var voter in new[] { Second, Third, Fourth, Fifth })
            await voter.DisposeAsync();
    }

    /// <summary>Creates the folder of a member that belongs to the group already. So it does not have to ask whether it may vote.</summary>
    private async Task StartLeaderAsync()
    {
        var folder = Path.Combine(Leader.Folder, "groups", "default");
        Directory.CreateDirectory(folder);
        new MembersFile(MembersFile.FormatVersion, "test", "default", Leader.Id, [.. _cluster.Ids], Admitted: true) { Folder = "first", Incarnation = "scripted" }
            .Write(Path.Combine(folder, "members"));
        await Leader.StartAsync();
        await Eventually.TrueAsync("the member to lead", () => Leader.IsLeader);
        await _cluster.WaitForSettingsAsync();
    }
}
