using System.Collections.Concurrent;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Upgrades;

/// <summary>
/// Two builds with <c>StrictGrains</c> roll out and back under load. Release 2 adds a member to a state and one to an
/// operation. It also removes a member that release 1 has marked as obsolete, and still fills. And it edits a class hierarchy.
/// </summary>
[Trait("Takes", "long")]
public sealed class ChangedMembersTests : IAsyncLifetime
{
    private const string History = "placed 7, cancelled";

    private static readonly Dictionary<(int Release, string Use), string[]> Right = new()
    {
        [(1, "nothing")] = ["done 50"],
        [(2, "nothing")] = ["done 50"],
        [(2, "discount")] = ["done 70", "refused 100"],
        [(2, "owner")] = ["done 50 ann", "refused 100 ann"],
    };

    private static readonly string[] Ways = ["class", "method"];

    private readonly UpgradeCluster _cluster = new();
    private readonly ConcurrentQueue<(int Release, string Use, string Answer)> _answers = [];
    private int _wallets;

    public ValueTask InitializeAsync() => default;

    public ValueTask DisposeAsync() => _cluster.DisposeAsync();

    [Fact]
    [Trait("Takes", "longest")]
    public async Task No_value_is_wrong_and_only_calls_that_need_a_new_member_are_refused()
    {
        await _cluster.StartAsync(release: 1);
        Assert.Equal(History, await _cluster.Running[1].AskAsync("history"));
        using var stop = new CancellationTokenSource();
        var load = Task.WhenAll(Ways.Select(way => LoadAsync(way, stop.Token)));
        try
        {
            foreach (var (silo, release) in new[] { (0, 2), (1, 2), (2, 2), (2, 1), (1, 1), (0, 1) })
            {
                await _cluster.ReplaceAsync(silo, release);
                foreach (var leader in _cluster.Running.DistinctBy(running => running.Release))
                    await CheckWithLeaderAsync(leader);
            }
        }
        finally
        {
            await stop.CancelAsync();
            await load;
        }

        Assert.NotEmpty(_answers);
        Assert.All(_answers.Distinct(), call => Assert.Contains(call.Answer, Right[(call.Release, call.Use)]));
        Assert.Single((await _cluster.AskAllAsync("dump")).Distinct());
        Assert.All(await _cluster.AskAllAsync("status"), status => Assert.Equal("healthy", status));
    }

    private static IEnumerable<string> UsesOf(SiloProcess silo) =>
        Right.Keys.Where(key => key.Release == silo.Release).Select(key => key.Use);

    /// <summary>True for an error that any restart of a silo can cause.</summary>
    private static bool IsOfRestart(string answer) => answer.Split(' ')[0]
        is $"!{nameof(ReplicationUnavailableException)}" or $"!{nameof(ReplicationOutcomeUnknownException)}";

    /// <summary>
    /// Each call of each silo has its one right answer under this leader. A busy machine may replace the leader
    /// meanwhile.
    /// </summary>
    private async Task CheckWithLeaderAsync(SiloProcess leader)
    {
        List<(string Expected, string Answer)> calls = [];
        await Wait.UntilAsync($"release {leader.Release} leads during all calls", async () =>
        {
            calls.Clear();
            var term = await leader.AskAsync("lead");
            if (!long.TryParse(term, out _))
                return false;
            var all = from silo in _cluster.Running from use in UsesOf(silo) from way in Ways select (silo, use, way);
            foreach (var (silo, use, way) in all)
                calls.Add((Right[(silo.Release, use)][leader.Release == 2 ? 0 : ^1], await ChargeAsync(silo, use, way)));
            foreach (var silo in _cluster.Running)
                calls.Add((History, await silo.AskAsync("history")));
            return term == await leader.AskAsync("lead") && !calls.Exists(call => IsOfRestart(call.Answer));
        });
        Assert.All(calls, call => Assert.Equal(call.Expected, call.Answer));
    }

    private async Task LoadAsync(string way, CancellationToken stopping)
    {
        using var timer = new PeriodicTimer(TimeSpan.FromMilliseconds(20));
        while (!stopping.IsCancellationRequested)
        {
            foreach (var (silo, use) in from silo in _cluster.Running from use in UsesOf(silo) select (silo, use))
            {
                try
                {
                    if (await ChargeAsync(silo, use, way) is var answer && !IsOfRestart(answer))
                        _answers.Enqueue((silo.Release, use, answer));
                }
                catch (Exception error) when (error is IOException or InvalidOperationException)
                {
                    // The silo is being replaced.
                }
            }

            await timer.WaitForNextTickAsync(CancellationToken.None);
        }
    }

    private Task<string> ChargeAsync(SiloProcess silo, string use, string way) =>
        silo.AskAsync($"charge-by-{way} {Interlocked.Increment(ref _wallets)} {use}");
}
