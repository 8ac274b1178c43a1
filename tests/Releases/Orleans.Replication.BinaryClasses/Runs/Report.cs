using Orleans.Replication.BinaryClasses.Classes;

namespace Orleans.Replication.BinaryClasses.Runs;

/// <summary>Prints the results.</summary>
internal static class Report
{
    private const int MaxExamples = 3;

    /// <returns>The number of pairs that failed.</returns>
    public static int Summarize(Trial[] trials)
    {
        Console.WriteLine("Reads that were right, rightly refused, wrongly refused, and wrong:");
        foreach (var edit in trials.GroupBy(trial => trial.Pair.Edit))
        {
            var failures = edit.SelectMany(trial => trial.Failures).ToList();
            var refused = failures.Count(failure => failure.Error is not null);
            Console.WriteLine(
                $"{edit.Sum(trial => trial.RightReads),6} {edit.Sum(trial => trial.RightRefusals),6} {refused,6} "
                + $"{failures.Count - refused,6} {edit.Key}");
            foreach (var trial in edit.Where(trial => trial.Failures.Count > 0).Take(MaxExamples))
                Console.WriteLine($"         pair {trial.Pair.Number}: {trial.Failures[0].Read}: {trial.Failures[0].Problem}");
        }

        Console.WriteLine($"The contracts have a break in {trials.Sum(trial => trial.Breaks)} of {2 * trials.Length} directions.");
        var failed = trials.Count(trial => trial.Failures.Count > 0);
        if (failed > 0)
            Console.WriteLine("To see one pair, run with the same --seed and with --show NUMBER.");
        Console.WriteLine($"{trials.Length - failed} passed, {failed} failed");
        return failed;
    }

    public static void Show(Trial trial)
    {
        Console.WriteLine($"Edit: {trial.Pair.Edit}. Nesting: {trial.Pair.Nesting}.");
        Console.WriteLine($"\nFormer:\n{ClassSource.Print(trial.Pair, isNext: false)}");
        Console.WriteLine($"\nNext:\n{ClassSource.Print(trial.Pair, isNext: true)}");
        foreach (var failure in trial.Failures)
            Console.WriteLine($"{failure.Read}: {failure.Error?.ToString() ?? failure.Problem}\n");
    }
}
