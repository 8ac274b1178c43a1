// Runs the code of transfers.md on three silos, and kills the leader of the accounts twice.
using System.Collections.Concurrent;
using Orleans.Configuration;
using Orleans.Replication;
using Orleans.TestingHost;
using Xunit;

const long Opening = 100;
var isSharded = args.Contains("shard");
var builder = new InProcessTestClusterBuilder(3).AddRaftReplication(options =>
{
    if (isSharded)
        options.Shards["bank"] = new() { Count = 2 };
    else
        options.Groups.Add("bank");
});
var (calls, lost) = (0, 0);
builder.ConfigureClient(client => client
    .Configure<ClientMessagingOptions>(options => options.ResponseTimeout = TimeSpan.FromSeconds(5))
    .AddOutgoingGrainCallFilter(async call =>
    {
        // A kill rarely falls between a commit and its answer, so some more answers get lost.
        await call.Invoke();
        if (call.MethodName == nameof(IAccountGrain.Transfer) && Interlocked.Increment(ref calls) % 5 == 0)
            throw new ReplicationOutcomeUnknownException($"Answer {Interlocked.Increment(ref lost)} is lost.");
    }));
await using var cluster = builder.Build();
await cluster.DeployAsync();

string[] names = ["{ann}/cash", "{ann}/savings", "{ann}/travel"];
foreach (var name in names)
    await cluster.Client.GetGrain<IAccountGrain>(name).PayIn(Guid.NewGuid(), Opening);
var group = isSharded ? $"bank.{System.IO.Hashing.XxHash64.HashToUInt64("ann"u8) % 2}" : "bank";

ConcurrentQueue<(Order Order, Outcome Outcome)> answers = [];
using var end = new CancellationTokenSource();
var payers = Enumerable.Range(0, 6).Select(seed => PayRandomlyAsync(new(seed))).ToArray();
await MoreAnswersAsync();
var killed = await cluster.GetReplicas().KillLeaderAsync(group);
await MoreAnswersAsync();
await cluster.RestartSiloAsync(killed);
await MoreAnswersAsync();
await cluster.GetReplicas().KillLeaderAsync(group);
await MoreAnswersAsync();
end.Cancel();
await Task.WhenAll(payers);

Assert.True(lost > 0);
Assert.Equal([Outcome.Paid, Outcome.TooPoor], answers.Select(answer => answer.Outcome).Distinct().Order());
await Task.WhenAll(answers.Select(async answer => Assert.Equal(answer.Outcome, await PayAsync(answer.Order))));
foreach (var name in names)
{
    var paid = answers.Where(answer => answer.Outcome == Outcome.Paid).Select(answer => answer.Order);
    var expected = Opening + paid.Sum(order => (order.To == name ? order.Cents : 0) - (order.From == name ? order.Cents : 0));
    Assert.Equal(expected, await StateOf(name).ReadAsync(account => account.Cents));
    Assert.InRange(expected, 0, names.Length * Opening);
}

Console.WriteLine("Each transfer has counted once.");

IReplicatedState<Account> StateOf(string name)
{
    var bank = cluster.Silos.First(silo => silo.IsActive).ServiceProvider.GetRequiredKeyedService<IReplicationGroup>("bank");
    return bank.GetState(bank.ReferenceOf<Account>(cluster.Client.GetGrain<IAccountGrain>(name)));
}

Task<Outcome> PayAsync(Order order) =>
    Payments.PayAsync(cluster.Client.GetGrain<IAccountGrain>(order.From), order.Id, order.To, order.Cents, default);

async Task PayRandomlyAsync(Random random)
{
    while (!end.IsCancellationRequested)
    {
        // Each order is sent twice at once, as by an impatient user.
        var order = new Order(Guid.NewGuid(), names[random.Next(3)], names[random.Next(3)], random.Next(1, 150));
        var both = await Task.WhenAll(PayAsync(order), PayAsync(order));
        answers.Enqueue((order, Assert.Single(both.Distinct())));
    }
}

async Task MoreAnswersAsync()
{
    for (var goal = answers.Count + 15; answers.Count < goal;)
        await await Task.WhenAny([.. payers, Task.Delay(20)]);
}

internal sealed record Order(Guid Id, string From, string To, long Cents);
