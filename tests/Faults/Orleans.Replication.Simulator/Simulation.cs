using System.Diagnostics.Metrics;
using System.Globalization;
using System.Runtime.ExceptionServices;

namespace Orleans.Replication.Simulator;

/// <summary>One run of a seed: its dice, its machines, its network, and the history that a failure prints.</summary>
internal sealed class Simulation
{
    private const int HistoryLines = 60;

    private readonly Queue<string> _history = [];
    private readonly List<Machine> _machines = [];
    private readonly string _folder;

    public Simulation(int seed, string folder)
    {
        OrleansHooks.Reset();
        RuntimeHooks.Seed(seed);
        (Seed, _folder) = (seed, folder);

        // The first numbers of neighbouring seeds are similar, so the seed is spread first.
        Dice = new Random(HashCode.Combine(seed));
        Scheduler = new Scheduler(Dice);
        Network = new Network(this);
        Platform.Current = new SimulatedPlatform(this);
        Leaders.Current = Leaders = new Leaders(this);
        Delays = new Delays(this);
        AwaitHooks.Postpones = Scheduler.Postpones = Delays.Postpones;
    }

    public int Seed { get; }

    /// <summary>Ends a run that spins. The largest random worlds need a tenth of this.</summary>
    public long MaxSteps { get; set; } = 20_000_000;

    public Random Dice { get; }

    public Scheduler Scheduler { get; }

    public Network Network { get; }

    public Delays Delays { get; }

    public Leaders Leaders { get; }

    public IReadOnlyList<Machine> Machines => _machines;

    public TimeSpan Now => Scheduler.Now;

    /// <summary>The first rule that was violated. It ends the run.</summary>
    public Violation? Violation { get; private set; }

    /// <summary>The world of this seed, in one line.</summary>
    public string Description { get; set; } = string.Empty;

    /// <summary>How often things have happened, for the summary of many seeds.</summary>
    public SortedDictionary<string, long> Counts { get; } = new(StringComparer.Ordinal);

    /// <summary>Each function returns lines about the current state, for the report of a violation.</summary>
    public List<Func<IEnumerable<string>>> Reporters { get; } = [];

    /// <summary>Receives every line of the history at once.</summary>
    public Action<string>? Echo { get; init; }

    /// <summary>The lowest level of the product's log that enters the history.</summary>
    public Microsoft.Extensions.Logging.LogLevel LogLevel { get; init; }

    /// <summary>For scenarios: receives the warnings and errors of the product, without those of Orleans.</summary>
    public List<string>? Warnings { get; set; }

    public Machine AddMachine(string id, double clockRate = 1)
    {
        var clock = new Clock { Rate = clockRate, Phase = Dice.Next() };
        _machines.Add(new Machine(this, id, Path.Combine(_folder, id), clock));
        return _machines[^1];
    }

    /// <summary>Returns a path outside all machines.</summary>
    public string PathOf(string name) => Path.Combine(_folder, name);

    public Task Delay(TimeSpan delay) => Scheduler.Delay(delay);

    public T Pick<T>(params IReadOnlyList<T> items) => items[Dice.Next(items.Count)];

    public bool Chance(double probability) => Dice.NextDouble() < probability;

    /// <summary>Draws a number so that each order of magnitude is equally likely.</summary>
    public double Between(double low, double high) => low * Math.Pow(high / low, Dice.NextDouble());

    public void Count(string what, long times = 1) => Counts[what] = Counts.GetValueOrDefault(what) + times;

    public void Note(string text)
    {
        var line = string.Create(CultureInfo.InvariantCulture, $"[{Now.TotalSeconds,9:F3}] {text}");
        Echo?.Invoke(line);
        if (Violation is not null)
            return;
        _history.Enqueue(line);
        if (_history.Count > HistoryLines)
            _history.Dequeue();
    }

    /// <summary>Notes a frequent event, only if the whole history is printed.</summary>
    public void Detail(string text)
    {
        if (Echo is not null)
            Note(text);
    }

    /// <summary>Ends the run after the current step.</summary>
    public void Fail(string rule, string text) => Violation ??= new(rule, text, [.. _history]);

    /// <summary>For scenarios: fails the run, and ends the scenario, unless the condition holds.</summary>
    public void Require(bool holds, string text)
    {
        if (holds)
            return;
        Fail(Rules.Scenario, text);
        throw new InvalidOperationException(text);
    }

    /// <summary>Waits until a condition holds. Returns false after the time limit.</summary>
    /// <param name="step">The time between two checks; null for 100 ms.</param>
    public async Task<bool> UntilAsync(TimeSpan limit, Func<bool> condition, TimeSpan? step = null)
    {
        for (var end = Now + limit; !condition(); await Delay(step ?? Ms(100)))
        {
            if (Now >= end)
                return false;
        }

        return true;
    }

