using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>
/// The silos of an orchestrator that gives each new silo a machine and an empty disk. One name leads to all of them.
/// A caller writes all the time, and <see cref="VoteMoves"/> checks each change of the voters.
/// </summary>
internal sealed class Fleet
{
    public const string KeepsWrites = "SAFETY 39: a rollout loses no acknowledged write";

    private static readonly string[] Keys = ["x", "y"];

    private readonly List<Pod> _pods = [];
    private readonly HashSet<int> _acknowledged = [];
    private readonly Action<RaftReplicationOptions>? _configure;
    private bool _isFounded;
    private int _numbers;

    private Fleet(Simulation sim, int voters, Settings settings, Action<RaftReplicationOptions>? configure)
    {
        Sim = sim;
        Voters = voters;
        _configure = configure;
        Deployment = new(sim, settings with { Silos = 0 });
        Terminal = new(Deployment);
        Moves = new(this);
        VoteMoves.Current = Moves;
        sim.Reporters.Add(Describe);
    }

    public static IReadOnlyList<string> Groups { get; } = [ReplicationGroups.Default, Settings.Group];

    public Simulation Sim { get; }

    public int Voters { get; }

    public Deployment Deployment { get; }

    public Terminal Terminal { get; }

    public VoteMoves Moves { get; }

    /// <summary>The silos whose disks exist, the oldest first.</summary>
    public IReadOnlyList<Pod> Pods => _pods;

    /// <summary>The numbers whose writes were acknowledged.</summary>
    public List<int> Acknowledged => [.. _acknowledged];

    public Pod Leader => FindLeader(ReplicationGroups.Default) ?? throw new InvalidOperationException("The cluster has no leader.");

    /// <summary>Founds a cluster with as many silos as voters. Later silos have <c>RequireExistingCluster</c>.</summary>
    public static async Task<Fleet> StartAsync(
        Simulation sim, PodTemplate? template = null, int voters = 3, Settings? settings = null,
        Action<RaftReplicationOptions>? configure = null)
    {
        var fleet = new Fleet(sim, voters, (settings ?? Settings.Default(sim)) with { IsRelaxed = false }, configure);
        await fleet.SurgeAsync(voters, template);
        fleet._isFounded = true;
        await fleet.RequireDataAsync();
        sim.Spawn(fleet.WriteAsync);
        return fleet;
    }

    /// <summary>Starts a new silo. The silos are in three zones in turn, if the settings have zones.</summary>
    public Pod Add(PodTemplate? template = null)
    {
        var number = Sim.Machines.Count - 1;
        var pod = new Pod(Deployment.AddSilo($"{(char)('A' + (number % 3))}{(number / 3) + 1}"), template ?? new(), Configure);
        _pods.Add(pod);
        pod.Start();
        return pod;
    }

    /// <summary>Starts new silos, and waits until they are ready.</summary>
    public async Task<List<Pod>> SurgeAsync(int count, PodTemplate? template = null)
    {
        List<Pod> added = [.. Enumerable.Range(0, count).Select(_ => Add(template))];
        await RequireReadyAsync(added);
        return added;
    }

    public Task RequireReadyAsync(params IEnumerable<Pod> pods) =>
        Deployment.WaitForAsync([.. pods.Select(pod => pod.Node)], "ready");

    /// <summary>Stops silos that still run, at the same time, and discards each disk when its process has ended.</summary>
    public Task DeleteAsync(params IEnumerable<Pod> pods) => Task.WhenAll(pods.ToList().Select(async pod =>
    {
        if (pod.Stays)
            await pod.StopAsync();
        pod.Node.Retire();
        pod.Node.Machine.Wipe();
        _pods.Remove(pod);
        Deployment.Remove(pod.Node);
    }));

    public Pod? Find(string id) => _pods.Find(pod => pod.Id == id);

    public Pod? FindLeader(string group) =>
        _pods.Where(pod => pod.Replica(group)?.Leadership is not null).MaxBy(pod => pod.Replica(group)!.Leadership!.Term);

    /// <summary>The members in the leader's log.</summary>
    public IReadOnlyList<RaftMember> MembersOf(string group = ReplicationGroups.Default) =>
        FindLeader(group)?.Replica(group)!.Started?.Engine.Configuration.Configuration.Members ?? [];

    /// <summary>True if exactly these silos vote, in each group.</summary>
    public bool HasVoters(params IEnumerable<Pod> pods) => Groups.All(group => MembersOf(group)
        .Where(member => member.Role == RaftMemberRole.Voter).Select(member => member.Id).ToHashSet()
        .SetEquals(pods.Select(pod => pod.Id)));

    /// <summary>True if exactly these silos are members, of each group.</summary>
    public bool HasMembers(params IEnumerable<Pod> pods) =>
        Groups.All(group => MembersOf(group).Select(member => member.Id).ToHashSet().SetEquals(pods.Select(pod => pod.Id)));

    /// <summary>Requires that the cluster stores a new write, and has all that it has acknowledged.</summary>
    public async Task RequireDataAsync()
    {
        List<int> expected = [.. _acknowledged];
        List<int> found = [];
        foreach (var key in Keys)
        {
            var error = await Patience.RetryAsync(Sim, () => Deployment.TryCallAsync(async services =>
            {
                await AddAsync(services, key);
                found.AddRange(await GrainOf(services, key).Read());
            }));
            if (error is not null)
                Sim.Fail(Rules.Progress, $"The last silos do not serve: {error.Message}");
        }

        if (expected.Except(found).ToList() is [_, ..] lost)
            Sim.Fail(KeepsWrites, $"The acknowledged writes {string.Join(", ", lost)} are lost.");
    }

    /// <summary>For a recovery from older files: drops the writes that were acknowledged after a moment.</summary>
    /// <param name="numbers">The value of <see cref="Acknowledged"/> at that moment.</param>
    public void AcceptLossAfter(IEnumerable<int> numbers) => _acknowledged.IntersectWith(numbers);

    private static INumbers GrainOf(IServiceProvider services, string key) =>
        services.GetRequiredService<IGrainFactory>().GetGrain<INumbers>(GrainId.Create("stored", key));

    private void Configure(RaftReplicationOptions options)
    {
        options.Voters = Voters;
        options.RequireExistingCluster = _isFounded;
        _configure?.Invoke(options);
    }

    private async Task AddAsync(IServiceProvider services, string key)
    {
        var number = ++_numbers;
        await GrainOf(services, key).Add(number);
        _acknowledged.Add(number);
    }

    private async Task WriteAsync()
    {
        while (true)
        {
            await Sim.Delay(Ms(700));
            if (_pods.Exists(pod => pod.Node.CallsGrains))
                await Deployment.TryCallAsync(services => AddAsync(services, Sim.Pick(Keys)));
        }
    }

    private IEnumerable<string> Describe() =>
        from pod in _pods
        from name in Groups
        let status = pod.Read(services => services.GetRequiredService<IReplicationHost>().GetGroup(name).GetStatus())
        select status is null ? $"{pod} is down" : $"{pod} {name}: {status.Role}, "
            + string.Join(' ', status.Members.Select(member => $"{Find(member.Id)?.Node.Machine.Id ?? member.Id[^6..]}={member.Role}"));
}
