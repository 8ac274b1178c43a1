namespace Orleans.Replication.Simulator.Scenarios;

/// <summary>Groups with default settings, in worlds that are slow or half broken.</summary>
internal static class SlowWorlds
{
    /// <summary>Needs half a minute at 1 Mbit/s, three times <see cref="RaftOptions.ProposalTimeout"/>.</summary>
    private const int LargeBytes = 4_000_000;

    [Scenario]
    public static Task A_leader_is_elected_with_flushes_of_120_ms(Simulation sim) => LoseLeaderAsync(sim, Ms(120), Ms(1), Seconds(10));

    [Scenario]
    public static Task A_leader_is_elected_with_flushes_of_2_s(Simulation sim) => LoseLeaderAsync(sim, Seconds(2), Ms(1), Seconds(90));

    [Scenario]
    public static Task A_leader_is_elected_with_round_trips_of_300_ms(Simulation sim) => LoseLeaderAsync(sim, Ms(1), Ms(300), Seconds(20));

    [Scenario]
    public static Task Voters_at_different_distances_found_a_group(Simulation sim) =>
        FoundFarApartAsync(sim, new(sim, new()));

    [Scenario]
    public static Task Far_voters_found_a_group_with_a_short_vote_timeout(Simulation sim) =>
        FoundFarApartAsync(sim, new(sim, new() { Configure = options => options.VoteTimeout = Ms(10) }));

