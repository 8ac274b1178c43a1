using System.Text.Json;
using Orleans.Replication.Nemesis.Delays;
using Orleans.Replication.Nemesis.Processes;

namespace Orleans.Replication.Nemesis.Pauses;

/// <summary>Loads <see cref="AwaitDelays"/> into silos, sends them plans, and counts the delays that they report.</summary>
internal sealed class DelayedSilos(int seed)
{
    private readonly Random _random = new(seed);
    private int _delays;
    private volatile bool _areHooksLost;

    public int DelayCount => Volatile.Read(ref _delays);

    /// <summary>Makes each later process of a silo load the hook. It delays nothing before <see cref="DrawAsync"/>.</summary>
    public void Prepare(KeyValueSilo silo)
    {
        silo.Variables = new Dictionary<string, string> { ["DOTNET_STARTUP_HOOKS"] = typeof(AwaitDelays).Assembly.Location };
        silo.OnOutput = line =>
        {
            if (line.Contains(AwaitDelays.Delayed, StringComparison.Ordinal))
                Interlocked.Increment(ref _delays);
            else if (line.Contains(AwaitDelays.HooksLost, StringComparison.Ordinal))
                _areHooksLost = true;
        };
    }

    /// <summary>
    /// Sends each silo a new plan. The leader's threads are late most often. The others must elect a successor, and many
    /// delays would make that slow.
    /// </summary>
    public async Task DrawAsync(KeyValueSilo leader, IEnumerable<KeyValueSilo> others)
    {
        await SendAsync(leader, firstChance: 0.9, Pick(200, 300));
        foreach (var silo in others)
            await SendAsync(silo, Pick(0.03, 0.1, 0.3), Pick(10, 50, 200));
    }

    /// <summary>Fails if a silo has lost a hook, or if <see cref="DelayCount"/> has not grown.</summary>
    public void AssertDelayedSince(int earlierCount)
    {
        Assert.False(_areHooksLost, "The runtime of a silo does not call the hooks for delays any more.");
        Assert.True(DelayCount > earlierCount, "No silo has delayed a thread.");
    }

    private Task SendAsync(KeyValueSilo silo, double firstChance, int longestMs) =>
        silo.SendLineAsync(JsonSerializer.Serialize(new DelayPlan(_random.Next(), firstChance, longestMs)));

    private T Pick<T>(params T[] choices) => choices[_random.Next(choices.Length)];
}
