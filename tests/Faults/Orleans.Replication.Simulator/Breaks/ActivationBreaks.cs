using Orleans.Replication.Groups;
using Orleans.Replication.Providers.GrainDirectories;
using Orleans.Replication.ProviderSupport;
using Orleans.Replication.Simulator.Applications;
using static Orleans.Replication.Simulator.Breaks;

namespace Orleans.Replication.Simulator;

/// <summary>One break for each condition under which an activation does without the leader (SAFETY 35 and 36).</summary>
internal static class ActivationBreaks
{
    private const string TwoRoundTrips = "Activations.A_new_grain_waits_for_two_round_trips.Group";

    public static IEnumerable<Break> All => new Break[]
    {
        new("a first read before the registration is applied", typeof(LocalGroupClient), "HasApplied", nameof(True),
            World: "Activations.A_replica_that_has_lost_the_registration_serves_no_first_read")
        {
            Rule = OrdinaryHistory.Linearizable,
        },
        new("a first read from another group", typeof(Registration), "IsInGroupOf", nameof(True),
            World: "Activations.Calls_stay_linearizable_with_the_states_in_another_group")
        {
            Rule = OrdinaryHistory.Linearizable,
        },
        new("a first read after a move", typeof(Registration), "IsCatalogUnchanged", nameof(True),
            World: "Activations.A_first_read_after_a_move_asks_the_leader"),
        new("later reads are local", typeof(FirstReads), nameof(FirstReads.OnStart), nameof(Done),
            World: "Activations.All_other_reads_of_a_starting_grain_ask_the_leader"),
        new("no first read is local", typeof(FirstReads), nameof(FirstReads.OnRegistered), nameof(Nothing), TwoRoundTrips),
        new("no lookup is local", typeof(RaftGrainDirectory), nameof(RaftGrainDirectory.IsProbablyAbsent), nameof(False), TwoRoundTrips),
        new("the lookups of grains are local", typeof(PlacementLookups.View), "IsCalledByPlacement", nameof(True),
            World: "Lookups.A_grain_is_found_whose_entry_the_replica_lacks.ManagementGrain"),
        new("an old replica answers lookups", typeof(LocalGroupClient), nameof(LocalGroupClient.IsRecent), nameof(True),
            World: "Lookups.Placement_does_not_trust_an_old_replica"),
    }.Select(one => one with { Name = $"activation: {one.Name}" });
}
