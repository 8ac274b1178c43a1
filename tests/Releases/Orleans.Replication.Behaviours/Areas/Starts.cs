using System.Net;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.Hosting;
using Orleans.Configuration;

namespace Behaviours.Areas;

/// <summary>Settings that look doubtful, and with which a silo still starts.</summary>
public static class Starts
{
    /// <summary>Two test classes start the same application. Each has its own folder, but both have the same silo port.</summary>
    [Behaviour]
    public static async Task ParallelTestHosts(Facts facts)
    {
        await facts.Try("with development clustering", () => RunTwoAsync(silo => silo.UseLocalhostClustering()));
        await facts.Try("as single silos", () => RunTwoAsync(silo => silo.UseRaftClustering()));
    }

    [Behaviour]
    public static async Task TokensOfOperators(Facts facts, Tool tool)
    {
        const string Placeholder = "${SUPPORT_READER_TOKEN}";
        const string Random = "k9Qx7HvT2$(w)mZ4pL8sB1c";
        await using var cluster = await Cluster.StartAsync(settings:
        [
            "Operators:ann:Role=Reader", $"Operators:ann:Token={Random}",
            "Operators:support:Role=Reader", $"Operators:support:Token={Placeholder}",
        ]);
        facts.Note("a random token with brackets reads", await ReadsAsync(Random));
        facts.Note("a placeholder reads", await ReadsAsync(Placeholder));

        async Task<bool> ReadsAsync(string token) => (await tool.RunAsync(cluster, "state list", token)).Code == 0;
    }

    /// <returns>The items in the cart of each host.</returns>
    private static async Task<string[][]> RunTwoAsync(Func<ISiloBuilder, ISiloBuilder> useClustering)
    {
        using var port = Cluster.ReservePort();
        var folder = Directory.CreateTempSubdirectory("behaviours");
        IHost[] hosts = [Build("first"), Build("second")];
        try
        {
            foreach (var host in hosts)
                await host.StartAsync();
            await CartOf(hosts[0]).Add("tea");
            await CartOf(hosts[1]).Add("milk");
            return await Task.WhenAll(hosts.Select(host => CartOf(host).Items()));
        }
        finally
        {
            await Task.WhenAll(hosts.Select(Cluster.StopAsync));
            folder.Delete(recursive: true);
        }

        static ICartGrain CartOf(IHost host) => host.Services.GetRequiredService<IGrainFactory>().GetGrain<ICartGrain>("ann");

        IHost Build(string name)
        {
            var builder = Host.CreateEmptyApplicationBuilder(null);
            builder.Configuration.AddCommandLine([.. Cluster.Patience.Select(setting => $"Orleans:Replication:{setting}")]);
            builder.UseOrleans(silo => useClustering(silo)
                .ConfigureEndpoints(IPAddress.Loopback, ((IPEndPoint)port.LocalEndPoint!).Port, gatewayPort: 0)
                .Configure<SiloMessagingOptions>(options => options.ResponseTimeout = Cluster.CallTimeout)
                .AddRaftReplication(options => options.DataDirectory = Path.Combine(folder.FullName, name))
                .AddRaftReplication(options => options.RequireExistingCluster = options.StrictGrains = false)
                .AddRaftGrainDirectory("raft")
                .AddRaftGrainStorageAsDefault());
            return builder.Build();
        }
    }
}
