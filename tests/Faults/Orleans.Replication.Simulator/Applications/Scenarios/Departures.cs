using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans.Placement;
using Orleans.Replication.Cli;
using Orleans.Replication.Cluster.Leaving;
using Orleans.Replication.Internals;

namespace Orleans.Replication.Simulator.Applications;

internal enum PlannedAct
{
    Stop,
    Demotion,
    Relocation,
    Removal,
    RemovalOfLeader,
    RemovalByOwnTool,
    RemovalByOwnCode,
    RemovalByOwnGrain,
}

internal enum RemovalDelay
{
    None,
    SlowDisk,
    SlowShardMoves,
}

internal interface IJanitor : IGrainWithIntegerKey
{
    Task RemoveOwnSilo();
}

[PreferLocalPlacement]
internal sealed class JanitorGrain : Grain, IJanitor
{
    public static Task RemoveAsync(IServiceProvider services)
    {
        var host = services.GetRequiredService<IReplicationHost>();
        return host.GetGroup(ReplicationGroups.Default).RemoveAsync(host.PeerId);
    }

    public Task RemoveOwnSilo() => RemoveAsync(ServiceProvider);
}

/// <summary>A running silo leaves, while its grains have changes that they save only at their deactivation.</summary>
internal static class Departures
{
    private static readonly string[] Keys = [.. Enumerable.Range(0, 24).Select(number => $"{VisitorGrain.Saver}{number}")];

    [Scenario]
    public static async Task A_planned_act_loses_no_save(Simulation sim, PlannedAct act)
    {
        var (world, silo) = await StartAsync(sim, leads: act == PlannedAct.RemovalOfLeader);
        var at = act == PlannedAct.RemovalByOwnTool ? silo : OtherThan(silo);
        if (act is PlannedAct.RemovalByOwnCode or PlannedAct.RemovalByOwnGrain)
        {
            await silo.CallAsync(async services =>
            {
                var janitor = services.GetRequiredService<IGrainFactory>().GetGrain<IJanitor>(0);
                await (act == PlannedAct.RemovalByOwnGrain ? janitor.RemoveOwnSilo() : JanitorGrain.RemoveAsync(services));
                return true;
            });
            await RequireEndAsync(silo);
        }
        else if (act >= PlannedAct.Removal)
        {
            var reply = await world.Terminal.RunAsync($"members remove {silo.PeerId} {At(at)}");
            sim.Require(reply.IsDone && !reply.Says("may be lost"), $"{reply}");
            await RequireEndAsync(silo);
        }
        else
        {
            var command = act switch { PlannedAct.Stop => "can-stop", PlannedAct.Demotion => "members demote", _ => "shards --leave" };
            await world.Terminal.RequireAsync($"{command} {silo.PeerId}");
            await silo.StopAsync();
        }

        await RequireSavesAsync(silo);
    }

    [Scenario]
    public static async Task A_stopping_silo_removes_itself_and_loses_no_save(Simulation sim, StopPlace place)
    {
        Task? removal = null;
        var hook = StopHook.At(place, services => removal = RemoveRepeatedlyAsync(services));
        var (_, silo) = await StartAsync(sim, leads: sim.Seed % 2 == 0, more: hook);

        await silo.StopAsync();

        sim.Require(removal is { IsCompletedSuccessfully: true }, $"The removal is {removal?.Status}. {removal?.Exception}");
        await RequireSavesAsync(silo);
        await RequireNoMemberAsync(silo);
    }

    [Scenario]
    public static async Task A_silo_removes_itself_in_a_concurrent_stop(Simulation sim, RemovalDelay delay)
    {
        Task? removal = null;
        var hook = BesideOrleans(services => removal = RemoveRepeatedlyAsync(services));
        var (_, silo) = await StartAsync(sim, leads: sim.Seed % 2 == 0, more: hook);
        if (delay == RemovalDelay.SlowDisk)
            silo.Machine.Disk.FlushTime = Ms(200);
        else if (delay == RemovalDelay.SlowShardMoves)
            SlowDownOthers(silo, flushTime: Ms(100));

        sim.Require(await silo.TryStopAsync(overtime: TimeSpan.Zero), "The stop has not ended in time.");

        sim.Require(removal is { IsCompletedSuccessfully: true }, $"The removal is {removal?.Status}. {removal?.Exception}");
        await RequireSavesAsync(silo);
        await RequireNoMemberAsync(silo);
    }

