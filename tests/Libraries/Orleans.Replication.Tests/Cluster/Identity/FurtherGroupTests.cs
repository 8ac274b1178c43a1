using Microsoft.Extensions.DependencyInjection;
using Orleans.Hosting;
using Orleans.Replication.Cluster.Administration;
using Orleans.Replication.Cluster.Identity;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Raft;
using Orleans.Replication.Tests.Providers.Clustering;
using Orleans.Replication.Tests.Providers.Storage;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Cluster.Identity;

/// <summary>The folder of a further group changes while its silo is stopped.</summary>
[Trait("Takes", "long")]
public sealed class FurtherGroupTests
{
    private const string Group = "billing";

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    public async Task A_lost_group_is_not_served_empty_until_it_is_restored_or_the_empty_one_is_adopted()
    {
        using var backups = new TestFolder();
        await using var cluster = await SiloCluster.CreateAsync(1, silo => silo
            .AddRaftGrainStorageAsDefault(options => options.Group = Group)
            .AddRaftReplication(options => (options.Groups, options.CatchUpTimeout) = ([Group], TimeSpan.FromMilliseconds(100))));
        await Vault().SetAsync(7);
        await Wait.UntilAsync("the group has a record", () => Task.FromResult(Recorded() is not null));
        var (first, peer) = (Recorded()!.Incarnation, Replica().LocalId);
        await Replica().BackupAsync(backups.Sub("backup"), Cancelled);

        await LoseFolderAsync();
        await cluster.StartAsync(0);
        var empty = Replica().GetStatus().Incarnation!;
        var refusal = await Assert.ThrowsAsync<GroupUnavailableException>(async () => await Replica().ReadBarrierAsync(Cancelled));
        Assert.Contains($"has the incarnation {empty} of 'billing', but the cluster uses {first}", refusal.Message, StringComparison.Ordinal);
        Assert.Contains($"incarnations adopt billing {empty}", Replica().GetStatus().WaitsFor, StringComparison.Ordinal);
        await Assert.ThrowsAsync<ArgumentException>(() => AdoptAsync(Group, "mistyped"));
        await Assert.ThrowsAsync<ArgumentException>(() => AdoptAsync(ReplicationGroups.Default, empty));

        var listed = (await AdoptAsync(Group, empty)).Groups.Single(group => group.Group == Group);
        Assert.Equal((empty, first, empty), (listed.Incarnation, listed.Former.Single(), listed.Folders[peer]));
        Assert.Equal(0, await Vault().GetAsync());

        await LoseFolderAsync();
        var restored = await RaftBackup.RestoreAsync(
            backups.Sub("backup"), new() { DataDirectory = cluster.Folder(0), Member = peer, Voters = [peer] }, Cancelled);
        await cluster.StartAsync(0);
        await Wait.UntilAsync("the restored group is used", () => Task.FromResult(Recorded()!.Incarnation == restored.Incarnation));
        Assert.Equal(7, await Vault().GetAsync());
        Assert.Equal(OriginKind.Restored, Recorded()!.Kind);
        Assert.Equal([first, empty], Recorded()!.Former);

        IVaultGrain Vault() => cluster.Grains(0).GetGrain<IVaultGrain>("1");

        RaftGroup Replica() => cluster.Services(0).GetRequiredService<IReplicationHost>().GetGroup(Group);

        GroupIdentity? Recorded() => cluster.Services(0).GetRequiredService<GroupIdentities>().Find(Group);

        Task<IncarnationsReply> AdoptAsync(string group, string incarnation) =>
            cluster.Services(0).GetRequiredService<IncarnationRequests>().AnswerAsync(new() { Group = group, Adopt = incarnation }, Cancelled);

        async Task LoseFolderAsync()
        {
            await cluster.StopAsync(0);
            Directory.Delete(Path.Combine(cluster.Folder(0), "groups", Group), recursive: true);
        }
    }
}
