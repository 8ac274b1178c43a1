using Orleans.Replication.Providers.GrainDirectories;
using static Orleans.Replication.Simulator.Breaks;

namespace Orleans.Replication.Simulator;

/// <summary>One break for each part that keeps calls from failing when a silo stops.</summary>
internal static class StoppingCallBreaks
{
    public static IEnumerable<Break> All => new Break[]
    {
        new("the cache keeps a stopping silo", typeof(StoppingSiloCache), "IsStopping", nameof(False),
            World: "CallsAtStops.A_long_call_avoids_the_stopping_silo_that_its_grain_has_left"),
        new("no wait for forwarded calls", typeof(ForwardedCalls), "WaitUntilAsync", nameof(Done),
            World: "CallsAtStops.A_rolling_restart_fails_no_call"),
        new("only calls that have run count", typeof(ForwardedCalls.ForwardCount),
            "HasRisen", nameof(False), World: "CallsAtStops.The_only_call_during_a_stop_is_forwarded_and_answered"),
        new("a silo waits for its own calls", typeof(ForwardedCalls), "IsOutside", nameof(True),
            World: "CallsAtStops.A_silo_waits_only_for_callers_that_stay.AfterOwnCall"),
        new("a silo waits for silos that stop", typeof(ForwardedCalls), "Stays", nameof(True),
            World: "CallsAtStops.A_silo_waits_only_for_callers_that_stay.OfAllSilos"),
    }.Select(one => one with { Name = $"calls at a stop: {one.Name}" });
}
