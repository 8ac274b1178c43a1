using System.Text.Json;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Console;

// A silo, or with "--seeds NAMES" a client. The other arguments are settings. It calls grains all the time, and writes a line of JSON
// for each call.
var builder = Host.CreateEmptyApplicationBuilder(new() { Args = args });
builder.Logging.SetMinimumLevel(LogLevel.Warning).AddSimpleConsole(console => console.TimestampFormat = "HH:mm:ss.fff ");
builder.Services.Configure<ConsoleLoggerOptions>(console => console.LogToStandardErrorThreshold = LogLevel.Trace);
if (builder.Configuration["seeds"] is { } seeds)
{
    builder.UseOrleansClient(client => client.UseRaftClustering(seeds.Split(',')));
}
else
{
    builder.UseOrleans(silo => silo
        .AddRaftReplication(options => options.StrictGrains = options.RefuseBreakingChanges = true)
        .UseRaftClustering()
        .UseRaftGrainDirectoryAsDefault()
        .AddRaftGrainStorageAsDefault()
        .UseRaftReminderService());
}

builder.Services.AddHostedService<Caller>();
await builder.Build().RunAsync();

public interface ICounter : IGrainWithIntegerKey
{
    Task Add();
}

public sealed class CounterGrain([PersistentState("count")] IPersistentState<int> count) : Grain, ICounter
{
    public Task Add()
    {
        count.State++;
        return count.WriteStateAsync();
    }
}

/// <summary>Repeats no call. New grains keep appearing, so that a restarted silo gets some.</summary>
internal sealed class Caller(IGrainFactory grains) : BackgroundService
{
    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        while (!stoppingToken.IsCancellationRequested)
        {
            string? error = null;
            try
            {
                await grains.GetGrain<ICounter>(DateTimeOffset.UtcNow.ToUnixTimeSeconds() - Random.Shared.Next(10)).Add();
            }
            catch (Exception thrown)
            {
                error = $"{DateTime.Now:HH:mm:ss.fff} {thrown}";
            }

            Console.WriteLine(JsonSerializer.Serialize(error));
            await Task.Delay(50, CancellationToken.None);
        }
    }
}
