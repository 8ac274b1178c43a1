using Orleans.Replication.Tests.Silos;
using Orleans.Replication.Tests.Upgrades;

namespace Orleans.Replication.Nemesis.Versions;

/// <summary>Builds of one application with <c>RefuseBreakingChanges</c> replace each other, while players win games.</summary>
public sealed class BreakingBuildTests : IAsyncLifetime
{
    private const int Former = 1;
    private const int Safe = 2;
    private const int Breaking = 3;
    private const int GamesPerStep = 30;

    private readonly UpgradeCluster _cluster = new();

    public ValueTask InitializeAsync() => default;

    public ValueTask DisposeAsync() => _cluster.DisposeAsync();

    [Fact]
    public async Task A_breaking_build_stops_at_the_first_silo_and_a_safe_one_rolls_out_and_back()
    {
        await _cluster.StartAsync(Former);
        using var stop = new CancellationTokenSource();
        var load = new CounterLoad(_cluster, verb: "win");
        var running = load.RunAsync(stop.Token);
        try
        {
            await UntilAcknowledgedAsync(load);
            await RefuseAsync(load);
            await RollAsync(load, Safe);
            await RollAsync(load, Former);
        }
        finally
        {
            await stop.CancelAsync();
            await running;
        }

        await CheckGamesAsync(load);
        Assert.All(await _cluster.AskAllAsync("status"), status => Assert.Equal("healthy", status));
    }

    private static Task UntilAcknowledgedAsync(CounterLoad load)
    {
        var goal = Count() + GamesPerStep;
        return Wait.UntilAsync($"{GamesPerStep} more games are acknowledged", () => Task.FromResult(Count() >= goal));

        int Count() => load.Calls.Values.Count(isDone => isDone == true);
    }

    private async Task RefuseAsync(CounterLoad load)
    {
        var noted = await ReadContractsAsync();

        var refusal = await Assert.ThrowsAsync<IOException>(() => _cluster.ReplaceAsync(0, Breaking));

        Assert.Contains("This silo does not start, because of RefuseBreakingChanges", refusal.Message, StringComparison.Ordinal);
        Assert.Contains("GameResult.Won was stored as 1, which now means Drawn", refusal.Message, StringComparison.Ordinal);
        await UntilAcknowledgedAsync(load);
        Assert.Equal(noted, await ReadContractsAsync());

        await _cluster.ReplaceAsync(0, Former);
        await UntilAcknowledgedAsync(load);

        // The breaking build signs this player up as soon as it can call a grain.
        Assert.Equal("", await ReadAsync("player newcomer"));
    }

    private async Task RollAsync(CounterLoad load, int release)
    {
        var noted = await ReadContractsAsync();
        for (var silo = 0; silo < 3; silo++)
        {
            await _cluster.ReplaceAsync(silo, release);
            await UntilAcknowledgedAsync(load);
        }

        await Wait.UntilAsync($"the contracts of release {release} are current", async () => await ReadContractsAsync() != noted);
    }

    /// <summary>Each acknowledged game is stored. A game that the breaking build had stored would not read as a win.</summary>
    private async Task CheckGamesAsync(CounterLoad load)
    {
        foreach (var player in load.Calls.GroupBy(call => call.Key.Key))
        {
            var games = (await ReadAsync($"player {player.Key}")).Split(',', StringSplitOptions.RemoveEmptyEntries);
            var acknowledged = player.Where(call => call.Value == true).Select(call => $"{call.Key.Sequence}:Won");
            var possible = player.Where(call => call.Value != false).Select(call => $"{call.Key.Sequence}:Won");
            Assert.Empty(acknowledged.Except(games));
            Assert.Empty(games.Except(possible));
        }
    }

    /// <summary>Returns a hash of the noted contracts and their versions, once there are some.</summary>
    private async Task<string> ReadContractsAsync()
    {
        var dump = "";
        await Wait.UntilAsync("the cluster has noted contracts", async () =>
        {
            dump = await ReadAsync("dump contracts");
            return !dump.StartsWith("0 ", StringComparison.Ordinal);
        });
        return dump;
    }

    /// <summary>Repeats a question that meets an election or the restart of another silo.</summary>
    private async Task<string> ReadAsync(string question)
    {
        var answer = "";
        await Wait.UntilAsync($"a silo answers '{question}'", async () =>
        {
            answer = await _cluster.Running[0].AskAsync(question);
            return !answer.StartsWith('!');
        });
        return answer;
    }
}
