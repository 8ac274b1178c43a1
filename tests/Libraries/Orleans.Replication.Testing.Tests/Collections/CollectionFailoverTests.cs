using Microsoft.Extensions.DependencyInjection;
using Orleans.TestingHost;

namespace Orleans.Replication.Testing.Tests.Collections;

/// <summary>The leader is killed while callers on the two other silos write, take and watch.</summary>
public sealed class CollectionFailoverTests : IDisposable
{
    private const int Writers = 4;
    private const int Rounds = 30;
    private const int Total = Writers * Rounds;

    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(2);
    private static readonly GrainId Owner = GrainId.Create("owner", "failover");
    private static readonly DictionaryReference<string, int> Accounts = new(Owner, "accounts");
    private static readonly LogReference<int> Jobs = new(Owner, "jobs");

    private readonly CancellationTokenSource _patience = new(2 * Patience);

    public void Dispose() => _patience.Dispose();

    [Fact]
    [Trait("Takes", "long")]
    public async Task Each_change_counts_once_and_the_next_leader_frees_the_space()
    {
        await using var cluster = new InProcessTestClusterBuilder(3)
            .AddRaftReplication(options => options.ProposalTimeout = options.ReadTimeout = Patience).Build();
        await cluster.DeployAsync();
        var leader = await cluster.GetReplicas().GetLeaderAsync();
        var others = cluster.Silos.Where(silo => silo != leader).Select(silo => silo.ServiceProvider).ToArray();
        var groups = Array.ConvertAll(others, silo => silo.GetRequiredService<IReplicationGroup>());
        await groups[0].GetDictionary(new DictionaryReference<int, int>(GrainId.Create("owner", "expiring"), "items"))
            .SetAsync(1, 1, timeToLive: TimeSpan.FromDays(1));
        var accounts = groups[0].GetDictionary(Accounts);
        var watching = WatchAsync(accounts, await accounts.SetAsync("bank", Total));
        var taking = TakeAsync(groups[1].GetQueue(Jobs));
        var kill = new Lazy<Task>(() => Task.Run(() => cluster.KillSiloAsync(leader)));

        await Task.WhenAll(Enumerable.Range(0, Writers).Select(writer => WriteAsync(groups[writer % 2], writer, kill)));

        Assert.Equal(Enumerable.Range(0, Total).Reverse(), await watching);
        var taken = await taking;
        Assert.Equal(Enumerable.Range(0, Total), taken.Select(job => (int)job.Offset));
        Assert.Equal(Enumerable.Range(0, Total), taken.Select(job => job.Value).OrderBy(job => job / Rounds));
        var returned = (await cluster.RestartSiloAsync(leader))!.ServiceProvider.GetRequiredService<IReplicationGroup>();
        Assert.Equal([Rounds, Rounds, Rounds, Rounds, 0], (await returned.GetDictionary(Accounts).GetRangeAsync()).Items.Select(item => item.Value));
        Assert.Equal(0, await returned.GetQueue(Jobs).CountAsync());

        // Only the accounts and the two headers stay.
        var replica = others[0].GetRequiredService<IReplicationHost>().GetGroup(ReplicationGroups.Default);
        await replica.SetTimeAsync(replica.Time.AddDays(2));
        await CollectionSilo.UntilAsync(() => Task.FromResult(replica.GetReader("collections").Scan(default).Count() == Writers + 1 + 2));
    }

    /// <summary>The second third of the rounds runs during the kill, and the last third after it.</summary>
    private static async Task WriteAsync(IReplicationGroup group, int writer, Lazy<Task> kill)
    {
        for (var round = 0; round < Rounds; round++)
        {
            var killing = round >= Rounds / 3 ? kill.Value : Task.CompletedTask;
            if (round == 2 * Rounds / 3)
                await killing;
            var (job, transfer) = ((writer * Rounds) + round, new Transfer("bank", $"{writer}", 1));
            if (round % 2 == 0)
            {
                await group.GetDictionary(Accounts).ApplyAsync(transfer);
                await group.GetQueue(Jobs).EnqueueAsync(job);
            }
            else
            {
                Assert.True((await group.TransactAsync(new GroupTransaction().Apply(Accounts, transfer).Enqueue(Jobs, job))).Committed);
            }
        }
    }

    /// <returns>The balance of the bank after each change.</returns>
    private async Task<List<int>> WatchAsync(IReplicatedDictionary<string, int> accounts, long version) =>
        await accounts.WatchAsync(version, _patience.Token).Take(Total)
            .Select(change => change.Written.Single(item => item.Key == "bank").Value).ToListAsync(_patience.Token);

    private async Task<List<LogItem<int>>> TakeAsync(IReplicatedQueue<int> queue)
    {
        var taken = new List<LogItem<int>>();
        while (taken.Count < Total)
        {
            await queue.WaitAsync(_patience.Token);
            taken.AddRange(await queue.DequeueManyAsync(20, _patience.Token));
        }

        return taken;
    }
}
