using System.Text;
using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Proposals;

public sealed class CostlyCommandTests
{
    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Theory]
    [InlineData(true, 64 << 10)] // Each large command fills an entry.
    [InlineData(false, 1 << 20)]
    [Trait("Takes", "medium")]
    public async Task A_small_command_overtakes_those_of_a_large_record_which_keep_their_order(bool onLeader, int entryBytes)
    {
        using var gate = new ManualResetEventSlim();
        var running = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        await using var cluster = await TestCluster.StartAsync(3, options => options with
        {
            Tables = [.. options.Tables, new Padded(running, gate)],
            MaxBatchBytes = entryBytes,
            MinElectionTimeout = TimeSpan.FromSeconds(2),
            MaxElectionTimeout = TimeSpan.FromSeconds(4),
            EvaluationTimeout = TimeSpan.FromSeconds(20),
            ProposalTimeout = TimeSpan.FromSeconds(60),
        });
        var group = (onLeader ? cluster.Leader : cluster.Followers.First()).Group;
        await group.ProposeAsync(KeyValueTable.Put("small", "1"), Cancelled);

        var large = Enumerable.Range(0, 20).Select(_ => group.ProposeAsync(new("padded", "large"u8.ToArray(), default), Cancelled).AsTask()).ToList();
        var small = group.ProposeAsync(KeyValueTable.Put("small", "2"), Cancelled).AsTask();
        await Eventually.EndsAsync("the first command to run", running.Task);
        await Eventually.TrueAsync("all others to wait", () => cluster.Leader.Group.Replica!.Queue.Waiting.Commands >= large.Count);
        gate.Set();

        var (versions, overtaking) = ((await Task.WhenAll(large)).Select(result => result.Version).ToList(), (await small).Version);
        Assert.Equal(versions.Order(), versions);
        Assert.InRange(versions.Count(version => version < overtaking), 0, 1);
    }

    /// <summary>Each command writes a large record. The first one waits for the test.</summary>
    private sealed class Padded(TaskCompletionSource running, ManualResetEventSlim gate) : IReplicatedTable
    {
        public string Name => "padded";

        public CommandOutcome Apply(in CommandContext context, IStateTransaction state)
        {
            running.TrySetResult();
            gate.Wait(Cancelled);
            state.Put(context.Key, Encoding.UTF8.GetBytes($"{context.Index}".PadRight(256 << 10)));
            return CommandOutcome.Ok();
        }
    }
}
