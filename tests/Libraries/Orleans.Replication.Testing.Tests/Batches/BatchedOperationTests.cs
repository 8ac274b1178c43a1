using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Time.Testing;
using Orleans.Replication.Testing.Tests.Collections;
using Orleans.TestingHost;

namespace Orleans.Replication.Testing.Tests.Batches;

/// <summary>In the same order, batched and single operations give equal results and an equal last value.</summary>
[Collection(nameof(CollectionSilo))]
public sealed class BatchedOperationTests(CollectionSilo silo)
{
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(2);

    [Fact]
    public Task Batches_of_a_silo_equal_single_operations() => CompareAsync(silo.Services, seeds: 24);

    [Fact]
    public Task Batches_of_a_client_equal_single_operations() =>
        CompareAsync(silo.Client.ServiceProvider, seeds: 12, WaitFor.Writes);

    [Fact]
    [Trait("Takes", "long")]
    public Task That_holds_for_300_seeds() => CompareAsync(silo.Services, seeds: 300);

    [Fact]
    public async Task A_batched_state_in_memory_gives_the_results_of_a_silo()
    {
        for (var seed = 0; seed < 12; seed++)
        {
            Assert.Equal(
                await RackScript.RunAsync(NewState<BatchedRack>(silo.Services), seed, WaitFor.Nothing),
                await RackScript.RunAsync(new InMemoryReplicatedState<BatchedRack>(), seed, WaitFor.Nothing));
        }
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task No_batch_waits_for_a_fake_clock()
    {
        var builder = new InProcessTestClusterBuilder(1).AddRaftReplication();
        builder.ConfigureSilo((_, host) => host.Services
            .AddSingleton<TimeProvider>(new FakeTimeProvider())
            .UseTimeProviderForBackgroundAreas(TimeProvider.System));
        await using var cluster = builder.Build();
        await cluster.DeployAsync().WaitAsync(Patience);
        var state = NewState<BatchedRack>(cluster.GetSiloServiceProvider());
        var add = new RackOperation<BatchedRack>(RackAction.Add, 1);

        // A queue waits for the callers of its last batch. Here, most of them never return.
        int[] bursts = [100, 10, 1];
        foreach (var calls in bursts)
            await Task.WhenAll(Enumerable.Range(0, calls).Select(_ => state.ApplyAsync(add).AsTask())).WaitAsync(Patience);

        Assert.Equal(bursts.Sum(), await state.ReadAsync(rack => rack.Items.Count));
        Assert.InRange(await RackScript.CountVersionsAsync(state), bursts.Length, bursts.Sum() - 1);
    }

    private static async Task CompareAsync(IServiceProvider services, int seeds, WaitFor wait = WaitFor.Nothing)
    {
        var savedVersions = 0;
        for (var seed = 0; seed < seeds; seed++)
        {
            var single = NewState<Rack>(services);
            var batched = NewState<BatchedRack>(services);
            Assert.Equal(
                await RackScript.RunAsync(single, seed, WaitFor.EachCall),
                await RackScript.RunAsync(batched, seed, wait));
            savedVersions += await RackScript.CountVersionsAsync(single) - await RackScript.CountVersionsAsync(batched);
        }

        Assert.True(savedVersions > 0, "No batch has formed.");
    }

    private static IReplicatedState<TRack> NewState<TRack>(IServiceProvider services) => services
        .GetRequiredService<IReplicationGroup>()
        .GetState(new StateReference<TRack>(GrainId.Create(typeof(TRack).Name, $"{Guid.NewGuid():N}"), "rack"));
}
