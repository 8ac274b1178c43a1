namespace Orleans.Replication.Tests.Providers.GrainDirectories;

/// <summary>The rules of the activation lease in virtual time (SAFETY 16).</summary>
public sealed class LeaseModelTests(ITestOutputHelper output)
{
    private static readonly LeaseFault[] Faults = Enum.GetValues<LeaseFault>();

    [Fact]
    [Trait("Takes", "long")]
    public void No_old_activation_answers_after_a_new_one_under_random_faults()
    {
        var takeovers = 0;
        for (var seed = 0; seed < 50; seed++)
        {
            var model = new LeaseModel(seed);
            takeovers += RunRandomFaults(model, seed);
            Assert.True(model.Violations == 0, $"Seed {seed}: {model.Violations} answers of an old activation.");

            // Whatever happened, the grain is served again without interruption.
            model.Latency = Seconds(0.04);
            model.Run(Seconds(90));
            var unserved = model.UnservedSteps;
            model.Run(Seconds(20));
            Assert.True(model.UnservedSteps == unserved, $"Seed {seed}: the grain is not served at the end.");
        }

        output.WriteLine($"1000 faults, {takeovers} takeovers");
        Assert.InRange(takeovers, 200, 1000);
    }

    [Theory]
    [InlineData(LeaseBreak.LeaderClockIsTwiceAsFast)]
    [InlineData(LeaseBreak.HolderCountsFromTheAnswer)]
    [InlineData(LeaseBreak.NewLeaderKeepsTheTimes)]
    [InlineData(LeaseBreak.ActivationResumesAfterLoss)]
    [InlineData(LeaseBreak.DeadSiloIsReplacedAtOnce)]
    public void The_model_finds_a_broken_rule(LeaseBreak broken) => Assert.Contains(Enumerable.Range(0, 50), seed =>
    {
        var model = new LeaseModel(seed, broken);
        RunRandomFaults(model, seed);
        return model.Violations > 0;
    });

    [Fact]
    public void After_each_of_200_partitions_and_pauses_the_grain_is_served_within_15_seconds()
    {
        LeaseFault[] faults = [LeaseFault.Cut, LeaseFault.Pause, LeaseFault.CutOfLeader, LeaseFault.PauseOfLeader];
        var (model, random, times) = (new LeaseModel(seed: 1), new Random(1), new List<TimeSpan>());
        for (var i = 0; i < 200; i++)
        {
            model.Run(Seconds(5 + (5 * random.NextDouble())));
            times.Add(Assert.NotNull(model.Run(faults[i % faults.Length], Seconds(16))));
        }

        times.Sort();
        output.WriteLine($"served again after {times[0].TotalSeconds} to {times[^1].TotalSeconds} s, median {times[100].TotalSeconds} s");
        Assert.Equal(0, model.Violations);
        Assert.InRange(times[^1], TimeSpan.Zero, Seconds(15));
    }

    [Theory]
    [InlineData(LeaseFault.GroupStalls)]
    [InlineData(LeaseFault.GroupHasNoLeader)]
    public void An_outage_of_the_group_ends_no_lease(LeaseFault fault)
    {
        var model = new LeaseModel(seed: 2);
        model.Run(Seconds(5));
        var token = model.Token;
        for (var seconds = 1; seconds < 40; seconds++)
        {
            model.Run(fault, Seconds(seconds));
            model.Run(Seconds(15));
        }

        Assert.Equal(token, model.Token);
    }

    /// <summary>With flushes of 2 s, a request takes 2 to 4 s, or twice that through a follower.</summary>
    [Theory]
    [InlineData(2)]
    [InlineData(4)]
    public void Leases_grow_with_a_slow_group_until_they_do_not_lapse(int latency)
    {
        var model = new LeaseModel(seed: 3);
        model.Run(Seconds(5));
        model.Latency = Seconds(latency);
        model.Run(Seconds(60));
        var (token, unserved) = (model.Token, model.UnservedSteps);

        model.Run(Seconds(600));

        Assert.Equal((token, unserved), (model.Token, model.UnservedSteps));
        Assert.NotNull(model.Run(LeaseFault.Cut, Seconds(120)));
    }

    private static TimeSpan Seconds(double seconds) => TimeSpan.FromSeconds(seconds);

    /// <returns>The number of faults during which another activation took over.</returns>
    private static int RunRandomFaults(LeaseModel model, int seed)
    {
        var (random, takeovers) = (new Random(seed), 0);
        for (var i = 0; i < 20; i++)
        {
            model.Latency = Seconds(random.Next(4) == 0 ? 3 * random.NextDouble() : 0.04);
            model.Run(Seconds(15 * random.NextDouble()));
            takeovers += model.Run(Faults[random.Next(Faults.Length)], Seconds(30 * random.NextDouble())) is null ? 0 : 1;
        }

        return takeovers;
    }
}
