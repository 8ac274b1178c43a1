using System.Net.Sockets;
using Aspire.Hosting.Orleans;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;

namespace Aspire.Hosting;

/// <summary>Raft as a provider of an Orleans service. Copy this file into your app host.</summary>
internal static class RaftReplicationExtensions
{
    /// <summary>
    /// Keeps the cluster membership in a replication group. Each resource that references the service is a silo with a replica. Use one, three or five resources, not
    /// <c>WithReplicas</c>: each silo needs a data folder of its own.
    /// </summary>
    public static OrleansService WithRaftReplication(this OrleansService cluster) => cluster.WithClustering(new RaftReplication(cluster));
}

/// <summary>Gives all silos the same <c>Discovery</c>, <c>Voters</c> and <c>ClusterSecret</c>, and each silo a port and a data folder of its own.</summary>
/// <remarks>A local run founds its cluster without <c>orleans-replication init</c>.</remarks>
internal sealed class RaftReplication(OrleansService cluster) : IProviderConfiguration
{
    private readonly int _firstPort = cluster.Builder.Configuration.GetValue("FirstRaftPort", 4001);

    private readonly List<string> _names = [];

    /// <summary>Silos get the secret from the app host. They do not store it, so it may change with each run.</summary>
    private readonly IResourceBuilder<ParameterResource> _secret =
        cluster.Builder.AddParameter($"{cluster.Name}-secret", new GenerateParameterDefault { MinLength = 32, Special = false }, secret: true);

    public void ConfigureResource<T>(IResourceBuilder<T> resourceBuilder, string configSectionPath) where T : IResourceWithEnvironment
    {
        var port = _firstPort + _names.Count;
        _names.Add($"localhost:{port}");
        resourceBuilder.WithAnnotation(new EndpointAnnotation(ProtocolType.Tcp, name: "raft", port: port, targetPort: port, isProxied: false));

        // Runs when the silos start. All of them are known then.
        resourceBuilder.WithEnvironment(context =>
        {
            var store = context.ExecutionContext.Services.GetRequiredService<IAspireStore>();
            foreach (var (name, value) in new Dictionary<string, object>
            {
                [$"{configSectionPath}__ProviderType"] = "Raft",
                ["Replication__ClusterId"] = cluster.Name,
                ["Replication__ClusterSecret"] = _secret.Resource,
                ["Replication__DataDirectory"] = Path.Combine(store.BasePath, context.Resource.Name),
                ["Replication__Discovery"] = string.Join(',', _names),
                ["Replication__ListenAddresses__0"] = $"/ip4/127.0.0.1/tcp/{port}",
                ["Replication__RequireExistingCluster"] = context.ExecutionContext.IsRunMode ? "false" : "true",
                ["Replication__Voters"] = _names.Count switch { >= 5 => "5", >= 3 => "3", _ => "1" },
            })
                context.EnvironmentVariables[$"Orleans__{name}"] = value;
        });
    }
}
