using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Providers.Clustering;
using Orleans.Replication.Providers.Clustering.Membership;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Providers.Clustering;

/// <summary>How clustering is added to a silo, in code and from configuration. The silo is built but not started.</summary>
public sealed class ClusteringHostingTests
{
    [Fact]
    public void The_silo_gets_the_membership_table()
    {
        using var host = TestHosts.Silo(silo => silo.UseRaftClustering());
        Assert.IsType<RaftMembershipTable>(host.Services.GetRequiredService<IMembershipTable>());
        Assert.Equal("default", Options(host).Group);
    }

    [Fact]
    public void Registering_twice_gives_one_table_with_the_options_of_both_calls()
    {
        using var host = TestHosts.Silo(silo => silo
            .UseRaftClustering()
            .UseRaftClustering(options => options.Group = "g"));
        Assert.Single(host.Services.GetServices<IMembershipTable>());
        Assert.Single(host.Services.GetServices<ILifecycleParticipant<ISiloLifecycle>>().OfType<StatusRetries>());
        Assert.Equal("g", Options(host).Group);
    }

    [Fact]
    public void The_configuration_alone_registers_the_table()
    {
        using var host = TestHosts.Silo(
            _ => { },
            ("Orleans:Clustering:ProviderType", "Raft"),
            ("Orleans:Clustering:Group", "silos"));
        Assert.IsType<RaftMembershipTable>(host.Services.GetRequiredService<IMembershipTable>());
        Assert.Equal("silos", Options(host).Group);
    }

    [Fact]
    public void A_cluster_id_that_is_too_long_for_a_key_is_refused()
    {
        using var host = TestHosts.Silo(
            silo => silo.UseRaftClustering().Configure<ClusterOptions>(options => options.ClusterId = new string('c', 1025)));
        Assert.Contains("ClusterOptions.ClusterId", Assert.Throws<OrleansConfigurationException>(() => Validate(host)).Message, StringComparison.Ordinal);
    }

    [Fact]
    public void The_default_options_are_valid()
    {
        using var host = TestHosts.Silo(silo => silo.UseRaftClustering());
        Validate(host);
    }

    private static void Validate(IHost host) =>
        host.Services.GetServices<IConfigurationValidator>().OfType<RaftClusteringOptionsValidator>().Single().ValidateConfiguration();

    private static RaftClusteringOptions Options(IHost host) => host.Services.GetRequiredService<IOptions<RaftClusteringOptions>>().Value;
}
