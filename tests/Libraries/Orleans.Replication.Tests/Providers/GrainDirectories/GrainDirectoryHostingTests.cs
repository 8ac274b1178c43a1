using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.GrainDirectory;
using Orleans.Hosting;
using Orleans.Replication.Providers.GrainDirectories;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Providers.GrainDirectories;

/// <summary>How a grain directory is added to a silo, in code and from configuration. The silo is built but not started.</summary>
public sealed class GrainDirectoryHostingTests
{
    [Fact]
    public void Every_overload_configures_the_provider_with_the_given_name()
    {
        using var host = Build(silo => silo
            .UseRaftGrainDirectoryAsDefault(options => options.Group = "g")
            .AddRaftGrainDirectory("a", options => options.Group = "ga")
            .AddRaftGrainDirectory("b", options => options.Group = "gb")
            .AddRaftGrainDirectory("c"));
        foreach (var (name, group) in new[] { (GrainDirectoryAttribute.DEFAULT_GRAIN_DIRECTORY, "g"), ("a", "ga"), ("b", "gb"), ("c", "default") })
        {
            Assert.IsType<RaftGrainDirectory>(host.Services.GetRequiredKeyedService<IGrainDirectory>(name));
            Assert.Equal(group, Options(host, name).Group);
        }
    }

    [Fact]
    public void The_configuration_alone_registers_directories()
    {
        using var host = Build(_ => { }, ("Orleans:GrainDirectory:raft:ProviderType", "Raft"), ("Orleans:GrainDirectory:raft:Group", "precious"));
        Assert.IsType<RaftGrainDirectory>(host.Services.GetRequiredKeyedService<IGrainDirectory>("raft"));
        Assert.Equal("precious", Options(host, "raft").Group);
    }

    private static RaftGrainDirectoryOptions Options(IHost host, string name) =>
        host.Services.GetRequiredService<IOptionsMonitor<RaftGrainDirectoryOptions>>().Get(name);

    private static IHost Build(Action<ISiloBuilder> configure, params (string Key, string Value)[] settings) =>
        TestHosts.Silo(silo => configure(silo.UseRaftClustering()), settings);
}
