using Orleans.Replication.Internals;
using Orleans.Replication.Providers.Clustering.Gateways;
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
        new("a caller hides its open calls", typeof(SentCalls), "HasGrainCallTo", nameof(False),
            World: "CallsAtStops.A_forwarded_call_may_take_many_seconds.LongCall"),
        new("a client connects only for its calls", typeof(GatewayConnections), "KeepConnected", nameof(Nothing),
            World: "ClientsAtStops.A_restarted_silo_answers_directly_when_the_gateway_of_a_long_call_is_gone"),
        new("a client returns to a stopping gateway", typeof(GatewayConnections), "SetStopping", nameof(Nothing),
            World: "ClientsAtStops.Two_rolling_restarts_fail_no_call.WithLongNoticeAndOwnPeriod"),
        new("a stopping gateway accepts new clients", typeof(GatewayStop), "RefuseIfStopping", nameof(Nothing),
            World: "ClientsAtStops.A_client_that_starts_after_the_notice_avoids_the_gateway"),
    }.Select(one => one with { Name = $"calls at a stop: {one.Name}" });
}
