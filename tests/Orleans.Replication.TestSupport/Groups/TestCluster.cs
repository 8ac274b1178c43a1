using Microsoft.Extensions.Logging;

namespace Orleans.Replication.Raft.Tests.Cluster;

/// <summary>A group of members in this process, with real sockets and real disks.</summary>
internal sealed class TestCluster : IAsyncDisposable
{
    private readonly string _folder = Directory.CreateTempSubdirectory("raft-test-").FullName;
    private readonly Func<RaftGroupOptions, RaftGroupOptions> _configure;
    private volatile IReadOnlyList<TestMember> _members;

    public TestCluster(int members, Func<RaftGroupOptions, RaftGroupOptions>? configure = null, Func<string, string?>? folderOf = null)
    {
        var voters = Enumerable.Range(1, members).Select(i => TestMember.Peer("member-" + i)).ToList();
        _configure = configure ?? (options => options);
        _members = [.. voters.Select(voter => new TestMember(Network, voter.Id, voters, folderOf?.Invoke(voter.Id) ?? Path.Combine(_folder, voter.Id), _configure))];
    }

    public TestNetwork Network { get; } = new();

    public IReadOnlyList<TestMember> Members => _members;

    public IEnumerable<string> Ids => Members.Select(member => member.Id);

    /// <summary>The only leader. Blocks during an election, which a busy machine can cause at any time.</summary>
    public TestMember Leader => FindLeader() ?? Eventually.GetAsync("one leader", FindLeader).GetAwaiter().GetResult();

    public IEnumerable<TestMember> Followers => Members.Where(member => member.IsRunning && !member.IsLeader);

    /// <summary>For a test that needs its leader to stay. On a busy machine, a heartbeat can miss the default time limit.</summary>
    public static RaftGroupOptions Patient(RaftGroupOptions options) =>
        options with { MinElectionTimeout = TimeSpan.FromSeconds(2), MaxElectionTimeout = TimeSpan.FromSeconds(3) };

    /// <summary>Starts a group, and waits until it has a leader and has finished the commands of its founding.</summary>
    public static async Task<TestCluster> StartAsync(int members, Func<RaftGroupOptions, RaftGroupOptions>? configure = null, ILoggerFactory? loggers = null)
    {
        var cluster = new TestCluster(members, configure);
        await Task.WhenAll(cluster.Members.Select(member => member.StartAsync(loggers)));
        await cluster.WaitForSettingsAsync();
        await cluster.WaitForLeaderAsync();
        return cluster;
    }

    /// <summary>For tests that are not about elections: starts a group that is <see cref="Patient"/> after its first one.</summary>
    public static async Task<TestCluster> StartSteadyAsync(int members, Func<RaftGroupOptions, RaftGroupOptions>? configure = null)
    {
        var cluster = await StartAsync(members, configure);
        await SteadyLeader.KeepAsync(cluster.Members.Select(member => member.Group));
        await cluster.WaitForLeaderAsync();
        return cluster;
    }

    /// <summary>Lengthens the election timeouts of a running group, so that a pause of the process does not replace its leader.</summary>
    /// <remarks>Unlike <see cref="Patient"/>, this does not delay the first election. Followers may forget their leader for a moment.</remarks>
    public Task KeepLeaderAsync(params TestMember[] except) =>
        SetElectionTimeoutsAsync(TimeSpan.FromSeconds(1), TimeSpan.FromSeconds(3), except);

    /// <summary>Like <see cref="KeepLeaderAsync"/>, but for pauses of up to 3 s. Returns the leader.</summary>
    /// <remarks>An election then takes 4 to 6 s, and <see cref="RaftOptions.AppendTimeout"/> is at least 4 s.</remarks>
    public async Task<TestMember> PinLeaderAsync(params TestMember[] except)
    {
        await SetElectionTimeoutsAsync(TimeSpan.FromSeconds(4), TimeSpan.FromSeconds(6), except);
        return await WaitForLeaderAsync(member => !except.Contains(member));
    }

    /// <summary>Transfers leadership until a member leads. On a busy machine, a single transfer can fail.</summary>
    public async Task MakeLeaderAsync(TestMember member, params TestMember[] unreachable)
    {
        for (var attempt = 0; await WaitForLeaderAsync(other => !unreachable.Contains(other)) != member; attempt++)
        {
            try
            {
                await member.Group.TransferLeadershipAsync(member.Id);
            }
            catch (GroupUnavailableException) when (attempt < 50)
            {
                // The member has not caught up yet, or the leader has changed.
                await Task.Delay(50);
            }
        }
    }

    /// <summary>Starts a new process that knows some members, but is not a member yet.</summary>
    public async Task<TestMember> StartNewMemberAsync(params TestMember[] known)
    {
        var id = "member-" + (_members.Count + 1);
        var member = new TestMember(Network, id, [.. known.Select(other => TestMember.Peer(other.Id))], Path.Combine(_folder, id), _configure);
        _members = [.. _members, member];
        await member.StartAsync();
        return member;
    }

    /// <summary>Replaces the log with a snapshot on all running members. A stopped member then needs a snapshot, even if the leader changes.</summary>
    public async Task ForgetLogAsync()
    {
        foreach (var member in Members.Where(member => member.IsRunning))
            await member.ForgetLogAsync();
    }

    /// <summary>Waits until all running members have applied the same entries. Then checks that their states are equal.</summary>
    public async Task ReplicasAreEqualAsync(params TestMember[] except)
    {
        var members = Members.Where(member => member.IsRunning && !except.Contains(member)).ToList();
        var states = await Eventually.GetAsync("the same applied index everywhere", () =>
        {
            // A command whose caller has given up may still be applied between two readings.
            var (before, states) = (Applied(), members.ConvertAll(member => member.Dump()));
            return before.Count == 1 && Applied().SetEquals(before) ? states : null;
        });
        Assert.All(states, state => Assert.Equal(states[0], state));

        // A state changes shortly before its applied index does. The commit index shows that such an entry is under way.
        HashSet<long> Applied() =>
        [
            .. members.Select(member => member.Group.GetStatus())
                .SelectMany(status => new[] { status.AppliedIndex, status.CommitIndex }),
        ];
    }

    /// <summary>Waits until there is exactly one leader, and every running member knows it.</summary>
    public Task<TestMember> WaitForLeaderAsync(Func<TestMember, bool>? among = null) => Eventually.GetAsync(
        "a leader that all know",
        () =>
        {
            var running = Members.Where(member => member.IsRunning && (among?.Invoke(member) ?? true)).ToList();
            var leaders = running.Where(member => member.IsLeader).ToList();
            return leaders.Count == 1 && running.All(member => member.Group.GetStatus().Leader == leaders[0].Id) ? leaders[0] : null;
        });

    public async ValueTask DisposeAsync()
    {
        foreach (var member in Members)
            await member.DisposeAsync();
        Directory.Delete(_folder, recursive: true);
    }

    public async Task SetElectionTimeoutsAsync(TimeSpan min, TimeSpan max, params TestMember[] except)
    {
        var longer = await Leader.Group.ChangeSettingsAsync(
            now => now with { MinElectionTimeout = min, MaxElectionTimeout = max });
        await Eventually.TrueAsync(
            "the longer election timeouts", () => Members.Except(except).All(member => member.Group.Settings == longer));
    }

    private TestMember? FindLeader() => Members.Where(member => member.IsLeader).ToList() is [var only] ? only : null;
}
