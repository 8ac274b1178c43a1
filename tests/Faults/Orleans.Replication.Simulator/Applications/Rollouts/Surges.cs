using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Leaving;

namespace Orleans.Replication.Simulator.Applications;

internal enum DiskMode
{
    Default,
    Disposable,
}

internal enum KilledVoter
{
    Follower,
    Leader,
}

/// <summary>Votes go to silos that stay (SAFETY 39), and move no more than they must.</summary>
internal static class Surges
{
    private static readonly TimeSpan PeerShutdownTimeout = new RaftReplicationOptions().PeerShutdownTimeout;

    [Scenario]
    public static async Task All_old_silos_stop_beside_new_ones_and_lose_no_save(Simulation sim, DiskMode mode)
    {
        var template = new PodTemplate { IsDisposable = mode == DiskMode.Disposable };
        var fleet = await Fleet.StartAsync(sim, template, voters: sim.Seed % 2 == 0 ? 5 : 3);
        var old = fleet.Pods.ToList();
        await ChangeAsync(fleet);
        var added = await fleet.SurgeAsync(old.Count, template);

        await fleet.DeleteAsync(old);

        await fleet.RequireDataAsync();
        await RequireSavesAsync(fleet);
        if (mode == DiskMode.Disposable)
            sim.Require(fleet.HasVoters(added) && fleet.HasMembers(added), "Old silos are still members.");
    }

    [Scenario]
    public static async Task The_rollout_that_first_sets_the_option_keeps_the_majority(Simulation sim)
    {
        var fleet = await Fleet.StartAsync(sim);
        var old = fleet.Pods.ToList();
        await fleet.SurgeAsync(3, new() { IsDisposable = true });

        await fleet.DeleteAsync(old);

        await fleet.RequireDataAsync();
    }

    /// <summary>The leader still counts the killed voter as alive, or is itself the killed one.</summary>
    [Scenario]
    public static async Task A_voter_that_stops_just_after_a_kill_hands_over(Simulation sim, KilledVoter killed)
    {
        var fleet = await Fleet.StartAsync(sim);
        await fleet.SurgeAsync(2);
        var old = fleet.Pods.Take(3).OrderBy(pod => pod == fleet.Leader == (killed == KilledVoter.Follower)).ToList();

        old[0].Kill();
        await fleet.DeleteAsync(old.Take(2));

        await fleet.RequireDataAsync();
    }

    [Scenario]
    public static async Task A_rolling_restart_moves_no_vote_and_waits_for_no_silo(Simulation sim)
    {
        var fleet = await Fleet.StartAsync(sim);
        var voters = fleet.Pods.ToList();
        await fleet.SurgeAsync(1);
        foreach (var pod in voters)
        {
            var time = await pod.StopAsync();
            sim.Require(time < Seconds(1.5), $"The stop of {pod} has taken {time}.");
            pod.Start();
            await fleet.RequireReadyAsync(pod);
        }

        sim.Require(fleet.HasVoters(voters) && !sim.Counts.ContainsKey("promotions"), "A vote has moved.");
    }

    [Scenario]
    public static async Task A_stop_of_all_moves_no_vote(Simulation sim, DiskMode mode)
    {
        var template = new PodTemplate { IsDisposable = mode == DiskMode.Disposable };
        var fleet = await Fleet.StartAsync(sim, template);
        var voters = fleet.Pods.ToList();
        await fleet.SurgeAsync(2, template);

        await StopInTurnAsync(fleet, Ms(100));
        voters.ForEach(pod => pod.Start());

        await fleet.RequireReadyAsync(voters);
        sim.Require(fleet.HasVoters(voters), "A vote has moved.");
        await fleet.RequireDataAsync();
    }

    [Scenario]
    public static async Task After_a_slow_stop_of_all_a_former_voter_names_the_voters_that_it_needs(Simulation sim)
    {
        var fleet = await Fleet.StartAsync(sim);
        var former = fleet.Pods.Take(2).ToList();
        var later = await fleet.SurgeAsync(2);
        await StopInTurnAsync(fleet, Seconds(4));

        former.ForEach(pod => pod.Start());
        await sim.Delay(Seconds(20));

        // The first silo has stopped as a voter, so it learns the present ones from the second.
        var needed =
            former[0].Read(services => services.GetRequiredKeyedService<Groups.IGroupClient>(ReplicationGroups.Default).Members)!;
        sim.Require(needed.StartsWith("2 of the voters", StringComparison.Ordinal), needed);
        sim.Require(later.Exists(pod => needed.Contains($"{pod.Node.Address}/tcp/", StringComparison.Ordinal)), needed);
        fleet.Pods.Except(former).ToList().ForEach(pod => pod.Start());
        await fleet.RequireDataAsync();
    }

