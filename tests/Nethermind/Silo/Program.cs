using System.Diagnostics;
using System.Threading.Channels;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using NethermindSilo;
using Orleans.Replication;
using Orleans.Runtime.Placement;

// A silo that writes all the time, and prints "acknowledged WRITER NUMBER" for each write. Its standard input takes commands:
//   fast, steady: its writers run without a pause, or with one;
//   meet: prints "met" when three silos are active, and a grain on each has answered;
//   read WRITER…: prints "stored WRITER NUMBER" for each.
const int Writers = 16;
var commands = Channel.CreateUnbounded<string>();
new Thread(() =>
{
    while (Console.ReadLine() is { } line)
        commands.Writer.TryWrite(line);
    Process.GetCurrentProcess().Kill(); // The drill has ended. A silo without its majority would wait for ever.
})
{ IsBackground = true }.Start();

var builder = Host.CreateEmptyApplicationBuilder(null);
builder.Configuration.AddCommandLine(args);
builder.Logging.SetMinimumLevel(LogLevel.Warning).AddSimpleConsole(console => console.TimestampFormat = "HH:mm:ss.fff ");
builder.UseOrleans(silo =>
{
    silo.AddRaftReplication(options => options.RequireExistingCluster = false).UseRaftClustering().UseLibp2pTransport();
    if (builder.Configuration["transport"] == "nethermind")
        silo.UseNethermindLibp2p();
});
using var host = builder.Build();
await host.StartAsync();

var pause = Steady();
for (var i = 0; i < Writers; i++)
    _ = WriteAsync($"{builder.Configuration["name"]}.{i}");
while ((await commands.Reader.ReadAsync()).Split(' ') is [var command, .. var writers])
{
    pause = command switch { "fast" => TimeSpan.Zero, "steady" => Steady(), _ => pause };
    if (command == "meet")
    {
        while (!await RetryAsync(MeetAsync))
            await Task.Delay(50);
        Console.WriteLine("met");
    }

    foreach (var writer in writers)
        Console.WriteLine($"stored {writer} {(await RetryAsync(async () => await StateOf(writer).ReadAsync())).Last}");
}

static TimeSpan Steady() => TimeSpan.FromMilliseconds(200);

IReplicatedState<Sequence> StateOf(string writer) => host.Services.GetRequiredService<IReplicationGroup>()
    .GetState(new StateReference<Sequence>(GrainId.Create("writer", writer), "sequence"));

async Task WriteAsync(string writer)
{
    var state = StateOf(writer);
    for (var number = 1L; await RetryAsync(async () => await state.ApplyAsync(new Append(number))) == number; number++)
    {
        Console.WriteLine($"acknowledged {writer} {number}");
        await Task.Delay(pause);
    }
}

async Task<bool> MeetAsync()
{
    var silos = host.Services.GetRequiredService<ISiloStatusOracle>().GetApproximateSiloStatuses(onlyActive: true).Keys;
    if (silos.Count != 3)
        return false;
    foreach (var silo in silos)
    {
        RequestContext.Set(IPlacementDirector.PlacementHintKey, silo);
        if (!silo.Equals(await host.Services.GetRequiredService<IGrainFactory>().GetGrain<IPlaceGrain>(Guid.NewGuid()).WhereAsync()))
            return false;
    }

    return true;
}

static async Task<T> RetryAsync<T>(Func<Task<T>> call)
{
    for (; ; await Task.Delay(50))
    {
        try
        {
            return await call();
        }
        catch (Exception error)
        {
            Console.Error.WriteLine($"Retrying after {error.GetType().Name}: {error.Message}");
        }
    }
}
