using HarmonyLib;

namespace Orleans.Replication.TestProcesses;

/// <summary>
/// Orleans forces full garbage collections at each start of a silo. They stop all other silos of the process, often for
/// longer than an election timeout.
/// </summary>
internal static class ForcedCollection
{
    public static void Remove() => new Harmony("collection").Patch(
        Type.GetType("Orleans.Runtime.Catalog, Orleans.Runtime", throwOnError: true)!.GetConstructors().Single(),
        transpiler: new HarmonyMethod(WithoutCollection));

    private static IEnumerable<CodeInstruction> WithoutCollection(IEnumerable<CodeInstruction> code) => code.MethodReplacer(
        AccessTools.Method(typeof(GC), nameof(GC.GetTotalMemory), [typeof(bool)]), ((Delegate)NoMemory).Method);

    private static long NoMemory(bool _) => 0;
}
