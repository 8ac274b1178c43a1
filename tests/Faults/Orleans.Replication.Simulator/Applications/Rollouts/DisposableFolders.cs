using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Discovery;
using Orleans.Replication.Cluster.Leaving;
using Orleans.Replication.Model;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Silos whose disks are discarded found no empty cluster, keep their last copy (SAFETY 40), and get no shards.</summary>
internal static class DisposableFolders
{
    private const string Option = nameof(RaftReplicationOptions.DisposableDataDirectory);

    private static readonly PodTemplate Disposable = new() { IsDisposable = true };
    private static readonly PodTemplate MayFound =
        Disposable with { Configure = options => options.RequireExistingCluster = false };

    [Scenario]
    public static async Task After_the_loss_of_all_disks_new_silos_found_nothing(Simulation sim)
    {
        var fleet = await Fleet.StartAsync(sim);
        fleet.Pods.ToList().ForEach(pod => pod.Kill());
        await fleet.DeleteAsync(fleet.Pods);

        // The other two must not count the first ones as founders.
        List<Pod> added = [fleet.Add(), fleet.Add(), fleet.Add(), fleet.Add(MayFound), fleet.Add(MayFound)];
        await sim.Delay(Seconds(60));

        sim.Require(added.TrueForAll(pod => pod.Stays && !pod.Node.IsServing), "A silo serves, or has ended.");
        sim.Require(WaitsFor(added[0]).Contains("RequireExistingCluster", StringComparison.Ordinal), WaitsFor(added[0]));
    }

    [Scenario]
    public static async Task A_removed_silo_joins_as_a_new_one_and_then_deletes_its_former_files(Simulation sim)
    {
        var (fleet, removed) = await RemoveOneAsync(sim, voters: 3);
        var former = removed.Id;
        sim.Warnings = [];

        removed.Start();
        await fleet.RequireReadyAsync(removed);

        sim.Require(removed.Id != former && fleet.HasMembers(fleet.Pods), "The former silo is still a member.");
        sim.Require(SetAsideFolder.FindAll(removed.Folder) is [], "The former files stay.");
        sim.Require(await removed.Node.FindAlarmAsync("set-aside") is null, "It has an alarm.");
        sim.Require(!sim.Warnings.Exists(warning => warning.Contains("set-aside", StringComparison.Ordinal)), "It has warned.");
        await fleet.RequireDataAsync();
    }

    /// <summary>Follows <c>docs/repair/set-aside.md</c>.</summary>
    [Scenario]
    public static async Task A_lost_cluster_is_recovered_from_the_files_that_were_set_aside(Simulation sim)
    {
        var fleet = await Fleet.StartAsync(sim, MayFound);
        var removed = fleet.Pods[0];
        var former = removed.Id;
        await fleet.SurgeAsync(1, Disposable);
        var acknowledged = fleet.Acknowledged;
        await removed.StopAsync();
        await LoseOthersAsync(fleet, removed);
        removed.Start();
        await sim.Delay(Seconds(30));
        sim.Require(!removed.Node.IsServing, "The silo serves.");
        sim.Require(WaitsFor(removed).Contains("set-aside-1", StringComparison.Ordinal), WaitsFor(removed));
        sim.Require(removed.Read(services => services.GetRequiredService<SetAsideWatch>().Problem) is not null, "It has no alarm.");

        removed.Kill();
        var copy = sim.PathOf("copy");
        Directory.Move(SetAsideFolder.FindAll(removed.Folder).Single().FullName, copy);
        await fleet.Terminal.RequireAsync($"recover --data {copy} --all --i-accept-data-loss");
        Directory.Delete(removed.Folder, recursive: true);
        Directory.Move(copy, removed.Folder);
        removed.Start(former);

        fleet.AcceptLossAfter(acknowledged);
        await fleet.RequireDataAsync();
        await fleet.SurgeAsync(2, Disposable);
        sim.Require(await sim.UntilAsync(Seconds(20), () => fleet.HasVoters(fleet.Pods)), "The new silos do not vote.");
    }

    [Scenario]
    public static async Task Files_of_another_cluster_stay_also_after_a_second_removal(Simulation sim)
    {
        var (fleet, removed) = await RemoveOneAsync(sim, voters: 1);
        await LoseOthersAsync(fleet, removed);
        removed.Start();
        await fleet.SurgeAsync(1, MayFound);
        await RequireKeptAsync(fleet, removed);

        await removed.StopAsync();
        sim.Require(SetAsideFolder.IsMarked(removed.Folder), "The silo has not left again.");
        removed.Start();

        await RequireKeptAsync(fleet, removed);
        Directory.Delete(SetAsideFolder.FindAll(removed.Folder).Single().FullName, recursive: true);
        await fleet.Deployment.WaitForAsync([removed.Node], "set-aside");
    }

    [Scenario]
    public static async Task A_move_to_shards_and_a_disposable_silo_exclude_each_other(Simulation sim)
    {
        const string Move = "move storage/Default --shards 2 --yes";
        var fleet = await Fleet.StartAsync(sim);
        var disposable = await fleet.SurgeAsync(1, Disposable);
        foreach (var pod in (Pod[])[fleet.Pods[0], disposable[0]])
        {
            var reply = await fleet.Terminal.RunAsync($"{Move} --at {pod.Node.Address}:{Silos.SiloCluster.Port}");
            sim.Require(!reply.IsDone && reply.Says(Option) && reply.Says(disposable[0].Id), $"{reply}");
        }

        await fleet.DeleteAsync(disposable);
        await fleet.Terminal.RequireAsync(Move);
        var refused = fleet.Add(Disposable).Node;

        sim.Require(await sim.UntilAsync(Seconds(60), () => refused.LastExit is not null), "The silo has started.");
        var error = refused.LastExit!;
        sim.Require(error.Contains($"{Option} is set, but the cluster has the shard set", StringComparison.Ordinal), error);
        await fleet.RequireDataAsync();
    }

    private static async Task RequireKeptAsync(Fleet fleet, Pod pod)
    {
        await fleet.RequireReadyAsync(pod);
        await fleet.Sim.Delay(Seconds(5));
        var alarm = await pod.Node.FindAlarmAsync("set-aside") ?? "There is no alarm.";
        fleet.Sim.Require(alarm.Contains("set-aside-1' stays", StringComparison.Ordinal), alarm);
        fleet.Sim.Require(alarm.Contains("another cluster", StringComparison.Ordinal), alarm);
        fleet.Sim.Require(SetAsideFolder.FindAll(pod.Folder).Count == 1, alarm);
    }

    private static string WaitsFor(Pod pod) =>
        pod.Read(services => services.GetRequiredService<SiloDiscovery>().WaitsFor) ?? "It does not wait.";

    /// <returns>A former voter that has left at its stop, and still has its disk.</returns>
    private static async Task<(Fleet Fleet, Pod Removed)> RemoveOneAsync(Simulation sim, int voters)
    {
        var fleet = await Fleet.StartAsync(sim, Disposable, voters);
        await fleet.SurgeAsync(1, Disposable);
        await fleet.Pods[0].StopAsync();
        return (fleet, fleet.Pods[0]);
    }

    private static Task LoseOthersAsync(Fleet fleet, Pod kept)
    {
        var others = fleet.Pods.Where(pod => pod != kept).ToList();
        others.ForEach(pod => pod.Kill());
        return fleet.DeleteAsync(others);
    }
}
