using Orleans.Replication.Providers.Storage.FailedWrites;
using Orleans.Replication.Simulator.Applications;
using static Orleans.Replication.Simulator.Breaks;

namespace Orleans.Replication.Simulator;

/// <summary>One break for each guard against a change that stays in memory after its write has failed.</summary>
internal static class FailedWriteBreaks
{
    public static IEnumerable<Break> All =>
    [
        new("failed write: the activation stays", typeof(FailedWriteFilter), "EndActivation", nameof(Nothing),
            Of(nameof(FailedWrites.A_call_that_throws_after_a_failed_write_leaves_no_change_behind), "Injected")),
        new("failed write: no type has a state", typeof(FailedWriteFilter), "HasState", nameof(False),
            Of(nameof(FailedWrites.The_first_call_of_a_grain_that_uses_the_provider_itself_leaves_no_change_behind), "Catches")),
        new("failed write: the deactivation saves", typeof(FailedWrite), nameof(FailedWrite.ForbidSaves), nameof(Nothing),
            Of(nameof(FailedWrites.The_deactivation_does_not_save_the_change_of_a_failed_call), "Inherited")),
        new("failed write: a refused value stays", typeof(RefusedValues), nameof(RefusedValues.HaveCaused), nameof(False),
            Of(nameof(FailedWrites.A_value_that_is_refused_for_good_ends_the_activation_unless_it_is_put_back), "Duplicate")),
    ];

    private static string Of(string scenario, string variant) => $"{nameof(FailedWrites)}.{scenario}.{variant}";
}
