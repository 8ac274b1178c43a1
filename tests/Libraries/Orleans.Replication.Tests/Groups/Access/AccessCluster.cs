using System.Net;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Hosting;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Groups.Access;
using Orleans.Replication.Serialization.Shapes;
using Orleans.Replication.Tests.Providers.Clustering;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Groups.Access;

/// <summary>Three real silos that let clients in, and real clients.</summary>
public sealed class AccessCluster : IAsyncLifetime
{
    /// <summary>What the silos share with the clients.</summary>
    internal const string Token = "what clients and silos share";

    private readonly List<IHost> _clients = [];
    private SiloCluster? _silos;

    internal SiloCluster Silos => _silos!;

    /// <inheritdoc/>
    public async ValueTask InitializeAsync() => _silos = await SiloCluster.CreateSteadyAsync(3, Serve);

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        foreach (var client in _clients)
        {
            await client.StopInTimeAsync();
            await client.DisposeInTimeAsync();
        }

        if (_silos is not null)
            await _silos.DisposeAsync();
    }

    internal static void Serve(ISiloBuilder silo) => silo.AddRaftReplication(options => options.AccessToken = Token);

    /// <summary>A group as a client of its own has it, whose seeds are some of the silos.</summary>
    internal async Task<IReplicationGroup> ConnectAsync(params int[] seeds) =>
        (await ConnectAsync(options => options.Seeds = [.. (seeds.Length > 0 ? seeds : [0, 1, 2]).Select(Silos.Peer)])).GetRequiredService<IReplicationGroup>();

    /// <summary>A client.</summary>
    /// <param name="notesMembers">False for a client that sends only the requests of the test, so that these can be counted.</param>
    /// <returns>Its services.</returns>
    internal async Task<IServiceProvider> ConnectAsync(
        Action<RaftAccessOptions> configure, TimeProvider? timeOfRequests = null, bool notesMembers = true)
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.UseOrleansClient(client => client
            .UseStaticClustering([.. Enumerable.Range(0, Silos.Count).Select(silo => new IPEndPoint(IPAddress.Loopback, Silos.GatewayPort(silo)))])
            .AddRaftReplication(options => options.AccessToken = Token)
            .AddRaftReplication(configure));

        // The gateway gets the right token, also if the test gives the groups another one.
        builder.Services.Configure<RaftGatewayListOptions>(options => options.AccessToken = Token);
        if (timeOfRequests is not null)
            builder.Services.AddSingleton(services => ActivatorUtilities.CreateInstance<AccessClient>(services, timeOfRequests));
        if (!notesMembers)
            builder.Services.RemoveAll<KnownShapeNames>();
        var host = builder.Build();
        _clients.Add(host);
        await host.StartInTimeAsync();
        return host.Services;
    }
}
