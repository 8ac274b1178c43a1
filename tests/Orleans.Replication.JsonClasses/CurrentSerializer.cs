using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Storage;

namespace Orleans.Replication.JsonClasses;

/// <summary>The serializer of this checkout. No other file of this program uses the product.</summary>
internal static class CurrentSerializer
{
    public static void AddTo(ISiloBuilder silo) => silo.AddRaftGrainStorage("json");

    public static IGrainStorageSerializer From(IServiceProvider services) =>
        services.GetRequiredService<IOptionsMonitor<RaftGrainStorageOptions>>().Get("json").GrainStorageSerializer;
}
