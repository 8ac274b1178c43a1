using Orleans.Replication.JsonClasses.Classes;
using Orleans.Replication.JsonClasses.Runs;

namespace Orleans.Replication.JsonClasses.Verdicts;

/// <summary>Prints the results.</summary>
internal static class Report
{
    private const int MaxExamples = 5;

    /// <returns>The number of classes that failed.</returns>
    public static int Summarize(Trial[] trials, HashSet<StateClass> failedElsewhere)
    {
        Console.WriteLine("Right classes, from writer to reader (Plain is 0.4.0, Frozen is 0.5.0):");
        foreach (var pair in Job.Reads)
            Console.WriteLine($"{trials.Count(trial => trial.IsRight(pair)),6} {pair}");
        var findings = trials.SelectMany(trial => trial.Judge()).ToLookup(finding => finding.Limit);
        Console.WriteLine("Classes within a limit:");
        foreach (var limit in Limits.All)
            PrintGroup(limit, findings[limit]);
        foreach (var rule in Rule.All)
            PrintFailures(rule, [.. findings[null].Where(finding => finding.Rule == rule)]);

        var failed = findings[null].Select(finding => finding.Trial.Class).Union(failedElsewhere).Count();
        if (failed > 0)
            Console.WriteLine("To see one class, run with the same --seed and with --show NUMBER.");
        Console.WriteLine($"{trials.Length - failed} passed, {failed} failed");
        return failed;
    }

    public static void Show(Trial trial)
    {
        Console.WriteLine(new ClassSource(trial.Class));
        Console.WriteLine($"\nEdit of the records: {trial.Class.Edit}. Settings: {trial.Class.Settings}.");
        Console.WriteLine($"Expected: {string.Join(" | ", trial.WrittenBy(Build.Plain).Seen)}");
        foreach (var pairs in Job.Reads.GroupBy(pair => pair.Writer))
        {
            var written = trial.WrittenBy(pairs.Key);
            Console.WriteLine($"\n{pairs.Key} writes {written.Record} {written.Error}");
            foreach (var pair in pairs)
            {
                var seen = trial.ErrorOf(pair) ?? string.Join(" | ", trial.Outcomes[pair].Seen);
                Console.WriteLine($"  {pair.Reader,-7} is {(trial.IsRight(pair) ? "right" : "WRONG")}: {seen}");
            }
        }
    }

    private static void PrintFailures(Rule rule, List<Finding> failures)
    {
        Console.WriteLine($"{rule.Violation}: {failures.Count}");
        if (failures.Count == 0)
            return;
        PrintCounts("setters", failures.SelectMany(Suspects).Select(member => member.Setter));
        PrintCounts("constructors", failures.Select(failure => failure.Trial.Class.Constructor));
        PrintCounts("nestings", failures.Select(failure => failure.Trial.Class.Nesting));
        PrintCounts("converters", failures.Select(failure => failure.Trial.Class.Conversion));
        PrintCounts("settings", failures.Select(failure => failure.Trial.Class.Settings));
        PrintCounts("edits", failures.Select(failure => failure.Trial.Class.Edit));

        // An exception names no member. So the classes with the fewest suspects name the groups.
        while (failures.Count > 0)
        {
            var fewest = failures.Min(failure => Suspects(failure).Length);
            var suspects = failures.Where(failure => Suspects(failure).Length == fewest).SelectMany(Suspects);
            var kind = suspects.CountBy(member => member.Kind.Name).MaxBy(same => same.Value).Key;
            var group = failures.FindAll(failure => Suspects(failure).Any(member => member.Kind.Name == kind));
            PrintGroup(kind, group);
            failures.RemoveAll(group.Contains);
        }

        Member[] Suspects(Finding failure) => failure.Trial.Suspects(rule.Promised);
    }

    private static void PrintCounts<T>(string title, IEnumerable<T> variations)
        where T : struct, Enum
    {
        var counts = variations.CountBy(variation => variation).OrderByDescending(same => same.Value);
        Console.WriteLine($"       {title}: {string.Join(", ", counts.Select(same => $"{same.Value} {same.Key}"))}");
    }

    /// <summary>The smallest classes are the examples.</summary>
    private static void PrintGroup(string title, IEnumerable<Finding> findings)
    {
        var classes = findings.Select(finding => finding.Trial.Class).Distinct().ToList();
        var examples = classes.OrderBy(state => state.Members.Length).Take(MaxExamples).Select(state => state.Number);
        Console.WriteLine($"{classes.Count,6} {title} [{string.Join(' ', examples)}]");
    }
}
