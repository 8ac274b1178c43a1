using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Providers.Streams;
using Orleans.Runtime;
using Orleans.Streams;

namespace Orleans.Replication.Tests.Providers.Streams;

/// <summary>How streams of states are added to a silo or a client, in code and from configuration. Built, but not started.</summary>
public sealed class StateStreamHostingTests
{
    [Fact]
    public void Options_in_code_are_set_for_the_named_provider()
    {
        using var host = Build(silo => silo
            .AddRaftStreams("a", options => (options.Group, options.Queues) = ("ga", 1))
            .AddRaftStreams("b"));
        Assert.Equal(("ga", 1), (Options(host, "a").Group, Options(host, "a").Queues));
        Assert.Equal(("default", 4, TimeSpan.FromSeconds(5)), (Options(host, "b").Group, Options(host, "b").Queues, Options(host, "b").CheckpointInterval));
        Assert.IsType<RaftStreamAdapterFactory>(host.Services.GetRequiredKeyedService<IQueueAdapterFactory>("a"));
    }

    [Fact]
    public void The_configuration_alone_registers_streams()
    {
        using var host = Build(
            _ => { },
            ("Orleans:Streaming:changes:ProviderType", "Raft"),
            ("Orleans:Streaming:changes:Group", "precious"),
            ("Orleans:Streaming:changes:Queues", "2"),
            ("Orleans:Streaming:changes:CheckpointInterval", "00:00:01"));
        Assert.IsType<RaftStreamAdapterFactory>(host.Services.GetRequiredKeyedService<IQueueAdapterFactory>("changes"));
        Assert.Equal(("precious", 2, TimeSpan.FromSeconds(1)), (Options(host, "changes").Group, Options(host, "changes").Queues, Options(host, "changes").CheckpointInterval));
    }

    [Fact]
    public void The_configuration_alone_registers_streams_on_a_client()
    {
        using var host = TestHosts.Client(
            client => client.UseLocalhostClustering(),
            ("Orleans:Streaming:changes:ProviderType", "Raft"), ("Orleans:Streaming:changes:Queues", "2"));
        Assert.IsType<RaftStreamAdapterFactory>(host.Services.GetRequiredKeyedService<IQueueAdapterFactory>("changes"));
        Assert.Equal(2, Options(host, "changes").Queues);
    }

    [Theory]
    [InlineData(0, 5, "RaftStreamOptions.Queues is 0, but must be from 1 to 256")]
    [InlineData(4, 0, "RaftStreamOptions.CheckpointInterval is 00:00:00, but must be from 00:00:00.1000000 to 00:10:00")]
    public void Invalid_options_are_refused_with_the_valid_values(int queues, int seconds, string message)
    {
        using var host = Build(silo => silo.AddRaftStreams("changes", options =>
            (options.Queues, options.CheckpointInterval) = (queues, TimeSpan.FromSeconds(seconds))));
        var error = Assert.Throws<OrleansConfigurationException>(() =>
            host.Services.GetServices<IConfigurationValidator>().OfType<RaftStreamOptionsValidator>().Single().ValidateConfiguration());
        Assert.Contains($"stream provider 'changes'. {message}", error.Message, StringComparison.Ordinal);
    }

    private static RaftStreamOptions Options(IHost host, string name) => host.Services.GetRequiredService<IOptionsMonitor<RaftStreamOptions>>().Get(name);

    private static IHost Build(Action<ISiloBuilder> configure, params (string Key, string Value)[] settings) =>
        TestHosts.Silo(silo => configure(silo.UseRaftClustering()), settings);
}
