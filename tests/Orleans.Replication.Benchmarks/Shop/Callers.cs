using System.Collections.Concurrent;
using System.Diagnostics;
using System.Text.Json;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace Orleans.Replication.Benchmarks.Shop;

/// <summary>
/// Users behind a load balancer, and users of an Orleans client. They call at a fixed rate, also while earlier calls hang,
/// and never retry. One call in ten goes to a visitor. Of the others, one in four writes, and one in twenty goes to any
/// stored cart.
/// </summary>
/// <remarks>
/// The commands on standard input are "use 0 1 2" with the ready silos, "report" and "check". "use" alone pauses the calls.
/// </remarks>
internal sealed class Callers(ShopPlan plan, HttpClient http, IGrainFactory client)
{
    /// <summary>Of so many calls, the last one is that of the client.</summary>
    private const int Cycle = 11;

    private readonly Stopwatch _clock = Stopwatch.StartNew();
    private readonly ConcurrentDictionary<Target, long> _acknowledged = [];
    private readonly ConcurrentDictionary<Target, bool> _lost = [];
    private readonly ConcurrentQueue<Task<Call>> _calls = [];
    private volatile int[] _silos = [];

    public static async Task RunAsync(ShopPlan plan)
    {
        var builder = Host.CreateApplicationBuilder(new HostApplicationBuilderSettings { ContentRootPath = AppContext.BaseDirectory });
        Providers.AddTo(builder.Logging);
        builder.UseOrleansClient(client => Providers.AddTo(client, plan));
        using var host = builder.Build();
        await host.StartAsync();
        using var http = new HttpClient { Timeout = TimeSpan.FromSeconds(40) };
        await new Callers(plan, http, host.Services.GetRequiredService<IClusterClient>()).ObeyAsync();
    }

    private static CallReport Summarize(List<Call> calls)
    {
        var times = calls.Select(call => Math.Round(call.Duration.TotalMilliseconds, 1)).Order().DefaultIfEmpty().ToArray();
        var errors = calls.Select(call => call.Error).OfType<string>().ToList();
        var hurt = calls.FindAll(call => call.Error is not null || call.Duration.TotalSeconds > 1);
        var seconds = hurt.CountBy(call => (int)(call.Began - calls[0].Began).TotalSeconds);
        return new CallReport(
            calls.Count, errors.Count, hurt.Count - errors.Count, times[times.Length / 2], times[(int)(times.Length * 0.99)], times[^1],
            errors.CountBy(error => error).ToDictionary(), string.Join(' ', seconds.Select(second => $"{second.Key}:{second.Value}")));
    }

    private async Task ObeyAsync()
    {
        new Thread(Pace) { IsBackground = true }.Start();
        while (Console.ReadLine()?.Split(' ', StringSplitOptions.RemoveEmptyEntries) is [var command, .. var rest])
        {
            if (command == "use")
                _silos = [.. rest.Select(int.Parse)];
            else if (command == "report")
                Console.WriteLine($"report {JsonSerializer.Serialize(await ReportAsync())}");
            else
                Console.WriteLine($"check {JsonSerializer.Serialize(await CheckAsync())}");
        }
    }

    private void Pace()
    {
        var rate = plan.Size.Rate * Cycle / (Cycle - 1.0);
        for (var sent = 0L; ; Thread.Sleep(4))
        {
            for (; sent < _clock.Elapsed.TotalSeconds * rate; sent++)
            {
                if (_silos is [_, ..] silos)
                    _calls.Enqueue(SendAsync(sent % Cycle == 0 ? null : silos[sent % silos.Length]));
            }
        }
    }

    /// <param name="silo">Null for the client.</param>
    private async Task<Call> SendAsync(int? silo)
    {
        var random = Random.Shared;
        var target = random.Next(10) == 0
            ? new Target(IsVisitor: true, random.Next(plan.Size.Visitors))
            : new Target(IsVisitor: false, random.Next(random.Next(20) == 0 ? plan.Size.Stored : plan.Size.Active));
        var began = _clock.Elapsed;
        string? failure = null;
        try
        {
            await CallAsync(silo, target, adds: target.IsVisitor || random.Next(4) == 0);
        }
        catch (Exception error)
        {
            failure = error is HttpRequestException { StatusCode: not null } ? error.Message : error.GetBaseException().GetType().Name;
        }

        return new Call(silo is null, began, _clock.Elapsed - began, failure);
    }

    /// <summary>Notes a loss if the answer is older than one that was received before the call.</summary>
    private async Task CallAsync(int? silo, Target target, bool adds)
    {
        var least = _acknowledged.GetValueOrDefault(target) + (adds ? 1 : 0);
        var count = await (silo is { } number ? RequestAsync(number, target, adds) : target.CallAsync(client, adds));
        if (count < least)
        {
            _lost[target] = true;
            _acknowledged[target] = count;
        }
        else if (adds)
        {
            _acknowledged.AddOrUpdate(target, count, (_, known) => Math.Max(known, count));
        }
    }

    private async Task<long> RequestAsync(int silo, Target target, bool adds)
    {
        var address = new Uri($"http://127.0.0.1:{plan.Ports[silo].Http}/call?visitor={target.IsVisitor}&id={target.Id}&adds={adds}");
        using var response = await http.GetAsync(address);
        var body = await response.Content.ReadAsStringAsync();
        return response.IsSuccessStatusCode ? long.Parse(body, null) : throw new HttpRequestException(body, null, response.StatusCode);
    }

    private async Task<CallersReport> ReportAsync()
    {
        List<Task<Call>> running = [];
        while (_calls.TryDequeue(out var call))
            running.Add(call);
        List<Call> calls = [.. await Task.WhenAll(running)];
        return new CallersReport(Summarize(calls.FindAll(call => !call.IsOfClient)), Summarize(calls.FindAll(call => call.IsOfClient)));
    }

    /// <summary>Reads each grain that was changed. The calls must be paused, and all silos ready.</summary>
    private async Task<Losses> CheckAsync()
    {
        await Parallel.ForEachAsync(
            _acknowledged.Keys,
            new ParallelOptions { MaxDegreeOfParallelism = 32 },
            (target, _) => new ValueTask(Patience.RetryAsync(() => CallAsync(target.Id % plan.Ports.Length, target, adds: false))));
        var losses = new Losses(_lost.Keys.Count(target => !target.IsVisitor), _lost.Keys.Count(target => target.IsVisitor));
        _lost.Clear();
        return losses;
    }

    private sealed record Call(bool IsOfClient, TimeSpan Began, TimeSpan Duration, string? Error);
}
