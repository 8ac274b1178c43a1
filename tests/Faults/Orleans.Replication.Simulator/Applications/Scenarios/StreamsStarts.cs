using Microsoft.Extensions.DependencyInjection;
using Orleans.Providers.Streams.Common;
using Orleans.Streams;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Subscriptions to the changes of a state that its agent has forgotten.</summary>
internal static class StreamsStarts
{
    [Scenario]
    public static async Task A_rewind_of_an_idle_state_needs_no_further_change(Simulation sim)
    {
        var settings = Settings.Default(sim) with { HasStateChanges = true, HasClient = true, StreamsIdleAfter = Seconds(8) };
        var app = new Inboxes(sim, settings);
        await app.Cluster.StartAsync();
        for (var number = 1; number <= 3; number++)
            await WriteAsync(number);

        await SubscribeAsync("quiet", rewinds: true, busyCalls: 0);
        await app.RequireAsync("quiet", [1, 2, 3], seconds: 5);
        await SubscribeAsync("busy", rewinds: true, busyCalls: 4);
        await app.RequireAsync("busy", [1, 2, 3], seconds: 10);

        await SubscribeAsync("latest", rewinds: false, busyCalls: 0);
        await Inboxes.ForEachKeyAsync(app.Cluster.Nodes[^1], (services, key) =>
            StockReportGrain.SubscribeAsync(services, app, GrainId.Create("client", key), new EventSequenceTokenV2(0)));
        await app.RequireAsync("client", [1, 2, 3], seconds: 5);
        await WriteAsync(4);
        await app.RequireAsync("latest", [4], seconds: 5);
        await app.RequireAsync("quiet", [1, 2, 3, 4], seconds: 5);
        sim.Require(app.Count("quiet") == 4 * Inboxes.Streams, "Later rewinds have repeated changes for another subscriber.");

        Task WriteAsync(int number) => Inboxes.ForEachKeyAsync(app.Cluster.Silos[0], async (services, key) =>
            await services.GetRequiredKeyedService<IReplicationGroup>(Settings.Group)
                .GetState(StockReportGrain.StateOf(key)).OverwriteAsync(number));

        async Task SubscribeAsync(string name, bool rewinds, int busyCalls)
        {
            await sim.Delay(Seconds(20));
            await Inboxes.ForEachKeyAsync(app.Cluster.Silos[0], async (services, key) =>
            {
                var grain = services.GetRequiredService<IGrainFactory>().GetGrain<IStockReport>($"{name}/{key}");
                await grain.Subscribe(rewinds);
                for (var call = 0; call < busyCalls; call++)
                    await grain.Work();
            });
        }
    }
}

internal interface IStockReport : IGrainWithStringKey
{
    Task Subscribe(bool rewinds);

    Task Work();
}

/// <summary>Reports the changes of a state to the inbox that its key names.</summary>
internal sealed class StockReportGrain : Grain, IStockReport
{
    public static StateReference<int> StateOf(string key) => new(GrainId.Create("stock", key), "count", Settings.Group);

    public static Task SubscribeAsync(IServiceProvider services, Inboxes app, GrainId inbox, StreamSequenceToken? from) =>
        services.GetRequiredKeyedService<IStreamProvider>(Settings.Streams).GetStream(StateOf($"{inbox.Key}")).SubscribeAsync(
            (change, _) =>
            {
                app.Add(inbox, change.Value);
                return Task.CompletedTask;
            },
            from!);

    public Task Subscribe(bool rewinds) => SubscribeAsync(
        ServiceProvider, ServiceProvider.GetRequiredService<Inboxes>(), GrainId.Parse(this.GetPrimaryKeyString()),
        rewinds ? new EventSequenceTokenV2(0) : null);

    public Task Work() => Task.Delay(Seconds(3));
}
