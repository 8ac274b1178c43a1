using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Messaging;
using Orleans.Replication.Providers.Clustering.Gateways;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Providers.Clustering;

/// <summary>How a client is told where to ask for the gateways, in code and from configuration. It is built but not started.</summary>
public sealed class GatewayOptionsTests
{
    private const string Seed = "/ip4/10.0.0.1/tcp/4001/p2p/12D3KooWNbzK1jjyQKGrN42tiQ7xjidK7GwNj9BzVPk6T7DWBiTD";

    [Fact]
    public void Seeds_in_code_register_the_provider()
    {
        using var host = TestHosts.Client(client => client.UseRaftClustering(Seed));

        Assert.IsType<RaftGatewayListProvider>(host.Services.GetRequiredService<IGatewayListProvider>());
        Validate(host);
    }

    [Fact]
    public void Seeds_in_the_configuration_alone_register_the_provider()
    {
        using var host = TestHosts.Client(
            _ => { },
            ("Orleans:Clustering:ProviderType", "Raft"),
            ("Orleans:Clustering:Seeds:0", Seed),
            ("Orleans:Clustering:RequestTimeout", "00:00:02"));

        Assert.IsType<RaftGatewayListProvider>(host.Services.GetRequiredService<IGatewayListProvider>());
        var options = host.Services.GetRequiredService<IOptions<RaftGatewayListOptions>>().Value;
        Assert.Equal([Seed], options.Seeds);
        Assert.Equal(TimeSpan.FromSeconds(2), options.RequestTimeout);
        Validate(host);
    }

    [Fact]
    public void Registering_twice_gives_one_provider_with_the_seeds_of_both_calls()
    {
        using var host = TestHosts.Client(
            client => client.UseRaftClustering(Seed).UseRaftClustering(Seed.Replace("10.0.0.1", "10.0.0.2", StringComparison.Ordinal)));

        Assert.Single(host.Services.GetServices<IGatewayListProvider>());
        Assert.Equal(2, host.Services.GetRequiredService<IOptions<RaftGatewayListOptions>>().Value.Seeds.Count);
    }

    [Theory]
    [InlineData(null, "RaftGatewayListOptions.Seeds is empty. Add at least one silo. Write a host with its port")]
    [InlineData("/ip4/10.0.0.1/tcp/4001", "GatewayToken is missing, so the client cannot check who answers at 10.0.0.1:4001")]
    [InlineData("10.0.0.1", "RaftGatewayListOptions.Seeds cannot be read")]
    [InlineData("/p2p/12D3KooWNbzK1jjyQKGrN42tiQ7xjidK7GwNj9BzVPk6T7DWBiTD", "RaftGatewayListOptions.Seeds cannot be read")]
    public void Invalid_seeds_are_refused_with_the_correct_form(string? seed, string said)
    {
        using var host = TestHosts.Client(client => client.UseRaftClustering(seed is null ? [] : [seed]));

        Assert.Contains(said, Assert.Throws<OrleansConfigurationException>(() => Validate(host)).Message, StringComparison.Ordinal);
    }

    [Fact]
    public void A_timeout_out_of_range_is_refused_with_the_valid_range()
    {
        using var host = TestHosts.Client(
            client => client.UseRaftClustering(Seed).Configure<RaftGatewayListOptions>(options => options.RequestTimeout = TimeSpan.Zero));

        Assert.Contains("must be from 00:00:00.1000000 to 00:01:00", Assert.Throws<OrleansConfigurationException>(() => Validate(host)).Message, StringComparison.Ordinal);
    }

    [Fact]
    public void The_gateways_are_refreshed_each_second()
    {
        using var host = TestHosts.Client(client => client.UseRaftClustering(Seed));

        Assert.Equal(TimeSpan.FromSeconds(1), PeriodOf(host));
    }

    /// <summary>60 s is also the default of Orleans.</summary>
    [Theory]
    [InlineData(3)]
    [InlineData(60)]
    public void The_period_of_the_application_wins_wherever_it_is_set(int seconds)
    {
        var period = TimeSpan.FromSeconds(seconds);
        using var before = TestHosts.Client(client => client.Configure<GatewayOptions>(SetPeriod).UseRaftClustering(Seed));
        using var after = TestHosts.Client(client => client.UseRaftClustering(Seed).Configure<GatewayOptions>(SetPeriod));
        using var configured = TestHosts.Client(client => client.UseRaftClustering(Seed), ("Orleans:Gateway:GatewayListRefreshPeriod", $"{period}"));

        Assert.Equal([period, period, period], [PeriodOf(before), PeriodOf(after), PeriodOf(configured)]);

        void SetPeriod(GatewayOptions options) => options.GatewayListRefreshPeriod = period;
    }

    [Fact]
    public void A_silo_serves_gateways_only_when_the_option_is_set()
    {
        Assert.False(new RaftClusteringOptions().ServeGateways);
        using var host = TestHosts.Silo(
            _ => { },
            ("Orleans:Clustering:ProviderType", "Raft"), ("Orleans:Clustering:ServeGateways", "true"));
        Assert.True(host.Services.GetRequiredService<IOptions<RaftClusteringOptions>>().Value.ServeGateways);
    }

    private static TimeSpan PeriodOf(IHost host) =>
        host.Services.GetRequiredService<IOptions<GatewayOptions>>().Value.GatewayListRefreshPeriod;

    private static void Validate(IHost host) =>
        host.Services.GetServices<IConfigurationValidator>().OfType<RaftGatewayListOptionsValidator>().Single().ValidateConfiguration();
}
