namespace Orleans.Replication.Simulator.Scenarios;

/// <summary>A planned change of the leader or of the members does not wait for an election timeout.</summary>
internal static class Handovers
{
    private static readonly TimeSpan Election = Seconds(4);

    [Scenario]
    public static async Task A_chosen_successor_leads_at_once_while_others_write(Simulation sim)
    {
        var cluster = await StartAsync(sim);
        KeepWriting(sim, cluster.Members, maxPause: Election / 4);
        for (var i = 0; i < 6; i++)
        {
            await sim.Delay(Seconds(1));
            var (caller, successor) = (cluster.Members[i % 3], cluster.Followers[i % 2]);
            await ReplaceAsync(cluster, () => caller.CallAsync(group => group.TransferLeadershipAsync(successor.Id)));
            sim.Require(cluster.Leader == successor, $"{cluster.Leader} leads instead of {successor}.");
        }
    }

    [Scenario]
    public static async Task A_leader_that_stops_is_replaced_at_once(Simulation sim)
    {
        var cluster = await StartAsync(sim);
        await ReplaceAsync(cluster, cluster.Leader.StopAsync);
    }

    [Scenario]
    public static async Task The_leader_of_an_idle_group_is_replaced_at_once(Simulation sim)
    {
        var cluster = await StartAsync(sim);
        await IdleGroups.BecomeQuiescentAsync(cluster);
        await ReplaceAsync(cluster, () => cluster.Leader.CallAsync(group => group.TransferLeadershipAsync()));
    }

    [Scenario]
    public static async Task Writes_hardly_pause_while_a_group_grows_has_every_member_replaced_and_shrinks(Simulation sim)
    {
        var cluster = await StartAsync(sim, new() { Voters = 1, Spares = 7, SharesSecret = true });
        List<Member> voters = [cluster.Members[0]];
        Queue<Member> spares = new(cluster.Members.Skip(1));
        KeepWriting(sim, voters, maxPause: Seconds(3));
        await GrowAsync(to: 3);
        foreach (var old in voters.ToList())
        {
            await GrowAsync(to: 4);
            await RemoveAsync(old);
        }

        await GrowAsync(to: 5);
        while (voters.Count > 3)
            await RemoveAsync(cluster.Leader);

        async Task GrowAsync(int to)
        {
            while (voters.Count < to)
            {
                var added = spares.Dequeue();
                await added.StopAsync();
                added.Voters = voters.ConvertAll(voter => voter.Peer);
                await added.StartAsync();
                await voters[0].CallAsync(group => group.AddVoterAsync(added.Peer));
                voters.Add(added);
                await sim.Delay(Election);
            }
        }

        async Task RemoveAsync(Member old)
        {
            voters.Remove(old);
            await voters[0].CallAsync(group => group.RemoveAsync(old.Id));
            await old.StopAsync();
            await sim.Delay(Election);
        }
    }

    private static Task<Cluster> StartAsync(Simulation sim, Layout? layout = null) => Cluster.StartAsync(sim, (layout ?? new()) with
    {
        Configure = options =>
            (options.MinElectionTimeout, options.MaxElectionTimeout, options.AppendTimeout) = (Election, 1.5 * Election, Election),
    });

    /// <summary>Fails the run if no write is acknowledged within <paramref name="maxPause"/>.</summary>
    private static void KeepWriting(Simulation sim, IReadOnlyList<Member> members, TimeSpan maxPause)
    {
        var acknowledged = sim.Now;
        sim.Spawn(async () =>
        {
            for (; sim.Now - acknowledged < maxPause; await sim.Delay(Ms(sim.Between(1, 100))))
                sim.Spawn(WriteAsync);
            sim.Fail(Rules.Scenario, $"No write was acknowledged for {maxPause}.");
        });

        async Task WriteAsync()
        {
            if (await sim.Pick(members).Client().WriteAsync())
                acknowledged = sim.Now;
        }
    }

    private static async Task ReplaceAsync(Cluster cluster, Func<Task> stepDown)
    {
        var (sim, old, others, began) = (cluster.Sim, cluster.Leader, cluster.Followers, cluster.Sim.Now);
        await stepDown();
        foreach (var member in others)
            await cluster.RequireWriteAsync([member], cluster.Bound());
        sim.Require(cluster.Leader != old, $"{old} still leads.");
        sim.Require(sim.Now - began < Election / 4, $"The transfer took {sim.Now - began}.");
    }
}
