using Orleans.Replication.TestProcesses;

namespace Orleans.Replication.Simulator;

/// <summary>Finds the <see cref="Breaks"/> that no longer fit the code, for example after a method was renamed.</summary>
internal static class BreakCheck
{
    /// <summary>Applies each break to this process, which cannot run the product afterwards.</summary>
    /// <returns>True if all breaks fit.</returns>
    public static bool Run(IReadOnlyList<Break> breaks)
    {
        HarmonyRuntime.Install();
        var failed = 0;
        foreach (var one in breaks)
        {
            if (FindProblem(one) is not { } problem)
                continue;
            Console.WriteLine($"FAILED {one.Name}: {problem}");
            failed++;
        }

        Console.WriteLine($"{breaks.Count - failed} passed, {failed} failed");
        return failed == 0;
    }

    private static string? FindProblem(Break one)
    {
        if (!Catalog.WorldNames.Concat(Catalog.ScenarioNames).Contains(one.World))
            return $"No world or scenario is named '{one.World}'.";
        try
        {
            one.Apply();
            return null;
        }
        catch (Exception error)
        {
            return error.GetBaseException().Message;
        }
    }
}