    /// <summary>Runs a task of the simulator beside the others. Its exception fails the run.</summary>
    public async void Spawn(Func<Task> task)
    {
        try
        {
            await task();
        }
        catch (ProcessKilledException)
        {
            // The task has ended with its process.
        }
        catch (Exception e)
        {
            OrleansHooks.HidesStacks = null;
            Fail(Rules.NoSurprise, e.ToString());
        }
    }

    /// <summary>Runs a world or a scenario until it has ended, or has violated a rule. Then kills all processes.</summary>
    public void Run(Func<Simulation, Task> main)
    {
        var hasEnded = false;

        // DotNext and the product catch most exceptions, so a violated assertion is taken where it is thrown.
        AppDomain.CurrentDomain.FirstChanceException += OnThrown;
        Scheduler.After(TimeSpan.Zero, Scheduler.Outside, () => Spawn(RunMainAsync));
        try
        {
            while (!hasEnded && Violation is null)
            {
                if (!Scheduler.TryStep())
                    Fail(Rules.Progress, "Nothing is left to run, but the world has not ended.");
                else if (Scheduler.Steps > MaxSteps)
                    Fail(Rules.Bounded, $"The run has taken more than {MaxSteps} steps.");
            }
        }
        catch (Exception e)
        {
            OrleansHooks.HidesStacks = null;
            Fail(Rules.NoSurprise, $"An exception would have ended the process on {Scheduler.Running.Machine}: {e}");
        }

        OrleansHooks.HidesStacks = null;
        AwaitHooks.Postpones = null;
        AppDomain.CurrentDomain.FirstChanceException -= OnThrown;
        if (Violation is { } found)
            Violation = found with { History = [.. found.History, .. Reporters.SelectMany(report => report())] };
        _machines.ForEach(machine => machine.Kill());
        while (RuntimeHooks.TryTakeQueued(out _))
            continue;
        ReplicaGauges.RemoveAll();
        DisposeMetersOfKilledSilos();

        void OnThrown(object? sender, FirstChanceExceptionEventArgs thrown)
        {
            // Orleans.Replication.Values has a copy of this class.
            if (thrown.Exception is { } e && e.GetType().FullName == typeof(InvariantException).FullName)
                Fail(Rules.Asserted, $"{Scheduler.Running.Machine}: {e.Message}");
        }

        async Task RunMainAsync()
        {
            try
            {
                await main(this);
            }
            catch (ProcessKilledException e)
            {
                throw new InvalidOperationException("The world has not expected the end of a process.", e);
            }

            hasEnded = true;
        }
    }

    /// <summary>A meter stays in a list of the runtime, with its whole silo, until it is disposed of.</summary>
    private static void DisposeMetersOfKilledSilos()
    {
        List<Meter> meters = [];
        using (var listener = new MeterListener { InstrumentPublished = (instrument, _) => meters.Add(instrument.Meter) })
            listener.Start();
        meters.FindAll(meter => meter.Name is "Orleans.Replication" or "Microsoft.Orleans").ForEach(meter => meter.Dispose());
    }
}

/// <summary>A violated rule, with the last lines of the history and the state at the end.</summary>
internal sealed record Violation(string Rule, string Text, IReadOnlyList<string> History);

/// <summary>The rules that the simulator checks. The numbers are those of <c>docs/internals/safety.md</c>.</summary>
internal static class Rules
{
    public const string OneLeader = "SAFETY 1, 27: one leader in a term, and terms never go back";
    public const string Flushed = "SAFETY 2: a committed entry is on the disks of a majority";
    public const string OneHistory = "SAFETY 3, 4, 14: all replicas apply the same history";
    public const string Applied = "SAFETY 5: only committed entries are applied";
    public const string Linearizable = "SAFETY 6: reads and writes are linearizable";
    public const string ExactlyOnce = "SAFETY 7: a command takes effect once, and a refused one never";
    public const string Intact = "SAFETY 10, S15: a replica goes out of service only because of its disk";
    public const string Version = "SAFETY 15: the cluster version rises only when every member speaks it";
    public const string OneLease = "SAFETY S9: an earlier leader has no lease";
    public const string Watches = "watches have no gap and no repeat";
    public const string Progress = "progress: a majority that can talk serves";
    public const string Bounded = "memory, queues and work stay bounded";
    public const string Asserted = "the assertions of the product hold";
    public const string NoSurprise = "only documented exceptions";
    public const string Scenario = "the expectation of a scenario";
}

/// <summary>Short forms of the times in worlds and scenarios.</summary>
internal static class Units
{
    public static TimeSpan Ms(double milliseconds) => new((long)(milliseconds * TimeSpan.TicksPerMillisecond));

    public static TimeSpan Seconds(double seconds) => Ms(1000 * seconds);
}
