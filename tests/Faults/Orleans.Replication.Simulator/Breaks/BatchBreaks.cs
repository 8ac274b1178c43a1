using Orleans.Replication.Internals;
using Orleans.Replication.Providers.States;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Simulator.Applications;

namespace Orleans.Replication.Simulator;

/// <summary>Breaks of the rules that give each operation of a batch its effect once, and a failed one none.</summary>
internal static class BatchBreaks
{
    private static (BatchRun? Run, int Part, OpenState State) _last;
    private static (ReferenceTables.Loan Loan, Dictionary<object, uint> Ids)? _returned;

    public static IEnumerable<Break> All =>
    [
        new("batch: a spoiled object is kept", typeof(OperationRunner), "TryApplyAll", nameof(OnTheSpoiledObject),
            Of(nameof(BatchedStates.Operations_that_throw_or_delete_harm_no_other))),
        new("batch: it runs again after a lost reply", typeof(CommandEvaluator), "IsNew", nameof(AlwaysNew),
            Of(nameof(BatchedStates.A_batch_whose_reply_is_lost_runs_once))) { Rule = Rules.ExactlyOnce },
        new("batch: a dropped run uses up the time of the next parts", typeof(BatchClock), nameof(BatchClock.EndRun),
            nameof(Breaks.Nothing),
            $"{nameof(RefusalsInBatches)}.{nameof(RefusalsInBatches.Slow_operations_keep_half_of_their_rate)}.OneKey"),
        new("batch: the tables keep the objects of the last value", typeof(ReferenceTables.Loan), "Dispose", nameof(KeepIds),
            $"{nameof(LargeBatchedStates)}.{nameof(LargeBatchedStates.A_state_of_many_objects_stays_whole_under_a_new_leader)}")
        {
            With = new("", typeof(ReferenceTables), nameof(ReferenceTables.Lend), nameof(RestoreIds)),
        },
    ];

    private static string Of(string scenario) => $"{nameof(BatchedStates)}.{scenario}";

    /// <summary>A second run of the same parts gets the object of the first.</summary>
    private static void OnTheSpoiledObject(BatchRun run, ref OpenState state)
    {
        if (run == _last.Run && run.Next == _last.Part)
            state = _last.State;
        _last = (run, run.Next, state);
    }

    private static void KeepIds(ReferenceTables.Loan __instance) =>
        _returned = (__instance, new(__instance.Ids, ReferenceEqualityComparer.Instance));

    private static void RestoreIds()
    {
        if (_returned is not var (loan, ids))
            return;
        foreach (var (value, id) in ids)
            loan.Ids[value] = id;
    }

    private static bool AlwaysNew(out bool __result) => Breaks.Return(true, out __result);
}