    [Scenario]
    public static async Task A_concurrent_stop_ends_although_the_shards_move_too_slowly(Simulation sim)
    {
        Task? removal = null;
        var hook = BesideOrleans(services => removal = JanitorGrain.RemoveAsync(services));
        var (_, silo) = await StartAsync(sim, leads: sim.Seed % 2 == 0, more: hook);
        SlowDownOthers(silo, flushTime: Seconds(4));

        sim.Require(await silo.TryStopAsync(overtime: Seconds(15)), "The stop does not end.");

        sim.Require(removal?.Exception?.InnerException is RaftException, $"The removal is {removal?.Status}. {removal?.Exception}");
    }

    [Scenario]
    public static async Task A_silo_that_removes_itself_at_its_stop_can_be_removed_by_an_operator(Simulation sim)
    {
        var (world, silo) = await StartAsync(sim, more: StopHook.At(StopPlace.Active, JanitorGrain.RemoveAsync));

        var reply = await world.Terminal.RunAsync($"members remove {silo.PeerId} {At(OtherThan(silo))}");

        sim.Require(reply.IsDone && !reply.Says("may be lost"), $"{reply}");
        await RequireEndAsync(silo);
        await RequireSavesAsync(silo);
    }

    [Scenario]
    public static async Task A_silo_finishes_its_removal_if_the_removing_silo_is_lost(Simulation sim)
    {
        var (world, silo) = await StartAsync(sim);
        var other = OtherThan(silo);
        var removal = world.Terminal.RunAsync($"members remove {silo.PeerId} {At(other)}");
        while (!await silo.CallAsync(services => Task.FromResult(services.GetRequiredService<Departure>().HasBegun)))
            await sim.Delay(Ms(5));
        world.Terminal.Machine.Kill();
        other.Machine.Kill();
        await removal;
        await other.StartAsync();
        await RequireEndAsync(silo);
    }

    [Scenario]
    public static async Task A_refused_removal_leaves_the_silo_serving(Simulation sim)
    {
        var (world, silo) = await StartAsync(sim, silos: 3);
        await world.Deployment.Silos.Last(other => other != silo).StopAsync();
        var reply = await world.Terminal.RunAsync($"members remove {silo.PeerId} {At(silo)}");
        sim.Require(reply.ExitCode == ExitCodes.Unavailable && reply.Says("not a majority"), $"{reply}");
        await sim.Delay(Seconds(40));
        sim.Require(await silo.FindAlarmAsync("serving") is null && silo.LastExit is null, "The silo has stopped.");
    }

    [Scenario]
    public static async Task A_removal_at_once_does_not_wait_and_reports_the_risk(Simulation sim)
    {
        var (world, silo) = await StartAsync(sim);
        var began = sim.Now;
        var reply = await world.Terminal.RunAsync($"members remove {silo.PeerId} --at-once {At(OtherThan(silo))}");
        sim.Require(reply.IsDone && reply.Says("may be lost") && sim.Now - began < Seconds(3), $"{sim.Now - began}: {reply}");
        await RequireEndAsync(silo);
        await world.Deployment.WaitForAsync([OtherThan(silo)], "shards");
    }

    [Scenario]
    public static async Task A_mistyped_member_is_not_reported_as_removed(Simulation sim)
    {
        var (world, silo) = await StartAsync(sim, silos: 1);
        foreach (var group in (string[])[ReplicationGroups.Default, Settings.Group])
        {
            var reply = await world.Terminal.RunAsync($"members remove {world.Terminal.PeerId} --group {group}");
            sim.Require(reply.IsDone && reply.Says("Nothing was removed"), $"{reply}");
            var call = await Task.WhenAny(silo.CallAsync(async services =>
            {
                await services.GetRequiredService<IReplicationHost>().GetGroup(group).RemoveAsync("typo");
                return true;
            }));
            sim.Require(call.Exception?.InnerException is ArgumentException, $"'typo' was not refused: {call.Exception}");
        }
    }

