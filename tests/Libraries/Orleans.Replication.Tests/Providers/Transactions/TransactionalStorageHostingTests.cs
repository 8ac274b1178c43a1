using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Providers.Transactions;
using Orleans.Runtime;
using Orleans.Storage;
using Orleans.Transactions.Abstractions;

namespace Orleans.Replication.Tests.Providers.Transactions;

/// <summary>How storage of transactional states is added to a silo. The silo is built but not started.</summary>
public sealed class TransactionalStorageHostingTests
{
    [Fact]
    public void The_default_provider_is_found_with_and_without_a_name()
    {
        using var host = Build(silo => silo.AddRaftTransactionalStateStorageAsDefault());
        var named = host.Services.GetRequiredKeyedService<ITransactionalStateStorageFactory>("Default");
        Assert.IsType<RaftTransactionalStateStorageFactory>(named);
        Assert.Same(named, host.Services.GetRequiredService<ITransactionalStateStorageFactory>());
    }

    [Fact]
    public void A_named_provider_is_found_only_by_its_name()
    {
        using var host = Build(silo => silo.AddRaftTransactionalStateStorage("bank"));
        Assert.IsType<RaftTransactionalStateStorageFactory>(host.Services.GetRequiredKeyedService<ITransactionalStateStorageFactory>("bank"));
        Assert.Null(host.Services.GetService<ITransactionalStateStorageFactory>());
    }

    [Fact]
    public void Every_overload_configures_the_provider_with_the_given_name()
    {
        using var host = Build(silo => silo
            .AddRaftTransactionalStateStorageAsDefault(options => options.Group = "g")
            .AddRaftTransactionalStateStorage("a", options => options.Group = "ga")
            .AddRaftTransactionalStateStorage("b", options => options.Group = "gb")
            .AddRaftTransactionalStateStorage("c"));
        Assert.Equal(("g", "ga", "gb", "default"), (Options(host, "Default").Group, Options(host, "a").Group, Options(host, "b").Group, Options(host, "c").Group));
    }

    [Fact]
    public void A_provider_uses_the_serializer_with_its_name_or_else_that_of_the_silo()
    {
        using var host = Build(silo =>
        {
            silo.Services.AddKeyedSingleton<IGrainStorageSerializer, OrleansGrainStorageSerializer>("binary");
            silo.AddRaftTransactionalStateStorage("binary").AddRaftTransactionalStateStorage("other");
        });
        Assert.IsType<OrleansGrainStorageSerializer>(Options(host, "binary").GrainStorageSerializer);
        Assert.IsType<JsonGrainStorageSerializer>(Options(host, "other").GrainStorageSerializer);
    }

    private static RaftTransactionalStateOptions Options(IHost host, string name) =>
        host.Services.GetRequiredService<IOptionsMonitor<RaftTransactionalStateOptions>>().Get(name);

    private static IHost Build(Action<ISiloBuilder> configure) => TestHosts.Silo(silo => configure(silo.UseRaftClustering()));
}
