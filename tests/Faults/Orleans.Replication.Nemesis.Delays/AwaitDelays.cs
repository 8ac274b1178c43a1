using System.Text.Json;
using System.Threading.Channels;
using Orleans.Replication.Simulator;
using Orleans.Replication.TestProcesses;

namespace Orleans.Replication.Nemesis.Delays;

/// <summary>How often and how long the threads of a process are delayed, until its next plan.</summary>
/// <param name="Seed">The seed of the random choices.</param>
/// <param name="FirstChance">The chance of a delay at the first pass of a place, 0 to 1.</param>
/// <param name="LongestMs">The longest delay. The shortest is half of it.</param>
internal sealed record DelayPlan(int Seed, double FirstChance, int LongestMs);

/// <summary>
/// Delays the code after awaits of the product and of DotNext (<see cref="AwaitHooks"/>) in a real process.
/// Each line of the standard input is a <see cref="DelayPlan"/> in JSON. Nothing is delayed before the first line.
/// </summary>
/// <remarks>
/// The chance falls with each pass of a place. So a step-down is often late, and the thousandth heartbeat hardly ever.
/// It falls faster than in the simulator, because these delays take real time. The order of real threads varies, so a
/// seed does not repeat a run exactly.
/// </remarks>
internal sealed class AwaitDelays
{
    /// <summary>Begins the line that is printed for each delay.</summary>
    public const string Delayed = "delays: late by";

    /// <summary>Is printed for a plan if the runtime does not call both hooks any more.</summary>
    public const string HooksLost = "delays: the hooks are not called";

    /// <summary>Each plan divides the counts of passes by this number. So a rare place stays likely to be late.</summary>
    private const int PassDivisor = 4;

    /// <summary>The chance never falls below this, so that busy loops are sometimes late too.</summary>
    private const double LeastChance = 0.0005;

    [ThreadStatic]
    private static int _hookCalls;

    private readonly Lock _lock = new();
    private readonly Dictionary<CodePlace, int> _passes = [];
    private (DelayPlan Plan, Random Random)? _current;

    /// <summary>Patches the runtime. That is only safe before other threads run, so call it before the program starts.</summary>
    public static void Install()
    {
        var delays = new AwaitDelays();
        HarmonyRuntime.Install();
        AwaitHooks.Install();
        AwaitHooks.Postpones = delays.Postpones;
        new Thread(delays.ReadPlans) { IsBackground = true, Name = "Plans of delays" }.Start();
    }

    /// <summary>Tries both hooks. A method that the runtime compiles again would lose its hook.</summary>
    private static bool AreHooksCalled()
    {
        var task = new TaskCompletionSource<bool>();
        var channel = Channel.CreateUnbounded<bool>(new() { AllowSynchronousContinuations = true });
        _ = AwaitAsync(new(task.Task));
        _ = AwaitAsync(channel.Reader.ReadAsync());
        _hookCalls = 0;
        task.SetResult(true);
        channel.Writer.TryWrite(true);
        return _hookCalls == 2;

        static async Task AwaitAsync(ValueTask<bool> result) => await result.ConfigureAwait(false);
    }

    private void ReadPlans()
    {
        while (Console.ReadLine() is { } line)
        {
            Follow(JsonSerializer.Deserialize<DelayPlan>(line)!);
            if (!AreHooksCalled())
                Console.WriteLine(HooksLost);
        }
    }

    private void Follow(DelayPlan plan)
    {
        lock (_lock)
        {
            _current = (plan, new(plan.Seed));
            foreach (var (place, passes) in _passes.ToArray())
                _passes[place] = passes / PassDivisor;
        }
    }

    private bool Postpones(object work)
    {
        _hookCalls++;
        if (AwaitHooks.PlaceOf(work) is not { } place || DrawDelayMs(place) is not { } delayMs)
            return false;
        Console.WriteLine($"{Delayed} {delayMs} ms at {place}, from {DateTime.UtcNow:HH:mm:ss.fff}");
        Task.Delay(delayMs).ConfigureAwait(false).GetAwaiter().UnsafeOnCompleted(() => AwaitHooks.Resume(work));
        return true;
    }

    private int? DrawDelayMs(CodePlace place)
    {
        lock (_lock)
        {
            var passes = _passes[place] = _passes.GetValueOrDefault(place) + 1;
            if (_current is not var (plan, random))
                return null;
            var chance = Math.Max(plan.FirstChance / passes / passes, LeastChance);
            return random.NextDouble() < chance ? random.Next(plan.LongestMs / 2, plan.LongestMs + 1) : null;
        }
    }
}
