using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Backups;
using Orleans.Replication.Raft;
using Orleans.Replication.Tests.Data;
using Orleans.Replication.Tests.Silos;
using Kind = Orleans.Replication.Cluster.Backups.BackupStep.Types.Kind;

namespace Orleans.Replication.Tests.Cluster.Backups;

/// <summary>After a silo has joined, shards move for minutes. An attempt must not depend on a pause between them.</summary>
[Collection<WanderingShardUsers>, Trait("Takes", "long")]
public sealed class MovingShardBackupTests(WanderingShard shard)
{
    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    public async Task A_replica_that_leaves_after_the_cut_is_sealed_before_it_is_deleted()
    {
        using var folder = new TestFolder();
        await shard.SettleOnAsync(0);
        await using var source = await PinAsync();

        await shard.LeaveAsync(0, to: 1);
        await source.AskAsync(Step(Kind.Seal), Stream.Null, Cancelled);
        await shard.SettleOnAsync(1);

        await using (var file = File.Create(folder.Sub("backup")))
            await source.AskAsync(Step(Kind.Copy), file, Cancelled);
        Assert.Empty((await RaftBackup.VerifyAsync(folder.Sub("backup"), cancellationToken: Cancelled)).Problems);
    }

    [Fact]
    public async Task An_attempt_that_ends_before_its_seal_does_not_keep_the_replica()
    {
        await shard.SettleOnAsync(0);
        await (await PinAsync()).DisposeAsync();

        await shard.LeaveAsync(0, to: 1);

        Assert.Null(shard.ReplicaOn(0));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_replica_that_stays_is_chosen_before_a_leader_that_will_be_removed(bool isLocal)
    {
        await shard.SettleOnAsync(0);
        var options = new RaftReplicationOptions { Shards = { [WanderingShard.Set] = new() { Count = 1 } } };
        var plan = await BackupPlan.ReadAsync(shard[0].Group, options, Cancelled);
        var offer = new BackupPart { Group = WanderingShard.Name, Incarnation = plan.Groups[^1].Incarnation ?? "" };
        var staying = new OfferingSilo(shard[0].Replication.PeerId, offer);
        var leaving = new OfferingSilo(shard[1].Replication.PeerId, new(offer) { Leads = true });
        await using var cut = new ClusterCut(plan, new HashSet<string>());
        await cut.AddAsync([leaving, staying], Cancelled);

        cut.Choose(preferred: isLocal ? leaving.Silo : null);
        await cut.PinAsync(TimeSpan.FromSeconds(1), Cancelled);

        Assert.Equal((true, false), (staying.HasHeld, leaving.HasHeld));
    }

    private static BackupStep Step(Kind kind) => new()
    {
        Kind = kind,
        Groups = { WanderingShard.Name },
        Hold = Guid.NewGuid().ToString(),
        LimitTicks = TimeSpan.FromSeconds(1).Ticks,
    };

    private async Task<LocalBackupSource> PinAsync()
    {
        var source = ActivatorUtilities.CreateInstance<LocalBackupSource>(shard.Services(0));
        await source.AskAsync(Step(Kind.Hold), Stream.Null, Cancelled);
        await source.AskAsync(Step(Kind.Release), Stream.Null, Cancelled);
        return source;
    }

    private sealed class OfferingSilo(string silo, BackupPart offer) : IBackupSource
    {
        public string Silo => silo;

        public bool HasHeld { get; private set; }

        public Task<BackupAnswer> AskAsync(BackupStep step, Stream destination, CancellationToken cancellationToken)
        {
            HasHeld |= step.Kind == Kind.Hold;
            return Task.FromResult(new BackupAnswer { Parts = { offer } });
        }

        public ValueTask DisposeAsync() => default;
    }
}