    [Scenario]
    public static async Task A_voter_with_an_empty_disk_joins_voters_at_different_distances(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim);
        await cluster.RequireWriteAsync([cluster.Leader], Seconds(10));
        var empty = cluster["A"];
        empty.Machine.Kill();
        empty.Wipe();
        MoveFirstAway(sim, cluster);
        await empty.StartAsync();
        await cluster.RequireWriteAsync([empty], Seconds(30));
    }

    [Scenario]
    public static async Task A_large_write_crosses_a_slow_link_once(Simulation sim)
    {
        const int Bytes = 7_000_000;
        var cluster = await Cluster.StartAsync(sim);
        var (leader, follower) = (cluster.Leader, cluster.Followers[0]);
        sim.Network.Megabits = 1;
        await leader.Client().WriteAsync(Bytes);
        await cluster.RequireWriteAsync([follower], Seconds(90));
        var sent = sim.Network[leader.Machine, follower.Machine].SentBytes;
        sim.Require(sent is > Bytes and < Bytes * 5 / 4, $"{sent} bytes were sent.");
    }

    [Scenario]
    public static async Task A_large_write_through_a_follower_commits_after_its_time_limit_among_small_ones(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim);
        var (follower, history) = (cluster.Followers[0], cluster.Groups[cluster.FirstGroup].History);
        sim.Network.Megabits = 1;
        var id = history.BeginWrite(LargeBytes);
        var call = follower.CallAsync(group => group.ProposeAsync(LedgerTable.Write(id, LargeBytes)).AsTask());
        await Task.WhenAny(call);
        sim.Require(call.Exception?.InnerException is OutcomeUnknownException, "The call has not ended at its time limit.");
        for (var end = sim.Now + Seconds(200); !history.Contains(id) && sim.Now < end; await sim.Delay(Seconds(2)))
            await follower.Client().WriteAsync();
        sim.Require(history.Contains(id), "The write was not applied.");
    }

    [Scenario]
    public static async Task A_caller_that_repeats_a_large_write_in_its_session_gets_the_result(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim);
        var (follower, session) = (cluster.Followers[0], 0UL);
        await follower.CallAsync(async group => session = await group.OpenSessionAsync(CancellationToken.None));
        sim.Network.Megabits = 1;
        var write = LedgerTable.Write(cluster.Groups[cluster.FirstGroup].History.BeginWrite(LargeBytes), LargeBytes);
        for (var end = sim.Now + Seconds(200); ; sim.Require(sim.Now < end, "No attempt has got the result."))
        {
            var call = follower.CallAsync(group => group.ProposeAsync(write, new(session, 1, 1, 0), CancellationToken.None).AsTask());
            if ((await Task.WhenAny(call)).IsCompletedSuccessfully)
                return;
        }
    }

    [Scenario]
    public static async Task A_leader_that_receives_only_small_messages_gives_way(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim);
        foreach (var follower in cluster.Followers)
            sim.Network[follower.Machine, cluster.Leader.Machine].Fault = LinkFault.DropsLarge;
        await cluster.RequireWriteAsync([cluster.Followers[0]], Seconds(40), bytes: 1500);
    }

    [Scenario]
    public static async Task A_leader_that_sends_only_small_messages_gives_way(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim);
        foreach (var follower in cluster.Followers)
            sim.Network[cluster.Leader.Machine, follower.Machine].Fault = LinkFault.DropsLarge;
        await cluster.RequireWriteAsync([cluster.Followers[0]], Seconds(40), bytes: 1500);
    }

    /// <summary>A follower reports the time of its last flush until it gets new entries.</summary>
    [Scenario]
    public static async Task A_leader_that_sends_only_small_messages_gives_way_although_a_voter_had_a_long_flush(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim);
        var (leader, slow) = (cluster.Leader, cluster.Followers[0]);
        await cluster.RequireWriteAsync([leader], Seconds(10));
        await sim.Delay(Seconds(2));
        slow.Machine.Disk.Fault = DiskFault.Hangs;
        await cluster.RequireWriteAsync([leader], Seconds(10));
        await sim.Delay(Seconds(15));
        slow.Machine.Disk.Fault = DiskFault.None;
        await sim.Delay(Seconds(1));
        foreach (var link in sim.Network.LinksOf(leader.Machine))
            link.Fault = LinkFault.DropsLarge;
        await cluster.RequireWriteAsync([cluster.Followers[1]], Seconds(40), bytes: 1500);
    }

    [Scenario]
    public static async Task A_leader_that_sends_only_small_messages_gives_way_although_a_voter_waits_for_its_snapshot(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim);
        var (leader, behind, current) = (cluster.Leader, cluster.Followers[0], cluster.Followers[1]);
        behind.Machine.Kill();
        await cluster.RequireWriteAsync([leader], Seconds(10), bytes: 5000);
        await leader.CallAsync(group => group.TakeSnapshotAsync());
        foreach (var link in sim.Network.LinksOf(leader.Machine))
            link.Fault = LinkFault.DropsLarge;
        await behind.StartAsync();
        await cluster.RequireWriteAsync([current], Seconds(50), bytes: 1500);
    }

    [Scenario]
    public static async Task A_leader_that_sends_only_small_messages_gives_way_although_it_reaches_only_one_voter(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim);
        var (leader, followers) = (cluster.Leader, cluster.Followers);
        await cluster.RequireWriteAsync([leader], Seconds(10));
        sim.Network[leader.Machine, followers[0].Machine].Fault = LinkFault.Cut;
        sim.Network[leader.Machine, followers[1].Machine].Fault = LinkFault.DropsLarge;
        await cluster.RequireWriteAsync([followers[1]], Seconds(50), bytes: 1500);
    }

    /// <summary>The retries to the two followers never pause together.</summary>
    [Scenario]
    public static async Task A_leader_that_sends_only_small_messages_gives_way_while_a_follower_restarts(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim);
        var (leader, followers) = (cluster.Leader, cluster.Followers);
        followers[1].Machine.Kill();
        foreach (var link in sim.Network.LinksOf(leader.Machine))
            link.Fault = LinkFault.DropsLarge;
        await cluster.TryWriteAsync([leader], Ms(2500), bytes: 1_000_000);
        await followers[1].StartAsync();
        await cluster.RequireWriteAsync(followers, Seconds(120), bytes: 1500);
    }

    /// <summary>The messages to both followers have failed, but their retries arrive. So the leader must not give way.</summary>
    [Scenario]
    public static async Task A_large_write_crosses_a_slow_link_while_the_followers_restart(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim);
        var (leader, history) = (cluster.Leader, cluster.Groups[cluster.FirstGroup].History);
        sim.Network.Megabits = 1;
        var id = history.BeginWrite(LargeBytes);
        _ = leader.CallAsync(group => group.ProposeAsync(LedgerTable.Write(id, LargeBytes)).AsTask());
        foreach (var follower in cluster.Followers)
        {
            await sim.Delay(Seconds(4));
            follower.Machine.Kill();
            await sim.Delay(Seconds(2));
            await follower.StartAsync();
        }

        await cluster.RequireWriteAsync(cluster.Followers, Seconds(120));
        sim.Require(history.Contains(id), "The large write was not applied.");
    }

    [Scenario]
    public static async Task A_leader_with_a_hanging_disk_gives_way(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim);
        cluster.Leader.Machine.Disk.Fault = DiskFault.Hangs;
        await cluster.RequireWriteAsync(cluster.Followers, Seconds(10));
    }

    [Scenario]
    public static async Task A_leader_with_a_hanging_disk_gives_way_although_it_reaches_only_one_voter(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim);
        var (leader, followers) = (cluster.Leader, cluster.Followers);
        leader.Machine.Disk.Fault = DiskFault.Hangs;
        sim.Network[leader.Machine, followers[0].Machine].Fault = LinkFault.Cut;
        await sim.Delay(Seconds(3));
        await cluster.RequireWriteAsync(followers, Seconds(30));
    }

    /// <summary>A leader appends nothing until it has applied its first entry, so no flush of its log shows the fault.</summary>
    [Scenario]
    public static async Task A_leader_whose_disk_hangs_before_it_has_applied_an_entry_gives_way(Simulation sim)
    {
        var cluster = new Cluster(sim, new());
        Member? hanging = null;
        await Task.WhenAll(cluster.Members.Select(member => member.StartAsync()));
        foreach (var member in cluster.Members)
        {
            var group = member.Read(group => group);
            member.Machine.Disk.Flushing += () =>
            {
                if (hanging is null && group.Started?.Engine.Leader == member.Id)
                    (hanging, member.Machine.Disk.Fault) = (member, DiskFault.Hangs);
            };
        }

        sim.Require(await sim.UntilAsync(Seconds(5), () => hanging is not null), "No leader has flushed outside its log.");
        await cluster.RequireWriteAsync([.. cluster.Members.Where(member => member != hanging)], Seconds(10));
    }

    private static async Task FoundFarApartAsync(Simulation sim, Cluster cluster)
    {
        MoveFirstAway(sim, cluster);
        await Task.WhenAll(cluster.Members.Select(member => member.StartAsync()));
        await cluster.RequireWriteAsync([cluster["A"]], Seconds(30));
    }

    /// <summary>A needs both answers in one round, and each needs another time limit.</summary>
    private static void MoveFirstAway(Simulation sim, Cluster cluster)
    {
        var (a, b, c) = (cluster["A"].Machine, cluster["B"].Machine, cluster["C"].Machine);
        sim.Network[a, b].RoundTrip = sim.Network[b, a].RoundTrip = Ms(250);
        sim.Network[a, c].RoundTrip = sim.Network[c, a].RoundTrip = Ms(450);
    }

    private static async Task LoseLeaderAsync(Simulation sim, TimeSpan flush, TimeSpan roundTrip, TimeSpan limit)
    {
        var cluster = await Cluster.StartAsync(sim);
        var (leader, followers) = (cluster.Leader, cluster.Followers);
        new Conditions(flush, roundTrip, 1000, 0).Apply(sim);
        await cluster.RequireWriteAsync([leader], limit);
        leader.Machine.Kill();
        await cluster.RequireWriteAsync(followers, limit);
    }
}
