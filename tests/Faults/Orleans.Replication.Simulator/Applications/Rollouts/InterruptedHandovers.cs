using Microsoft.Extensions.DependencyInjection;

namespace Orleans.Replication.Simulator.Applications;

internal enum StallMoment
{
    BeforeTheStop,
    AtThePromotion,
    AtTheDemotion,
}

/// <summary>A handover of votes (SAFETY 39) meets silent silos, a host without time left, or an operator.</summary>
internal static class InterruptedHandovers
{
    private static readonly PodTemplate Disposable = new() { IsDisposable = true };

    [Scenario]
    public static async Task An_only_voter_waits_for_a_paused_spare_and_then_leaves(Simulation sim, StallMoment moment)
    {
        var fleet = await Fleet.StartAsync(sim, Disposable, voters: 1);

        var added = await ReplaceAllAsync(fleet, StallKind.Pause, moment, Seconds(6));

        sim.Require(fleet.HasMembers(added), "The old silo is still a member.");
    }

    [Scenario]
    public static async Task Three_disposable_voters_wait_for_silent_spares(Simulation sim, StallKind kind) =>
        await ReplaceAllAsync(await Fleet.StartAsync(sim, Disposable), kind, StallMoment.AtThePromotion, Seconds(10));

    [Scenario]
    public static async Task The_rollout_that_first_sets_the_option_waits_for_paused_spares(Simulation sim, StallMoment moment) =>
        await ReplaceAllAsync(await Fleet.StartAsync(sim), StallKind.Pause, moment, Seconds(10));

    [Scenario]
    public static async Task A_stop_of_all_does_not_wait_for_a_dead_learner(Simulation sim)
    {
        var fleet = await Fleet.StartAsync(sim, configure: options => options.DeadVoterGracePeriod = Seconds(5));
        var voters = fleet.Pods.ToList();
        var learner = (await fleet.SurgeAsync(1))[0];
        learner.Kill();
        await sim.Delay(Seconds(60));

        var times = await Task.WhenAll(voters.Select(pod => pod.StopAsync()));

        sim.Require(times.Max() < Seconds(10), $"The stop has taken {times.Max()}.");
    }

    /// <summary>As with a web request that stays open.</summary>
    [Scenario]
    public static async Task A_silo_leaves_although_a_hosted_service_has_used_up_the_time_of_the_host(Simulation sim)
    {
        var slow = Disposable with { More = StopHook.At(StopPlace.HostedService, _ => Task.Delay(Seconds(31))) };
        var fleet = await Fleet.StartAsync(sim, slow);
        await fleet.SurgeAsync(1, Disposable);

        await fleet.DeleteAsync(fleet.Pods[0]);

        sim.Require(await sim.UntilAsync(Seconds(5), () => fleet.HasMembers(fleet.Pods)), "The old silo is still a member.");
    }

    [Scenario]
    public static async Task Four_voters_of_an_interrupted_handover_become_three(Simulation sim)
    {
        var fleet = await Fleet.StartAsync(sim);
        var voters = fleet.Pods.ToList();
        await fleet.SurgeAsync(1, Disposable);
        var stopping = voters.FindAll(pod => pod != fleet.Leader);

        var promotion = fleet.Moves.NextAsync(isPromotion: true);
        stopping.ForEach(pod => sim.Spawn(pod.StopAsync));
        await promotion;
        await sim.Delay(Ms(50));
        sim.Require(Fleet.Groups.Any(group => CountVoters(fleet, group) == 4), "The handover is not halfway.");
        fleet.Pods.ToList().ForEach(pod => pod.Kill());
        await sim.Delay(Seconds(50));
        fleet.Pods.ToList().ForEach(pod => pod.Start());
        await fleet.RequireReadyAsync(fleet.Pods);

        sim.Require(await sim.UntilAsync(Seconds(20), () => fleet.HasVoters(voters)), "The disposable silo has kept its vote.");
        await fleet.RequireDataAsync();
    }

    [Scenario]
    public static async Task An_operator_has_the_grace_period_between_the_fourth_voter_and_the_fifth(Simulation sim)
    {
        var fleet = await Fleet.StartAsync(sim, configure: options => options.DeadVoterGracePeriod = Seconds(40));
        var added = await fleet.SurgeAsync(3);

        await ChangeAsync(fleet, group => group.PromoteAsync(added[0].Id));
        await ChangeAsync(fleet, group => group.TransferLeadershipAsync());
        await sim.Delay(Seconds(30));
        await ChangeAsync(fleet, group => group.PromoteAsync(added[1].Id));
        await sim.Delay(Seconds(50));
        sim.Require(CountVoters(fleet) == 5, $"{CountVoters(fleet)} silos vote.");

        await ChangeAsync(fleet, group => group.PromoteAsync(added[2].Id));
        sim.Require(await sim.UntilAsync(Seconds(50), () => CountVoters(fleet) == 5), "Six silos still vote.");
    }

    private static int CountVoters(Fleet fleet, string group = ReplicationGroups.Default) =>
        fleet.MembersOf(group).Count(member => member.Role == RaftMemberRole.Voter);

    private static Task<bool> ChangeAsync(Fleet fleet, Func<RaftGroup, Task> change) => fleet.Pods[0].Node.CallAsync(async services =>
    {
        await change(services.GetRequiredService<IReplicationHost>().GetGroup(ReplicationGroups.Default));
        return true;
    });

    /// <summary>Replaces all silos and their disks, while the new ones are silent for some time.</summary>
    private static async Task<List<Pod>> ReplaceAllAsync(Fleet fleet, StallKind kind, StallMoment moment, TimeSpan time)
    {
        var old = fleet.Pods.ToList();
        var added = await fleet.SurgeAsync(old.Count, Disposable);
        await Task.WhenAll(StallAsync(), fleet.DeleteAsync(old));
        await fleet.RequireDataAsync();
        return added;

        async Task StallAsync()
        {
            if (moment != StallMoment.BeforeTheStop)
                await fleet.Moves.NextAsync(isPromotion: moment == StallMoment.AtThePromotion);
            await fleet.StallAsync(kind, added, time);
        }
    }
}
