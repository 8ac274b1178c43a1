using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Time.Testing;
using Orleans.Hosting;
using Orleans.Replication.Cluster.Identity;
using Orleans.Replication.Hosting;
using Orleans.Replication.Tests.Providers.Storage;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Hosting;

/// <summary>Silos of one Orleans cluster with another membership provider, and without Discovery or Peers.</summary>
public sealed class SeparateGroupsTests
{
    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_silo_with_a_group_of_its_own_does_not_start_and_the_running_one_continues()
    {
        using var folder = new TestFolder();
        await using var first = TestSilo.CreateAlone(silo => AddStorage(silo, folder.Sub("first")));
        await first.StartAsync(TestContext.Current.CancellationToken);
        await using var second = TestSilo.Create(silo =>
        {
            AddStorage(silo.UseDevelopmentClustering(first.Address.Endpoint), folder.Sub("second"));

            // A silo starts if the answer is late. With a clock that stands still, it never is.
            silo.Services.AddSingleton(services => ActivatorUtilities.CreateInstance<SeparateGroups>(services, new FakeTimeProvider()));
        });

        var error = await Assert.ThrowsAsync<ReplicationConfigurationException>(() => second.StartAsync(TestContext.Current.CancellationToken));

        Assert.Contains("have separate data", error.Message, StringComparison.Ordinal);
        Assert.Contains(first.Group.GetStatus().Incarnation!, error.Message, StringComparison.Ordinal);
        await first.Grains.GetGrain<IVaultGrain>("1").SetAsync(1);
        Assert.Empty(first.Services.GetRequiredService<GroupIdentities>().Alarms);
    }

    private static void AddStorage(ISiloBuilder silo, string folder) =>
        silo.AddRaftReplication(options => options.DataDirectory = folder).AddRaftGrainStorageAsDefault();
}