    /// <summary>An application may ask from several places: at the same time, and again afterwards.</summary>
    private static async Task RemoveRepeatedlyAsync(IServiceProvider services)
    {
        await Task.WhenAll(JanitorGrain.RemoveAsync(services), JanitorGrain.RemoveAsync(services));
        await JanitorGrain.RemoveAsync(services);
    }

    /// <summary>Runs code in a hosted service that stops at the same time as Orleans.</summary>
    private static Action<ISiloBuilder> BesideOrleans(Func<IServiceProvider, Task> run) => silo =>
    {
        silo.Configure<HostOptions>(options => options.ServicesStopConcurrently = true);
        StopHook.At(StopPlace.HostedService, run)(silo);
    };

    /// <summary>Slows down the disks that receive the shards of a silo.</summary>
    private static void SlowDownOthers(Node silo, TimeSpan flushTime)
    {
        foreach (var other in silo.Deployment.Silos.Where(other => other != silo))
            other.Machine.Disk.FlushTime = flushTime;
    }

    private static Node OtherThan(Node silo) => silo.Deployment.Silos.First(other => other != silo);

    private static string At(Node silo) => $"--at {silo.Address}:{Silos.SiloCluster.Port}";

    /// <summary>Requires that the silo has stopped its application, and that no group has it as a member.</summary>
    private static async Task RequireEndAsync(Node silo)
    {
        var running = await Patience.RetryAsync(silo.Sim, () => Task.FromResult(silo.LastExit is null ? silo : null));
        silo.Sim.Require(running is null, "The removed silo keeps running.");
        await RequireNoMemberAsync(silo);
    }

    private static async Task RequireNoMemberAsync(Node silo)
    {
        foreach (var name in (string[])[ReplicationGroups.Default, Settings.Group])
        {
            var isMember = await OtherThan(silo).CallAsync(services =>
                Task.FromResult(services.GetRequiredService<IReplicationHost>().GetGroup(name).IsMember(silo.PeerId)));
            silo.Sim.Require(!isMember, $"The silo is still a member of '{name}'.");
        }
    }

    private static async Task RequireSavesAsync(Node gone)
    {
        await gone.Sim.Delay(Seconds(5));
        var notes = await OtherThan(gone).CallAsync(
            services => Task.WhenAll(Keys.Select(key => VisitorGrain.In(services, key).ReadNotes())));
        gone.Sim.Require(notes.All(number => number == 1), $"{notes.Count(number => number != 1)} saves were lost.");
    }

    /// <returns>A voter with active grains. Only four silos have shards, so that one can leave.</returns>
    private static async Task<(ApplicationWorld World, Node Silo)> StartAsync(
        Simulation sim, bool leads = false, int silos = 4, Action<ISiloBuilder>? more = null)
    {
        var place = silos == 4 ? Settings.Set : ReplicationGroups.Default;
        var settings = Settings.Default(sim) with { Silos = silos, HasShards = silos == 4, Place = place, More = more };
        var world = new ApplicationWorld(sim, settings, []);
        await world.StartAsync();
        await world.Deployment.WaitForAsync(world.Deployment.Silos, "shards");
        var status = await world.Deployment.CallAsync(services =>
            Task.FromResult(services.GetRequiredService<IReplicationHost>().GetGroup(ReplicationGroups.Default).GetStatus()));
        var chosen = status.Members.Where(member => member.Role == RaftMemberRole.Voter)
            .MaxBy(member => member.Id == status.Leader == leads)!;
        var silo = world.Deployment.Silos.Single(one => one.PeerId == chosen.Id);
        var hosted = await silo.CallAsync(async services =>
        {
            var grains = Keys.Select(key => VisitorGrain.In(services, key)).ToList();
            await Task.WhenAll(grains.Select(grain => grain.Change(both: false)));
            return grains.Count(grain => services.GetRequiredService<LocalActivations>().Find(grain.GetGrainId()) is not null);
        });
        sim.Require(hosted > 0, "The silo has no grains.");
        return (world, silo);
    }
}
