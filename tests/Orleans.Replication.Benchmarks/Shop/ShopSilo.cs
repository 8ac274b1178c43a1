using System.Diagnostics.Metrics;
using System.Net;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Diagnostics.HealthChecks;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans.Configuration;

namespace Orleans.Replication.Benchmarks.Shop;

/// <summary>A silo with a web server. Further settings come from the environment, such as <c>Orleans__Messaging__MaxForwardCount</c>.</summary>
internal static class ShopSilo
{
    /// <summary>How many grains a stopping silo of Orleans deactivates at a time, for each processor.</summary>
    private const int ParallelDeactivations = 512;

    public static async Task RunAsync(ShopPlan plan, int number)
    {
        var ports = plan.Ports[number];
        var builder = WebApplication.CreateSlimBuilder(new WebApplicationOptions { ContentRootPath = AppContext.BaseDirectory });
        builder.WebHost.UseUrls($"http://127.0.0.1:{ports.Http}");
        Providers.AddTo(builder.Logging);
        var health = builder.Services.AddHealthChecks();
        if (plan.IsRaft)
            health.AddRaftReplicationHealthChecks();
        builder.UseOrleans(silo =>
        {
            silo.ConfigureEndpoints(IPAddress.Loopback, ports.Silo, ports.Gateway);
            silo.Configure<GrainCollectionOptions>(collection => collection.CollectionAge = TimeSpan.FromHours(1));
            Providers.AddTo(silo, plan, number);
        });

        await using var app = builder.Build();
        using var misses = new CacheMisses();
        var grains = app.Services.GetRequiredService<IGrainFactory>();
        var size = plan.Size;
        app.MapHealthChecks("/ready", new HealthCheckOptions { Predicate = check => check.Tags.Contains("ready") });
        app.MapGet("/call", (bool visitor, int id, bool adds) => AnswerAsync(new Target(visitor, id).CallAsync(grains, adds)));

        // Each silo does a third of these two.
        app.MapGet("/create", () => ForEachAsync(
            size.Stored, number, id => grains.GetGrain<ICartGrain>(id).Create(id < size.Reminders, id < size.Active)));
        app.MapGet("/activate", () => ForEachAsync(size.Active, number, id => grains.GetGrain<ICartGrain>(id).Count()));

        app.MapGet("/misses", misses.Read);
        app.MapGet("/stop-slowly", async (double seconds) =>
        {
            var self = app.Services.GetRequiredService<ILocalSiloDetails>().SiloAddress;
            var activations = (await grains.GetGrain<IManagementGrain>(0).GetRuntimeStatistics([self]))[0].ActivationCount;
            var turns = 1 + (activations / (ParallelDeactivations * Environment.ProcessorCount));
            CartGrain.DeactivationTime = TimeSpan.FromSeconds(seconds / turns);
        });
        await app.RunAsync();
    }

    private static async Task<IResult> AnswerAsync(Task<long> call)
    {
        try
        {
            return Results.Text($"{await call}");
        }
        catch (Exception error)
        {
            return Results.Text(error.GetBaseException().GetType().Name, statusCode: StatusCodes.Status500InternalServerError);
        }
    }

    private static Task ForEachAsync(int count, int third, Func<long, Task> call) => Parallel.ForAsync(
        (long)count * third / 3,
        (long)count * (third + 1) / 3,
        new ParallelOptions { MaxDegreeOfParallelism = 128 },
        (id, _) => new ValueTask(Patience.RetryAsync(() => call(id))));

    /// <summary>Counts the look-ups that Orleans' cache of addresses has not answered, from the first reading on.</summary>
    private sealed class CacheMisses : IDisposable
    {
        private const string Issued = "orleans-directory-lookups-cache-issued";
        private const string Hits = "orleans-directory-lookups-cache-successes";

        private readonly MeterListener _listener = new();
        private long _count;

        public CacheMisses()
        {
            _listener.InstrumentPublished = (instrument, listener) =>
            {
                if (instrument.Name is Issued or Hits)
                    listener.EnableMeasurementEvents(instrument);
            };
            _listener.SetMeasurementEventCallback<int>(
                (instrument, count, _, _) => Interlocked.Add(ref _count, instrument.Name == Issued ? count : -count));
        }

        public long Read()
        {
            _listener.Start();
            return Interlocked.Read(ref _count);
        }

        public void Dispose() => _listener.Dispose();
    }
}

/// <summary>Repeats the calls that prepare or check an event. The calls of the users are never repeated.</summary>
internal static class Patience
{
    private const int Attempts = 20;

    public static async Task RetryAsync(Func<Task> call)
    {
        for (var attempt = 1; ; attempt++)
        {
            try
            {
                await call();
                return;
            }
            catch (Exception) when (attempt < Attempts)
            {
                await Task.Delay(TimeSpan.FromMilliseconds(500));
            }
        }
    }
}
