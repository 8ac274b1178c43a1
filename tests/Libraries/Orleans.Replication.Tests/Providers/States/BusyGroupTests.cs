using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Providers.States;

/// <summary>A silo whose queue of writes is full.</summary>
public sealed class BusyGroupTests
{
    private const int Queue = 8;

    private static readonly TaskCompletionSource Entered = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private static readonly TaskCompletionSource Released = new(TaskCreationOptions.RunContinuationsAsynchronously);

    [Fact]
    [Trait("Takes", "medium")]
    public async Task Writes_are_refused_before_they_are_encoded_and_the_membership_table_is_still_written()
    {
        using var folder = new TestFolder();
        await using var silo = TestSilo.Create(builder =>
        {
            // The silo's own heartbeat would overwrite the test's. It comes at a random time within this period.
            builder.Configure<ClusterMembershipOptions>(options => options.IAmAliveTablePublishTimeout = TimeSpan.FromHours(10));
            builder.UseRaftClustering().AddRaftReplication(options =>
            {
                options.DataDirectory = folder.Path;
                options.MaxQueuedProposals = Queue;
                options.ProposalTimeout = options.EvaluationTimeout = TimeSpan.FromMinutes(1);
            });
        });
        await silo.StartAsync(TestContext.Current.CancellationToken);
        var state = silo.Services.GetRequiredService<IReplicationGroup>().GetState(new StateReference<int>(GrainId.Create("busy", "a"), "s"));
        var membership = silo.Services.GetRequiredService<IMembershipTable>();
        var row = (await membership.ReadAllAsync(CancellationToken.None)).Members.Single().Item1;
        List<Task> accepted = [state.ApplyAsync(new Block()).AsTask()];
        try
        {
            await Entered.Task;
            while (silo.Group.Replica!.Proposer.Waiting.Commands < Queue)
                accepted.Add(state.WriteAsync(1).AsTask());

            await Assert.ThrowsAsync<ReplicationBusyException>(() => state.WriteAsync(2).AsTask());
            await Assert.ThrowsAsync<ReplicationBusyException>(() => state.ApplyAsync(new WithoutSerializer()).AsTask());
            row.IAmAliveTime = row.IAmAliveTime.AddHours(1);
            accepted.Add(membership.UpdateIAmAliveAsync(row, CancellationToken.None));
            await Wait.UntilAsync(
                "the urgent write is in the queue", () => Task.FromResult(silo.Group.Replica.Proposer.Waiting.Commands > Queue));
        }
        finally
        {
            Released.SetResult();
        }

        await Task.WhenAll(accepted);
        Assert.Equal(1, await state.ReadAsync());
        Assert.Equal(row.IAmAliveTime, (await membership.ReadAllAsync(CancellationToken.None)).Members.Single().Item1.IAmAliveTime);
    }

    [GenerateSerializer]
    [Alias("BusyGroupTests.Block")]
    internal sealed record Block : IReplicatedOperation<int, bool>
    {
        public OperationResult<int, bool> Apply(int state, in OperationContext context)
        {
            Entered.TrySetResult();
            Released.Task.Wait();
            return (state, true);
        }
    }

    private sealed record WithoutSerializer : IReplicatedOperation<int, bool>
    {
        public OperationResult<int, bool> Apply(int state, in OperationContext context) => (state, true);
    }
}
