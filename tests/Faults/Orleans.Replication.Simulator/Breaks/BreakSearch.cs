using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;

namespace Orleans.Replication.Simulator;

/// <summary>Runs seeds with each of the <see cref="Breaks"/>, until one violates a rule that it keeps without the break.</summary>
internal static class BreakSearch
{
    /// <returns>True if all breaks were found.</returns>
    public static async Task<bool> RunAsync(
        string shim, IReadOnlyList<Break> breaks, int first, int maxSeeds, int workers, LogLevel? log)
    {
        ConcurrentQueue<Break> waiting = new(breaks);
        ConcurrentBag<int> needed = [];
        await Task.WhenAll(Enumerable.Range(0, workers).Select(_ => WorkAsync()));
        Console.WriteLine($"The median number of seeds is {needed.Order().ElementAtOrDefault(needed.Count / 2)}.");
        Console.WriteLine($"{needed.Count} passed, {breaks.Count - needed.Count} failed");
        return needed.Count == breaks.Count;

        async Task WorkAsync()
        {
            // The start of a process costs more than most searches. So the one without a break serves them all.
            using var whole = new WorkerProcess(shim);
            while (waiting.TryDequeue(out var one))
            {
                using var broken = new WorkerProcess(shim, one);
                var found = await SearchAsync(broken, whole, one, first, maxSeeds, log);
                Console.WriteLine(found is null
                    ? $"NOT FOUND in {maxSeeds} seeds: {one.Name}"
                    : $"found with {found.Job.Seed - first + 1} seeds: {one.Name} ({found.Violation!.Rule})");
                if (found is not null)
                    needed.Add(found.Job.Seed - first + 1);
            }
        }
    }

    private static async Task<Outcome?> SearchAsync(
        WorkerProcess broken, WorkerProcess whole, Break one, int first, int maxSeeds, LogLevel? log)
    {
        foreach (var job in Enumerable.Range(first, maxSeeds).Select(seed => new Job(seed, one.World)))
        {
            // A worker without a step has not started, for example because the product has no such method any more.
            var outcome = await broken.RunAsync(job with { Log = log });
            if (outcome.Steps == 0)
            {
                Console.WriteLine($"{one.Name}: seed {job.Seed} did not run. {outcome.Violation?.Text}");
                return null;
            }

            if (outcome.Violation is { } found && (one.Rule ?? found.Rule) == found.Rule && (await whole.RunAsync(job)).Violation is null)
                return outcome;
        }

        return null;
    }
}
