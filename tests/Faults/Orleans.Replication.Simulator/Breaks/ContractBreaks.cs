using System.Reflection;
using Orleans.Replication.Cluster.Contracts;
using Orleans.Replication.Serialization.Contracts;
using Orleans.Replication.Simulator.Applications;
using static Orleans.Replication.Simulator.Breaks;

namespace Orleans.Replication.Simulator;

/// <summary>One break for each guard of the state contracts.</summary>
internal static class ContractBreaks
{
    public static IEnumerable<Break> All =>
    [
        new("contracts: a noted contract is refused", typeof(ContractRules), nameof(ContractRules.HasServed), nameof(Never),
            Of(nameof(ChangedClasses.A_rollback_is_never_refused_and_retires_the_new_members))),
        new("contracts: a folder forgets its builds", typeof(ServedContracts), nameof(ServedContracts.Add), nameof(Nothing),
            Of(nameof(ChangedClasses.A_restore_brings_the_contracts_back_and_the_folder_knows_its_later_build))),
        new("contracts: a refused build runs operations", typeof(ContractCheck), nameof(ContractCheck.Refusal), nameof(NoRefusal),
            Of(nameof(ChangedClasses.A_build_that_will_be_refused_runs_no_operation_while_it_leads))),
        new("contracts: one sign makes a rename", VanishedState, "CountSigns", nameof(AllSigns),
            Of(nameof(ChangedClasses.A_silo_may_swap_features_that_share_only_a_type_of_the_framework))),
        new("contracts: a write looks only after a read", typeof(CatalogKeptRules), nameof(CatalogKeptRules.MayHaveOtherMembers), nameof(Never),
            $"{nameof(Rollbacks)}.{nameof(Rollbacks.A_form_keeps_the_new_member_on_a_silo_without_a_replica)}.State"),
    ];

    private static Type VanishedState => typeof(RenamedStates).GetNestedType(nameof(VanishedState), BindingFlags.NonPublic)!;

    private static string Of(string scenario) => $"{nameof(ChangedClasses)}.{scenario}";

    private static bool Never(out bool __result) => Return(false, out __result);

    private static bool AllSigns(out int __result) => Return(int.MaxValue, out __result);

    private static bool NoRefusal(out string? __result) => Return(null, out __result);
}
