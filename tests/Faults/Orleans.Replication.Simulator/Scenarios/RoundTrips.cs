namespace Orleans.Replication.Simulator.Scenarios;

/// <summary>How many round trips in a row a call waits for, while others are under way.</summary>
internal static class RoundTrips
{
    public static readonly TimeSpan Length = Ms(50);

    [Scenario]
    public static async Task A_write_or_a_read_waits_for_one_round_trip(Simulation sim)
    {
        var cluster = await StartAsync(sim);
        foreach (var (role, member) in new[] { ("the leader", cluster.Leader), ("a follower", cluster.Followers[0]) })
        {
            var client = member.Client();
            foreach (var callers in (int[])[1, 16, 100])
            {
                await RequireAsync(sim, $"A write on {role}", _ => client.WriteAsync(), 1.2, callers);
                await RequireAsync(sim, $"A read on {role}", _ => client.ReadAsync(), 1.2, callers);
            }

            await Task.WhenAll(
                RequireAsync(sim, "A write beside reads", _ => cluster.Followers[1].Client().WriteAsync(256), 1.2),
                RequireAsync(sim, $"A read on {role} beside writes", _ => client.ReadAsync(), 1.2));
        }
    }

    [Scenario]
    public static async Task With_five_voters_a_lost_one_adds_no_round_trip(Simulation sim)
    {
        var cluster = await StartAsync(sim, new() { Voters = 5 });
        var (leader, follower, lost) = (cluster.Leader, cluster.Followers[0], cluster.Followers[1]);
        sim.Network[leader.Machine, lost.Machine].RoundTrip = Ms(1);
        await sim.Delay(Seconds(1));
        sim.Network[leader.Machine, lost.Machine].Fault = LinkFault.Cut;
        await RequireAsync(sim, "A read on the leader", _ => leader.Client().ReadAsync(), 1.2);
        await RequireAsync(sim, "A write on the leader", _ => leader.Client().WriteAsync(), 1.2);
        await RequireAsync(sim, "A write on a follower", _ => follower.Client().WriteAsync(), 2.2);
    }

    /// <summary>
    /// With several commands under way, a follower would split the events of its publishers into small batches.
    /// </summary>
    [Scenario]
    public static async Task A_follower_that_only_writes_notices_that_its_link_is_short(Simulation sim)
    {
        var cluster = await StartAsync(sim);
        var follower = cluster.Followers[0];
        await RequireAsync(sim, "A write on a follower", _ => follower.Client().WriteAsync(), 1.2, callers: 1);
        await RequireAsync(sim, "A read on a follower", _ => follower.Client().ReadAsync(), 1.2, callers: 1);
        sim.Require(Depth() > 1, "The link should count as long at first.");
        sim.Network.RoundTrip = Ms(0.1);
        for (var write = 0; write < 8; write++)
            await Task.WhenAll(follower.Client().WriteAsync(), sim.Delay(Ms(100)));
        sim.Require(Depth() == 1, $"The follower allows {Depth()} commands under way.");

        int Depth() => follower.Read(group => group.Started!.Reads.Overlap.Depth);
    }

    /// <summary>A leader waits a millisecond or two for more commands. With such timers, that lasts up to 16.</summary>
    [Scenario]
    public static async Task The_coarse_timers_of_Windows_slow_down_no_writes(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim);
        sim.Network.RoundTrip = Ms(0.5);
        List<string> slower = [];
        foreach (var (callers, pause) in new[] { (1, 0.0), (2, 2), (4, 1), (4, 8), (16, 0), (16, 2), (16, 30), (32, 8) })
        {
            var (fine, coarse) = (await MeanAsync(1), await MeanAsync(15_625_000));
            var text = $"{callers} callers with pauses up to {pause} ms: {fine:F2} ms, and {coarse:F2} ms with coarse timers.";
            sim.Note(text);
            if (coarse > 1.25 * fine)
                slower.Add(text);

            async Task<double> MeanAsync(long timerNanoseconds)
            {
                foreach (var member in cluster.Members)
                    member.Machine.Process!.TimerNanoseconds = timerNanoseconds;
                var (waits, end) = (new List<double>(), sim.Now + Ms(500));
                await Task.WhenAll(Enumerable.Range(0, callers).Select(async _ =>
                {
                    while (sim.Now < end)
                    {
                        var began = sim.Now;
                        sim.Require(await cluster.Leader.Client().WriteAsync(), "A write has failed.");
                        waits.Add((sim.Now - began).TotalMilliseconds);
                        await sim.Delay(Ms(pause * sim.Dice.NextDouble()));
                    }
                }));
                return waits.Average();
            }
        }

        sim.Require(slower.Count == 0, string.Join(' ', slower));
    }

    /// <summary>Starts a cluster whose members have measured long links.</summary>
    public static async Task<Cluster> StartAsync(Simulation sim, Layout? layout = null)
    {
        var cluster = await Cluster.StartAsync(sim, layout);
        sim.Network.RoundTrip = Length;
        await sim.Delay(Seconds(3));
        return cluster;
    }

    /// <summary>Lets each caller call with random pauses, and limits the median of the round trips.</summary>
    public static async Task RequireAsync(Simulation sim, string what, Func<int, Task<bool>> call, double limit, int callers = 16)
    {
        List<double> waits = [];
        await Task.WhenAll(Enumerable.Range(0, callers).Select(async caller =>
        {
            for (var i = 0; i < 12; i++)
            {
                await sim.Delay(Length * 4 * sim.Dice.NextDouble());
                var began = sim.Now;
                sim.Require(await call(caller), $"{what} has failed.");
                waits.Add((sim.Now - began) / Length);
            }
        }));
        var median = waits.Order().ElementAt(waits.Count / 2);
        var text = $"{what}, {callers} callers: {median:F2} round trips.";
        sim.Note(text);
        sim.Require(median <= limit, text);
    }
}