    [Scenario]
    public static async Task A_spare_whose_disk_stays_is_preferred(Simulation sim)
    {
        var disposable = new PodTemplate { IsDisposable = true };
        var fleet = await Fleet.StartAsync(sim, disposable);
        var old = fleet.Pods.ToList();
        await fleet.SurgeAsync(2, disposable);
        var lasting = await fleet.SurgeAsync(1);
        await fleet.SurgeAsync(1, disposable);

        await fleet.DeleteAsync(old[0]);

        sim.Require(fleet.HasVoters([.. old.Skip(1), .. lasting]), "A disposable spare has the vote.");
    }

    [Scenario]
    public static async Task Without_ReplaceDeadVoters_the_votes_stay_on_their_volumes(Simulation sim)
    {
        var fleet = await Fleet.StartAsync(sim, configure: options => options.ReplaceDeadVoters = false);
        var voters = fleet.Pods.ToList();
        var learners = await fleet.SurgeAsync(2, new() { IsDisposable = true });
        sim.Warnings = [];

        await Task.WhenAll(voters.Take(2).Select(pod => pod.StopAsync()));
        voters.Take(2).ToList().ForEach(pod => pod.Start());
        await fleet.RequireReadyAsync(fleet.Pods);
        await fleet.DeleteAsync(learners);

        sim.Require(fleet.HasVoters(voters) && fleet.HasMembers(voters), "A vote has moved, or a learner has not left.");
        sim.Require(!sim.Warnings.Exists(NamesOption), string.Join('\n', sim.Warnings));
    }

    [Scenario]
    public static async Task One_warning_names_the_option_only_if_a_silo_does_not_return(Simulation sim)
    {
        var fleet = await Fleet.StartAsync(sim, configure: options => options.DeadVoterGracePeriod = Seconds(20));
        await fleet.SurgeAsync(3);
        sim.Warnings = [];
        var first = fleet.Pods.Take(3).ToList();
        await Task.WhenAll(first.Select(pod => pod.StopAsync()));
        first.ForEach(pod => pod.Start());
        await sim.Delay(Seconds(30));
        sim.Require(sim.Counts.ContainsKey("demotions") && !sim.Warnings.Exists(NamesOption), string.Join('\n', sim.Warnings));

        await fleet.DeleteAsync(fleet.Pods.Where(pod => pod.Replica()!.HasVote));
        await sim.Delay(Seconds(30));
        await fleet.DeleteAsync(fleet.Leader);
        await sim.Delay(Seconds(10));

        sim.Require(sim.Warnings.Count(NamesOption) == 1, string.Join('\n', sim.Warnings));
    }

    [Scenario]
    public static async Task The_voters_wait_for_a_silo_whose_stop_is_delayed(Simulation sim)
    {
        var fleet = await Fleet.StartAsync(sim);
        var slow = fleet.Pods[2];
        slow.Template = new() { More = StopHook.At(StopPlace.HostedService, _ => Task.Delay(Seconds(8))) };
        await slow.StopAsync();
        slow.Start();
        await fleet.RequireReadyAsync(slow);
        await ChangeAsync(fleet);

        await StopInTurnAsync(fleet, TimeSpan.Zero);

        fleet.Pods.ToList().ForEach(pod => pod.Start());
        await fleet.RequireReadyAsync(fleet.Pods);
        await RequireSavesAsync(fleet);
    }

    /// <summary>Hosts in one process get the signal together, but the program stops one after the other.</summary>
    [Scenario]
    public static async Task The_waits_of_hosts_that_stop_in_order_do_not_add_up(Simulation sim)
    {
        var fleet = await Fleet.StartAsync(sim, voters: 5);
        fleet.Pods.ToList().ForEach(Signal);

        var first = await fleet.Pods[0].StopAsync();
        var second = await fleet.Pods[1].StopAsync();

        sim.Require(first > PeerShutdownTimeout / 2 && first < 1.25 * PeerShutdownTimeout, $"The first stop has taken {first}.");
        sim.Require(second < Seconds(5), $"The second stop has taken {second}.");
    }

