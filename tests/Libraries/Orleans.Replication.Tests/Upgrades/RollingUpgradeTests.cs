using System.Globalization;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Upgrades;

/// <summary>
/// Two releases of a grain assembly, as processes, replaced one by one under load. Release 2 adds a property to the state and an operation, and changes the text of an exception.
/// </summary>
[Trait("Takes", "long")]
public sealed class RollingUpgradeTests(ITestOutputHelper output) : IAsyncLifetime
{
    private readonly UpgradeCluster _cluster = new();

    public ValueTask InitializeAsync() => default;

    public ValueTask DisposeAsync() => _cluster.DisposeAsync();

    [Fact]
    public async Task Silos_of_two_releases_have_equal_states_and_cause_no_alarm()
    {
        await _cluster.StartAsync(release: 1);
        using var stop = new CancellationTokenSource();
        var load = new CounterLoad(_cluster);
        var running = load.RunAsync(stop.Token);
        await UntilAcknowledgedAsync(load, 30);

        // Forward, back, and forward again.
        foreach (var (silo, release) in new[] { (0, 2), (1, 2), (1, 1), (1, 2), (2, 2) })
        {
            await _cluster.ReplaceAsync(silo, release);
            await UntilAcknowledgedAsync(load, 30);
            Assert.All(await _cluster.AskAllAsync("status"), status => Assert.Equal("healthy", status));
        }

        await Wait.UntilAsync("the new operation is applied", () => Task.FromResult(load.Notes.ContainsKey("done")));
        await stop.CancelAsync();
        await running;

        output.WriteLine($"new operation: {string.Join(", ", load.Notes)}; refused operation: {string.Join(", ", load.Refusals)}");
        Assert.Contains(nameof(OperationNotYetAvailableException), load.Notes.Keys);
        Assert.Contains(load.Refusals.Keys, answer => answer.EndsWith("The sequence is negative.", StringComparison.Ordinal));
        Assert.Contains(load.Refusals.Keys, answer => answer.EndsWith("A sequence number cannot be negative.", StringComparison.Ordinal));
        await CheckAsync(load);
        Assert.Single((await _cluster.AskAllAsync("dump")).Distinct());
        Assert.All(await _cluster.AskAllAsync("status"), status => Assert.Equal("healthy", status));
    }

    /// <summary>Every acknowledged call has happened once, and every refused one never.</summary>
    private async Task CheckAsync(CounterLoad load)
    {
        foreach (var key in load.Calls.Keys.Select(call => call.Key).Distinct())
        {
            var answer = Assert.Single((await _cluster.AskAllAsync($"read {key}")).Distinct());
            var read = answer.Split(' ', ',', ':').Where(word => word.Length > 0).Select(word => long.Parse(word, CultureInfo.InvariantCulture)).ToArray();
            var found = read[1..].Chunk(2).Select(step => (int)step[0]).ToArray();
            Assert.Equal(read[0], found.Length);
            Assert.Equal(found.Length, found.Distinct().Count());
            var calls = load.Calls.Where(call => call.Key.Key == key).ToArray();
            Assert.Empty(calls.Where(call => call.Value == true).Select(call => call.Key.Sequence).Except(found));
            Assert.Empty(calls.Where(call => call.Value == false).Select(call => call.Key.Sequence).Intersect(found));
        }
    }

    private static async Task UntilAcknowledgedAsync(CounterLoad load, int more)
    {
        var goal = load.Calls.Values.Count(done => done == true) + more;
        await Wait.UntilAsync($"{more} more calls are acknowledged", () => Task.FromResult(load.Calls.Values.Count(done => done == true) >= goal));
    }
}
