using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.EventSourcing;
using Orleans.Hosting;
using Orleans.Replication.Providers.Journals;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Providers.Journals;

/// <summary>How the log-consistency provider is added to a silo. The silo is built but not started.</summary>
public sealed class LogConsistencyHostingTests
{
    [Fact]
    public void The_default_provider_is_found_with_and_without_a_name()
    {
        using var host = Build(silo => silo.AddRaftLogConsistencyProviderAsDefault());
        var named = host.Services.GetRequiredKeyedService<ILogViewAdaptorFactory>("Default");
        Assert.IsType<RaftLogConsistencyProvider>(named);
        Assert.Same(named, host.Services.GetRequiredService<ILogViewAdaptorFactory>());
    }

    [Fact]
    public void Every_overload_configures_the_provider_with_the_given_name()
    {
        using var host = Build(silo => silo
            .AddRaftLogConsistencyProviderAsDefault(options => options.Group = "g")
            .AddRaftLogConsistencyProvider("a", options => options.Group = "ga")
            .AddRaftLogConsistencyProvider("b", options => options.Group = "gb")
            .AddRaftLogConsistencyProvider("c"));
        Assert.Equal(("g", "ga", "gb", "default"), (Options(host, "Default").Group, Options(host, "a").Group, Options(host, "b").Group, Options(host, "c").Group));
        Assert.IsType<RaftLogConsistencyProvider>(host.Services.GetRequiredKeyedService<ILogViewAdaptorFactory>("c"));
    }

    private static RaftLogConsistencyOptions Options(IHost host, string name) =>
        host.Services.GetRequiredService<IOptionsMonitor<RaftLogConsistencyOptions>>().Get(name);

    private static IHost Build(Action<ISiloBuilder> configure) => TestHosts.Silo(silo => configure(silo.UseRaftClustering()));
}
