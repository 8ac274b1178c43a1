using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Cluster.Administration;
using Orleans.Replication.Raft;
using Orleans.Replication.Tests.Grains;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Cluster.Administration;

/// <summary>The groups of a silo, operated from its own process.</summary>
public sealed class ManagerTests(ThreeSilos silos) : IClassFixture<ThreeSilos>
{
    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    private ReplicationManager Manager(int silo) => silos[silo].Services.GetRequiredService<ReplicationManager>();

    [Fact]
    public async Task Every_silo_can_return_the_status_take_snapshots_and_backups_and_transfer_leadership()
    {
        await silos.Grains(0).GetGrain<IReplicatedBasketGrain>("in the backup").Add(1);
        Assert.Equal(ReplicationGroups.Default, Assert.Single(Manager(0).GetStatus()).Name);
        Assert.Equal(3, Manager(1).GetStatus(ReplicationGroups.Default).Members.Count);
        Assert.True(await Manager(2).TakeSnapshotAsync(ReplicationGroups.Default, Cancelled) > 0);
        var path = Path.Combine(Path.GetTempPath(), Guid.NewGuid().ToString("N"));
        try
        {
            await using (var file = File.Create(path))
                Assert.True((await Manager(1).BackupAsync(ReplicationGroups.Default, file, stale: false, Cancelled)).Index > 0);
            var verified = await RaftBackup.VerifyAsync(path, cancellationToken: Cancelled);
            Assert.Empty(verified.Problems);
            Assert.Contains("states", string.Join(' ', verified.Records.Keys), StringComparison.OrdinalIgnoreCase);
        }
        finally
        {
            File.Delete(path);
        }

        var former = Manager(0).GetStatus(ReplicationGroups.Default).Leader;
        var next = silos.All.Select(silo => silo.Replication.PeerId).First(id => id != former);
        await Wait.UntilAsync("another leads", async () =>
        {
            try
            {
                await Manager(0).TransferLeadershipAsync(ReplicationGroups.Default, next, Cancelled);
            }
            catch (ReplicationUnavailableException)
            {
                // It has to have acknowledged everything that is committed at that moment.
            }

            return Manager(0).GetStatus(ReplicationGroups.Default).Leader == next;
        });
    }

    [Fact]
    public async Task Unknown_names_are_refused()
    {
        Assert.Throws<ReplicationConfigurationException>(() => Manager(0).GetStatus("other"));
        await Assert.ThrowsAsync<ReplicationConfigurationException>(() => Manager(0).TakeSnapshotAsync("other", Cancelled));
        await Assert.ThrowsAsync<ArgumentException>(() => Manager(0).TransferLeadershipAsync(ReplicationGroups.Default, "nobody", Cancelled));
    }
}
