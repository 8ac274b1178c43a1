using System.Net;
using System.Text.Json;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Orleans.Configuration;
using Orleans.Replication.Benchmarks.Archive;

// The arguments are the plan as JSON, and the number of this silo. It answers each line of its input, and stops at an empty one.
var plan = JsonSerializer.Deserialize<ArchivePlan>(args[0])!;
var number = int.Parse(args[1], null);
var builder = Host.CreateApplicationBuilder(new HostApplicationBuilderSettings { ContentRootPath = AppContext.BaseDirectory });
builder.Logging.SetMinimumLevel(LogLevel.Warning);
builder.UseOrleans(silo =>
{
    silo.ConfigureEndpoints(IPAddress.Loopback, plan.Ports[number][1], gatewayPort: 0);
    silo.Configure<ClusterOptions>(cluster => cluster.ClusterId = cluster.ServiceId = "archive");
    silo.AddRaftReplication(options =>
    {
        options.DataDirectory = Path.Combine(plan.Folder, $"silo{number}");
        options.RequireExistingCluster = false;
        options.ListenAddresses = [$"/ip4/127.0.0.1/tcp/{plan.Ports[number][0]}"];
        options.Discovery = [.. plan.Ports.Select(ports => $"127.0.0.1:{ports[0]}")];
        options.ClusterSecret = $"{plan.Token}-cluster";
        options.AdminToken = plan.Token;
        options.StrictGrains = true;
        options.RefuseBreakingChanges = true;
    });
    silo.UseRaftClustering().UseRaftGrainDirectoryAsDefault().AddRaftGrainStorageAsDefault().UseRaftReminderService();
    Declarations.AddTo(silo, plan.Rules);
});

using var host = builder.Build();
await host.StartAsync();
var requests = ActivatorUtilities.CreateInstance<Requests>(host.Services, plan);
while (await Task.Factory.StartNew(Console.ReadLine, default, TaskCreationOptions.LongRunning, TaskScheduler.Default) is [_, ..] line)
{
    var answer = await requests.AnswerAsync(JsonSerializer.Deserialize<ArchiveRequest>(line)!);
    Console.WriteLine(ArchivePlan.Answer + JsonSerializer.Serialize(answer));
}

await host.StopAsync();
Console.WriteLine($"{ArchivePlan.Answer}0");
