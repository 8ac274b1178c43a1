using Orleans.Configuration;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>A documented setting raises no alarm in a healthy cluster. A wrong one does.</summary>
internal static class QuietSettings
{
    public enum SwitchedOff
    {
        Nothing,
        RaftDirectory,
        ActivationLease,
        VotesAgainstLostProcesses,
        GatewayTokens,
        FreeDiskReserve,
        Admissions,
        Checks,
    }

    [Scenario]
    public static async Task A_part_that_is_switched_off_raises_no_alarm(Simulation sim, SwitchedOff part)
    {
        var settings = Settings.Default(sim) with { Silos = 1, HasNamedDirectory = false, More = silo => SwitchOff(silo, part) };
        var world = new Deployment(sim, settings);
        await world.StartAsync();
        await sim.Delay(Seconds(70));

        var alarm = await world.Silos[0].FindAlarmAsync();

        sim.Require(alarm is null, $"{alarm}");
    }

    [Scenario]
    public static async Task A_member_with_a_wrong_secret_raises_an_alarm_until_it_is_corrected(Simulation sim)
    {
        var settings = Settings.Default(sim);
        var world = new Deployment(sim, settings);
        await world.StartAsync();
        var wrong = world.Silos[2];

        await world.RollOutAsync(With(options => options.ClusterSecret = "the-secret-of-another-cluster"), [wrong]);
        await sim.Delay(Seconds(30));
        foreach (var (silo, named) in new[] { (wrong, world.Silos[0]), (world.Silos[0], wrong) })
        {
            var alarm = await silo.FindAlarmAsync("settings") ?? "no alarm";
            sim.Require(alarm.Contains("ClusterSecret", StringComparison.Ordinal) && alarm.Contains(named.PeerId, StringComparison.Ordinal), alarm);
        }

        // The first step of a change of the secret.
        await world.RollOutAsync(
            With(options => (options.PreviousClusterSecret, options.ClusterSecret) = (options.ClusterSecret, "the-next-secret-of-all-silos")),
            [wrong]);
        await sim.Delay(Seconds(30));
        foreach (var silo in world.Silos)
            sim.Require(await silo.FindAlarmAsync("settings") is null, $"{await silo.FindAlarmAsync("settings")}");

        Settings With(Action<RaftReplicationOptions> change) => settings with { More = silo => silo.Configure(change) };
    }

    private static void SwitchOff(ISiloBuilder silo, SwitchedOff part) => silo
        .Configure<RaftClusteringOptions>(options =>
        {
            options.UseRaftDirectory = part != SwitchedOff.RaftDirectory;
            options.VoteAgainstLostProcesses = part != SwitchedOff.VotesAgainstLostProcesses;
            options.ServeGateways = part == SwitchedOff.GatewayTokens;
        })
        .Configure<RaftReplicationOptions>(options =>
        {
            if (part == SwitchedOff.ActivationLease)
                options.ActivationLease = TimeSpan.Zero;
            if (part == SwitchedOff.FreeDiskReserve)
                options.MinFreeDiskBytes = 0;
            if (part == SwitchedOff.Admissions)
                (options.AutoAdmit, options.ReplaceDeadVoters) = (false, false);
            if (part == SwitchedOff.Checks)
                (options.StrictGrains, options.RefuseBreakingChanges) = (false, false);
        });
}
