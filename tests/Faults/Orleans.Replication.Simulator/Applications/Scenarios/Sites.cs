using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Zones and standbys, as an operator sees them.</summary>
internal static class Sites
{
    [Scenario]
    public static async Task A_cluster_is_recovered_from_its_standby(Simulation sim)
    {
        var world = await StartAsync(sim, settings => settings with { HasStandby = true });
        var (silos, standby) = (world.Deployment.Silos, world.Deployment.Silos[^1]);
        await world.Deployment.WaitForAsync(silos, "standby", "shards");
        var grains = await standby.CallAsync(services => services.GetRequiredService<IGrainFactory>().GetGrain<IManagementGrain>(0)
            .GetDetailedGrainStatistics(hostsIds: [services.GetRequiredService<ILocalSiloDetails>().SiloAddress]));
        var hosted = grains.FirstOrDefault(grain =>
            !grain.GrainId.IsSystemTarget() && !grain.GrainType.StartsWith("Orleans.Runtime", StringComparison.Ordinal));
        sim.Require(hosted is null, $"The standby runs {hosted?.GrainId}.");
        var promotion = await world.Terminal.RunAsync($"members promote {standby.PeerId}");
        sim.Require(!promotion.IsDone && promotion.Says("is a standby"), $"{promotion}");
        await sim.Delay(Seconds(2));
        foreach (var silo in silos.SkipLast(1))
            silo.Wipe();
        await standby.StopAsync();

        // A missing shard is named, and a second run continues the first.
        var (shard, aside) = (Path.Combine(standby.Machine.Folder, "groups", "s.1"), world.Terminal.NewFile());
        Directory.Move(shard, aside);
        var partial = await world.Terminal.RunAsync($"recover --data {standby.Machine.Folder} --all --i-accept-data-loss");
        sim.Require(!partial.IsDone && partial.Says("'s.1' was not recovered"), $"{partial}");
        Directory.Move(aside, shard);
        await world.Terminal.RequireAsync($"recover --data {standby.Machine.Folder} --all --i-accept-data-loss");
        await standby.StartAsync();
        await world.Users.CheckAsync(wakesAll: true);
        await Task.WhenAll(silos.SkipLast(1).Select(silo => silo.StartAsync()));
        await world.Terminal.RequireAsync($"can-stop {standby.PeerId} --destroy --wait 5m");
        standby.Wipe();
        await world.Users.CheckAsync(wakesAll: true);
    }

    [Scenario]
    public static async Task A_standby_shows_and_checks_values_although_it_runs_no_grain(Simulation sim)
    {
        var world = new ApplicationWorld(sim, Settings.Default(sim) with { Silos = 4, HasStandby = true }, []);
        await world.StartAsync();
        var (at, file) = ($"--at {world.Deployment.Seeds.Last()}", world.Terminal.NewFile());
        var row = new Row(world.Deployment, world.Findings, Kind.Named("replicated"), "x");
        sim.Require(await row.AddAsync(), $"{row} was not written.");
        var got = await world.Terminal.RequireAsync($"state get {row} {at}");
        sim.Require(got.Says("\"value\""), $"{got}");
        await File.WriteAllTextAsync(file, """{"provider":"storage/Default","grain":"stored/x","name":"stored","value":{"Al":[1]}}""");
        var put = await world.Terminal.RunAsync($"state put {file} --etag none {at}");
        sim.Require(!put.IsDone && put.Says("--unchecked"), $"{put}");
    }

    [Scenario]
    public static async Task A_learner_becomes_a_standby_and_a_voter_never(Simulation sim)
    {
        var world = await StartAsync(sim, settings => settings);
        var (deployment, plain) = (world.Deployment, world.Settings);
        var members = await MembersAsync(deployment.Silos[0], ReplicationGroups.Default);
        var learner = deployment.Silos.Single(silo => members[silo.PeerId] == RaftMemberRole.Learner);
        await RequireRefusedAsync(deployment.Silos.First(silo => silo != learner), "is a voter");

        await RestartAsStandbyAsync(learner);
        await sim.Delay(Seconds(30));
        await deployment.WaitForAsync(deployment.Silos, "ready", "standby", "shards");
        foreach (var shard in (string[])[$"{Settings.Set}.0", $"{Settings.Set}.1"])
            sim.Require(await MembersAsync(learner, shard) is { Count: 4 } all && all[learner.PeerId] == RaftMemberRole.Learner, shard);
        await learner.StopAsync();
        var other = deployment.Silos.First(silo => silo != learner);
        await RequireAlarmAsync(other, "standby", learner.PeerId);
        await world.Terminal.RequireAsync($"members remove {learner.PeerId}");
        await sim.Delay(Seconds(15));
        await deployment.WaitForAsync([other], "standby", "shards");
        sim.Require((await MembersAsync(other, $"{Settings.Set}.0")).Count == 3, "A shard keeps the removed standby.");
        await world.Users.CheckAsync(wakesAll: true);

        async Task RestartAsStandbyAsync(Node silo)
        {
            await silo.StopAsync();
            deployment.Settings = plain with { More = builder => builder.Configure<RaftReplicationOptions>(options => options.Standby = true) };
            await silo.StartAsync();
            deployment.Settings = plain;
        }

        async Task RequireRefusedAsync(Node silo, string reason)
        {
            await RestartAsStandbyAsync(silo);
            await deployment.WaitForAsync([silo], "ready");
            sim.Require(silo.LastExit?.Contains(reason, StringComparison.Ordinal) == true, $"{silo} was not refused: {silo.LastExit}");
        }
    }

    [Scenario]
    public static async Task An_alarm_names_the_groups_that_need_a_zone_until_the_votes_have_spread_again(Simulation sim)
    {
        var world = await StartAsync(sim, settings => settings with
        {
            HasZones = true,
            More = silo => silo.Configure<RaftReplicationOptions>(options => options.DeadVoterGracePeriod = Seconds(10)),
        });
        var silos = world.Deployment.Silos;
        await world.Deployment.WaitForAsync(silos, "zones");
        await silos[2].StopAsync();
        await RequireAlarmAsync(silos[1], "zones", "zone-0, 'default', 'g', 's.0', 's.1'");
        await silos[2].StartAsync();
        await world.Deployment.WaitForAsync(silos, "zones");
        silos[0].Wipe();
        silos[3].Wipe();
        await world.Users.CheckAsync(wakesAll: true);
    }

    private static async Task RequireAlarmAsync(Node silo, string tag, string text)
    {
        var wrong = await Patience.RetryAsync(silo.Sim, async () =>
            (await silo.FindAlarmAsync(tag) ?? "There is no alarm.") is var alarm && alarm.Contains(text, StringComparison.Ordinal) ? null : alarm);
        silo.Sim.Require(wrong is null, $"{wrong}");
    }

    private static Task<Dictionary<string, RaftMemberRole>> MembersAsync(Node silo, string group) => silo.CallAsync(services => Task.FromResult(
        services.GetRequiredService<IReplicationHost>().GetGroup(group).GetStatus().Members.ToDictionary(one => one.Id, one => one.Role)));

    private static async Task<ApplicationWorld> StartAsync(Simulation sim, Func<Settings, Settings> change)
    {
        var settings = change(Settings.Default(sim) with { Silos = 4, HasShards = true, Place = Settings.Set });
        var world = new ApplicationWorld(sim, settings, [Kind.Named("stored"), Kind.Named("replicated")]);
        await world.StartAsync();
        return world;
    }
}
