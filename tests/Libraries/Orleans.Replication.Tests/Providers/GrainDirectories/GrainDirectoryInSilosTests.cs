using Microsoft.Extensions.DependencyInjection;
using Orleans.GrainDirectory;
using Orleans.Hosting;
using Orleans.Replication.Tests.Providers.Clustering;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Providers.GrainDirectories;

/// <summary>Grains that Orleans registers in the directory.</summary>
public sealed class GrainDirectoryInSilosTests
{
    [Fact]
    [Trait("Takes", "long")]
    public async Task Concurrent_calls_from_all_silos_reach_the_one_registered_activation()
    {
        await using var cluster = await SiloCluster.CreateAsync(3, WithDirectory);
        for (var grain = 0; grain < 5; grain++)
        {
            var answers = await Task.WhenAll(Enumerable.Range(0, 12).Select(i => Grain(cluster, i % 3, grain).WhoAsync()));
            var (activation, silo) = Assert.Single(answers.Distinct());
            var address = await Directory(cluster, 0).Lookup(Grain(cluster, 0, grain).GetGrainId());
            Assert.Equal((activation, silo), (address!.ActivationId.ToParsableString(), address.SiloAddress!.ToParsableString()));
        }
    }

    [Fact]
    public async Task An_activation_is_unregistered_when_it_ends()
    {
        await using var cluster = await SiloCluster.CreateAsync(1, WithDirectory);
        var grain = Grain(cluster, 0, 1);
        await grain.WhoAsync();
        await grain.LeaveAsync();
        await Wait.UntilAsync("the activation is unregistered", async () => await Directory(cluster, 0).Lookup(grain.GetGrainId()) is null);
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task Grains_of_a_stopped_silo_are_activated_and_registered_on_another_silo()
    {
        await using var cluster = await SiloCluster.CreateAsync(3, WithDirectory);
        var gone = cluster.Address(2);
        await Task.WhenAll(Enumerable.Range(0, 12).Select(i => Grain(cluster, i % 3, i).WhoAsync()));
        await cluster.StopAsync(2);
        await cluster.WaitUntilAllSeeAsync(gone, SiloStatus.Dead);
        for (var i = 0; i < 12; i++)
        {
            var (activation, silo) = await Grain(cluster, i % 2, i).WhoAsync();
            Assert.NotEqual(gone.ToParsableString(), silo);
            Assert.Equal(activation, (await Directory(cluster, 0).Lookup(Grain(cluster, 0, i).GetGrainId()))!.ActivationId.ToParsableString());
        }
    }

    private static IPreciousGrain Grain(SiloCluster cluster, int silo, int grain) => cluster.Grains(silo).GetGrain<IPreciousGrain>($"{grain}");

    private static IGrainDirectory Directory(SiloCluster cluster, int silo) =>
        cluster.Services(silo).GetRequiredKeyedService<IGrainDirectory>(PreciousGrain.DirectoryName);

    private static void WithDirectory(ISiloBuilder silo) => silo.AddRaftGrainDirectory(PreciousGrain.DirectoryName);
}
