using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Raft;
using Orleans.Replication.Tests.Providers.Storage;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Providers.Clustering;

/// <summary>A backup that is restored beside the running original, with the same cluster id, is a cluster of its own.</summary>
public sealed class RestoredClusterTests
{
    [Fact]
    public async Task A_restored_cluster_has_the_data_of_the_running_original_but_none_of_its_silos()
    {
        await using var original = await SiloCluster.CreateAsync(1, silo => silo.UseRaftGrainDirectoryAsDefault());
        await original.Grains(0).GetGrain<IVaultGrain>("1").SetAsync(1);
        await using var restored = await RestoreAsync(original, silo => silo.UseRaftGrainDirectoryAsDefault());

        // With the original's directory, this call would go to the original's silo.
        Assert.Equal(1, await restored.Grains(0).GetGrain<IVaultGrain>("1").GetAsync());
        await restored.Grains(0).GetGrain<IVaultGrain>("1").SetAsync(2);
        Assert.Equal([restored.Address(0)], await SilosOfAsync(restored));
        Assert.Equal([original.Address(0)], await SilosOfAsync(original));
        Assert.Equal(SiloStatus.None, original.StatusSeenBy(0, restored.Address(0)));
        Assert.Equal(1, await original.Grains(0).GetGrain<IVaultGrain>("1").GetAsync());
    }

    /// <summary>An address of the original can get into the restored cluster by other ways as well: it is in the state of a grain, or an operator has put it there.</summary>
    [Fact]
    [Trait("Takes", "long")]
    public async Task A_silo_accepts_no_messages_from_a_silo_of_another_incarnation()
    {
        await using var original = await SiloCluster.CreateAsync(1);
        await using var restored = await RestoreAsync(
            original, silo => silo.Configure<ClusterMembershipOptions>(options => options.NumMissedProbesLimit = 3));
        var stranger = (await original.ReadTableAsync(0)).Members.Single().Item1;
        var table = await restored.ReadTableAsync(0);
        Assert.True(await restored.Table(0).InsertRowAsync(stranger, table.Version.Next()));

        // The restored silo believes in it, and would tell it of a newer list of silos.
        await restored.WaitUntilAllSeeAsync(original.Address(0), SiloStatus.Dead);
        Assert.Equal(SiloStatus.None, original.StatusSeenBy(0, restored.Address(0)));
        Assert.Equal([original.Address(0)], await SilosOfAsync(original));
    }

    private static async Task<SiloCluster> RestoreAsync(SiloCluster original, Action<ISiloBuilder>? configure = null)
    {
        using var folder = new TestFolder();
        var backup = folder.Sub("backup");
        await original.Services(0).GetRequiredService<IReplicationHost>().GetGroup(ReplicationGroups.Default).BackupAsync(backup);
        var restored = new SiloCluster(1, configure);
        var peer = restored.Peer(0)[(restored.Peer(0).LastIndexOf('/') + 1)..];
        await RaftBackup.RestoreAsync(backup, new RaftRestoreOptions { DataDirectory = restored.Folder(0), Member = peer, Voters = [peer] });
        await restored.StartAsync(0);
        return restored;
    }

    private static async Task<IEnumerable<SiloAddress>> SilosOfAsync(SiloCluster cluster) => (await cluster.ReadTableAsync(0)).Members.Select(row => row.Item1.SiloAddress);
}
