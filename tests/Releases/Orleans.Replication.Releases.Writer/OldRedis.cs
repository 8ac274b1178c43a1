#if !FORMAT_1 && !FORMAT_2
using System.Diagnostics;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans.Persistence;

namespace Orleans.Replication.Releases;

/// <summary>The store that the states of <see cref="AdoptedGrain"/> come from. The tests run without it.</summary>
internal static class OldRedis
{
    private const int Port = 31_009;

    /// <summary>Writes the states with Orleans' own provider, founds the cluster, and moves them in.</summary>
    public static async Task MoveInAsync(string folder, int format, int[] ports)
    {
        using var server = Process.Start("redis-server", ["--bind", "127.0.0.1", "--port", $"{Port}", "--save", "", "--loglevel", "warning"]);
        try
        {
            await FillAsync(ports);
            await using var silos = await Silos.StartAsync(folder, format, ports, silo => silo.MoveStatesFromRedis(Silos.Adopted, Configure));
            var moves = silos.Services.GetRequiredService<IStoreMoves>();
            using var limit = new CancellationTokenSource(TimeSpan.FromMinutes(2));
            while (await moves.GetStatusAsync(limit.Token) is not [{ Phase: StoreMovePhase.Complete, WaitingRows: 1 }])
                await Task.Delay(100, limit.Token);
        }
        finally
        {
            server.Kill();
        }
    }

    private static async Task FillAsync(int[] ports)
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.UseOrleans(silo => silo
            .UseLocalhostClustering(ports[^1], gatewayPort: 0, serviceId: Silos.Service)
            .AddRedisGrainStorage(Silos.Adopted, Configure));
        using var host = builder.Build();
        await host.StartAsync();
        foreach (var key in (string[])[AdoptedGrain.CopiedKey, AdoptedGrain.WaitingKey])
            await host.Services.GetRequiredService<IGrainFactory>().GetGrain<IAdoptedGrain>(key).Add(AdoptedGrain.FirstText);
        await host.StopAsync();
    }

    private static void Configure(RedisStorageOptions options) =>
        options.ConfigurationOptions = StackExchange.Redis.ConfigurationOptions.Parse($"127.0.0.1:{Port},abortConnect=false");
}
#endif
