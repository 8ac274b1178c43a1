using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.EventSourcing;

namespace Behaviours.Areas;

/// <summary>The nearest right programs beside the refusals of old permissions, unproven gateways, former copies and stored views.</summary>
public static class SafeDefaults
{
    public interface ITally : IGrainWithStringKey
    {
        Task Add(int events);

        Task<(int Count, int Replayed)> Look();
    }

    [Behaviour]
    public static async Task PermissionOfToday(Facts facts, Tool tool)
    {
        await using var cluster = await Cluster.StartAsync();
        await cluster.StopAsync();
        await tool.OutputAsync(cluster, "init --data permitted");
        var data = Path.Combine(cluster.Folder, "permitted");
        File.SetLastWriteTimeUtc(Path.Combine(data, "may-found"), DateTime.UtcNow.AddHours(-23));

        await using var founded = await Cluster.StartAsync(settings: [$"DataDirectory={data}", "RequireExistingCluster=true"]);
        facts.Note("a new state", await founded.Group.GetState(new StateReference<int>(facts.Grain, "count")).ReadAsync());
    }

    [Behaviour]
    public static async Task ClientWithFixedGateway(Facts facts)
    {
        const string Token = "the-token-of-the-clients";
        await using var cluster = await Cluster.StartAsync(settings: [$"GatewayToken={Token}"]);
        var silo = cluster.Get<IOptions<EndpointOptions>>().Value;
        var client = Host.CreateEmptyApplicationBuilder(null).UseOrleansClient(builder => builder
            .UseStaticClustering(new System.Net.IPEndPoint(silo.AdvertisedIPAddress, silo.GatewayPort))
            .Configure<ConnectionOptions>(options => options.OpenConnectionTimeout = Cluster.CallTimeout)
            .Configure<ClientMessagingOptions>(options => options.ResponseTimeout = Cluster.CallTimeout)
            .UseGatewayToken(Token)).Build();
        await client.StartAsync();
        facts.Note("silos", (await client.Services.GetRequiredService<IGrainFactory>().GetGrain<IManagementGrain>(0).GetHosts()).Count);
        await Cluster.StopAsync(client);
    }

    [Behaviour]
    public static async Task CompactionBesideOwnFiles(Facts facts, Tool tool)
    {
        await using var cluster = await Cluster.StartAsync();
        Directory.CreateDirectory(Path.Combine(cluster.DataDirectory(0), "uploads"));
        await tool.OutputAsync(cluster, "backup night.backup");

        facts.Note("exit code", (await tool.RunAsync(cluster, "compact")).Code);
    }

    [Behaviour]
    public static async Task StoredViewAfterRestart(Facts facts)
    {
        await using var cluster = await Cluster.StartAsync();
        await cluster.Grain<ITally>("a").Add(10);
        await cluster.SettleAsync();
        await cluster.Grain<ITally>("a").Add(2);
        await cluster.RestartAsync();

        facts.Note("events, and those that were replayed", await cluster.Grain<ITally>("a").Look());
    }

    [GenerateSerializer, StoredView(version: 1, Every = 10)]
    public sealed class Tally
    {
        [Id(0)]
        public int Count { get; set; }

        [field: NonSerialized]
        public int Replayed { get; set; }

        public void Apply(string added)
        {
            Count += added.Length;
            Replayed++;
        }
    }

    public sealed class TallyGrain : JournaledGrain<Tally, string>, ITally
    {
        public Task Add(int events)
        {
            RaiseEvents(Enumerable.Repeat("x", events));
            return ConfirmEvents();
        }

        public Task<(int Count, int Replayed)> Look() => Task.FromResult((State.Count, State.Replayed));
    }
}
