using System.Globalization;
using System.Net;
#if VERSION_3
using Microsoft.Extensions.DependencyInjection;
#endif
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Orleans.Configuration;
using Orleans.Hosting;
using UpgradeSilo;

// folder, silo port, gateway port, peers. It ends with its standard input.
var builder = Host.CreateEmptyApplicationBuilder(null);
builder.Logging.SetMinimumLevel(LogLevel.Warning).AddConsole(console => console.LogToStandardErrorThreshold = LogLevel.Trace);
builder.UseOrleans(silo => silo
    .Configure<ClusterOptions>(cluster => (cluster.ClusterId, cluster.ServiceId) = ("upgrades", "upgrades"))
    .ConfigureEndpoints(IPAddress.Loopback, int.Parse(args[1], CultureInfo.InvariantCulture), int.Parse(args[2], CultureInfo.InvariantCulture))
    .UseRaftClustering()
    .AddRaftGrainStorageAsDefault()
#if VERSION_3
    .AddStartupTask((services, _) => services.GetRequiredService<IGrainFactory>().GetGrain<IPlayerGrain>("newcomer").Win(0))
#endif
    .AddRaftReplication(options =>
    {
        options.DataDirectory = args[0];
        options.RequireExistingCluster = false;
        options.StrictGrains = true;
        options.RefuseBreakingChanges = true;
        foreach (var peer in args[3].Split(','))
            options.Peers.Add(peer);
    }));
using var host = builder.Build();
await host.StartAsync();
var questions = new Questions(host.Services);
Console.WriteLine("0 ready");
while (await Console.In.ReadLineAsync() is { } line)
    _ = questions.AnswerAsync(line);
await host.StopAsync();