    [Scenario]
    public static async Task A_silo_that_never_ends_its_stop_delays_no_later_restart(Simulation sim)
    {
        var fleet = await Fleet.StartAsync(sim);
        Signal(fleet.Pods[0]);
        await sim.Delay(1.25 * PeerShutdownTimeout);

        var time = await fleet.Pods[1].StopAsync();

        sim.Require(time < Seconds(1.5), $"The stop has taken {time}.");
        await fleet.RequireDataAsync();
    }

    [Scenario]
    public static async Task A_build_that_fails_its_start_gets_no_free_vote(Simulation sim)
    {
        var fleet = await StartWithFreeVoteAsync(sim);

        var failing = fleet.Add(new() { Startup = Startup.Throws });
        await sim.Delay(2 * SiloLifetime.StartPatience);

        var role = fleet.MembersOf().FirstOrDefault(member => member.Id == failing.Id)?.Role;
        sim.Require(role == RaftMemberRole.Learner, $"Its role is '{role}'.");
        await fleet.RequireDataAsync();
    }

    [Scenario]
    public static async Task A_startup_task_that_waits_for_its_own_vote_ends(Simulation sim)
    {
        var fleet = await StartWithFreeVoteAsync(sim);

        var waiting = fleet.Add(new() { Startup = Startup.WaitsForVote });

        sim.Require(
            await sim.UntilAsync(1.5 * SiloLifetime.StartPatience, () => waiting.Node.IsServing), "The start does not end.");
    }

    [Scenario]
    public static async Task A_start_that_hangs_never_gets_the_vote_of_a_stopping_silo(Simulation sim)
    {
        var fleet = await Fleet.StartAsync(sim, new() { IsDisposable = true });
        var voters = fleet.Pods.ToList();
        fleet.Add(new() { IsDisposable = true, Startup = Startup.Hangs });
        await sim.Delay(1.5 * SiloLifetime.StartPatience);

        var time = await voters[0].StopAsync();

        sim.Require(time < Seconds(30), $"The stop has taken {time}.");
        sim.Require(await sim.UntilAsync(Seconds(5), () => fleet.HasVoters(voters)), "A vote has moved.");
    }

    private static bool NamesOption(string warning) =>
        warning.Contains(nameof(RaftReplicationOptions.DisposableDataDirectory), StringComparison.Ordinal);

    /// <summary>Raises <c>ApplicationStopping</c>, and does not stop the host.</summary>
    private static void Signal(Pod pod)
    {
        pod.Node.EndsWithApplication = false;
        pod.Read(services =>
        {
            services.GetRequiredService<IHostApplicationLifetime>().StopApplication();
            return true;
        });
    }

    private static Task StopInTurnAsync(Fleet fleet, TimeSpan pause) => Task.WhenAll(fleet.Pods.Select(async (pod, i) =>
    {
        await fleet.Sim.Delay(i * pause);
        await pod.StopAsync();
    }));

    private static async Task<Fleet> StartWithFreeVoteAsync(Simulation sim)
    {
        var fleet = await Fleet.StartAsync(sim, configure: options => options.DeadVoterGracePeriod = Seconds(3));
        await fleet.DeleteAsync(fleet.Pods[0]);
        await sim.Delay(Seconds(6));
        return fleet;
    }

    private static IEnumerable<IVisitor> Savers(IServiceProvider services) =>
        Enumerable.Range(0, 24).Select(number => VisitorGrain.In(services, $"{VisitorGrain.Saver}{number}"));

    /// <summary>Makes changes that the grains save only at their deactivation.</summary>
    private static async Task ChangeAsync(Fleet fleet) => fleet.Sim.Require(
        await fleet.Deployment.TryCallAsync(
            services => Task.WhenAll(Savers(services).Select(grain => grain.Change(both: false)))) is null,
        "The grains do not answer.");

    private static async Task RequireSavesAsync(Fleet fleet)
    {
        await fleet.Sim.Delay(Seconds(5));
        var notes = await fleet.Deployment.CallAsync(services => Task.WhenAll(Savers(services).Select(grain => grain.ReadNotes())));
        fleet.Sim.Require(notes.All(number => number == 1), $"{notes.Count(number => number != 1)} saves were lost.");
    }
}
