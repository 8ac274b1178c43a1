using System.Diagnostics;

namespace Orleans.Replication.Simulator;

/// <summary>Runs jobs on some workers, prints the violations, and sums up.</summary>
internal sealed class Campaign(string shim, int workers)
{
    private readonly Lock _gate = new();
    private readonly SortedDictionary<string, long> _counts = new(StringComparer.Ordinal);
    private readonly Stopwatch _watch = Stopwatch.StartNew();
    private double _virtualSeconds;
    private long _steps;

    public int Passed { get; private set; }

    public int Failed { get; private set; }

    /// <summary>No job starts after this time.</summary>
    public TimeSpan? Duration { get; init; }

    /// <summary>True goes on after a violation, and prints only one line for each.</summary>
    public bool KeepsGoing { get; init; }

    /// <summary>True prints a line for each job that has passed.</summary>
    public bool ListsAll { get; init; }

    public async Task<List<Outcome>> RunAsync(IEnumerable<Job> jobs)
    {
        using var next = jobs.GetEnumerator();
        List<Outcome> outcomes = [];
        await Task.WhenAll(Enumerable.Range(0, workers).Select(async _ =>
        {
            using var worker = new WorkerProcess(shim);
            while (Take() is { } job)
            {
                var outcome = await worker.RunAsync(job);
                lock (_gate)
                    outcomes.Add(Record(outcome));
            }
        }));
        return outcomes;

        Job? Take()
        {
            lock (_gate)
                return (Failed == 0 || KeepsGoing) && !(_watch.Elapsed > Duration) && next.MoveNext() ? next.Current : null;
        }
    }

    /// <summary>Runs the jobs again, in the opposite order and in new processes. Each must have the same trace.</summary>
    public async Task RepeatAsync(List<Outcome> first)
    {
        var second = (await RunAsync(first.Select(outcome => outcome.Job).Reverse())).ToDictionary(outcome => outcome.Job);
        var different = first.FindAll(one => second.TryGetValue(one.Job, out var other) && other.Trace != one.Trace);
        foreach (var outcome in different)
            Console.WriteLine($"Seed {outcome.Job.Seed} of {outcome.World} has two traces: {outcome.Trace} and {second[outcome.Job].Trace}.");
        Console.WriteLine($"{second.Count - different.Count} of {second.Count} seeds have the same trace twice.");
        (Passed, Failed) = (Passed - different.Count, Failed + different.Count);
    }

    public void PrintSummary()
    {
        Console.WriteLine(string.Join(", ", _counts.Select(count => $"{count.Value} {count.Key}")));
        Console.WriteLine($"{_virtualSeconds / 3600:F2} virtual hours and {_steps} steps in {_watch.Elapsed.TotalSeconds:F0} s");
        Console.WriteLine($"{Passed} passed, {Failed} failed");
    }

    private Outcome Record(Outcome outcome)
    {
        (_virtualSeconds, _steps) = (_virtualSeconds + outcome.VirtualSeconds, _steps + outcome.Steps);
        foreach (var (name, count) in outcome.Counts)
            _counts[name] = _counts.GetValueOrDefault(name) + count;
        if (outcome.Violation is not { } violation)
        {
            Passed++;
            if (ListsAll)
                Console.WriteLine($"passed {outcome.World}: seed {outcome.Job.Seed}, {outcome.VirtualSeconds:F0} s, trace {outcome.Trace}");
            return outcome;
        }

        Failed++;
        var brief = $"FAILED {outcome.World}: seed {outcome.Job.Seed}: {violation.Text.Split('\n')[0]}";
        Console.WriteLine(KeepsGoing ? brief : outcome.Report());
        return outcome;
    }
}
