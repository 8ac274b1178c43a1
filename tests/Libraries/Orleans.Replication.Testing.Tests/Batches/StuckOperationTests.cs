using Microsoft.Extensions.DependencyInjection;
using Orleans.TestingHost;

namespace Orleans.Replication.Testing.Tests.Batches;

/// <summary>Several operations that wait together exceed the <c>EvaluationTimeout</c>.</summary>
[Trait("Takes", "medium")]
public sealed class StuckOperationTests
{
    [Fact]
    public async Task Each_stuck_operation_is_rejected_and_blocks_only_one_thread()
    {
        await using var cluster = new InProcessTestClusterBuilder(1).AddRaftReplication(options =>
        {
            options.EvaluationTimeout = TimeSpan.FromSeconds(3);
            options.ProposalTimeout = TimeSpan.FromMinutes(1);
        }).Build();
        await cluster.DeployAsync();
        var group = cluster.GetSiloServiceProvider().GetRequiredService<IReplicationGroup>();
        var reference = new StateReference<Turnstile>(GrainId.Create("turnstile", "north"), "passes");
        var first = group.GetState(reference);
        var second = group.GetState(reference);
        await first.ApplyAsync(s => s.Pass(false));
        try
        {
            var calls = Task.WhenAll(
                CallAsync(first, false), CallAsync(second, false), CallAsync(first, true), CallAsync(first, false),
                CallAsync(first, true), CallAsync(second, true), CallAsync(second, false));
            while (!calls.IsCompleted && Turnstile.StuckRuns <= 3)
                await Task.Delay(50);
            Assert.Equal(3, Turnstile.StuckRuns);
            await calls;
            Assert.Equal(5, await first.ReadAsync(s => s.Passes));
        }
        finally
        {
            Turnstile.Released.Set();
        }
    }

    private static Task CallAsync(IReplicatedState<Turnstile> state, bool sticks)
    {
        Task call = state.ApplyAsync(s => s.Pass(sticks)).AsTask();
        return sticks ? Assert.ThrowsAsync<OperationRejectedException>(() => call) : call;
    }
}

[GenerateSerializer, BatchedOperations]
public sealed class Turnstile
{
    private static int _stuckRuns;

    public static ManualResetEventSlim Released { get; } = new();

    public static int StuckRuns => Volatile.Read(ref _stuckRuns);

    [Id(0)]
    public int Passes { get; set; }

    [Operation]
    public int Pass(bool sticks)
    {
        Passes++;
        if (sticks)
            Block();
        return Passes;
    }

    private static void Block()
    {
        Interlocked.Increment(ref _stuckRuns);
        Released.Wait();
    }
}
