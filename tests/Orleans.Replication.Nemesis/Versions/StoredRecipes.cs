using System.Net;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans.Configuration;
using Orleans.Replication.Nemesis.Processes;
using Orleans.Replication.Recipes;

namespace Orleans.Replication.Nemesis.Versions;

/// <summary>
/// A map and a scheduler that silos of any release use in turn. Cluster version 2 stores each as one state, and cluster
/// version 3 as a dictionary. Both are replicated grains, so the silo of the gateway runs them.
/// </summary>
internal sealed class StoredRecipes
{
    /// <summary>More than one step of the conversion copies.</summary>
    private const int FirstKeys = 300;

    private readonly SortedDictionary<string, int> _values = new(StringComparer.Ordinal);
    private readonly Dictionary<string, WorkItem> _jobs = [];
    private int _turn;

    /// <summary>Compares the data with all earlier changes, makes more, and compares again.</summary>
    public async Task UseAsync(int gatewayPort, CancellationToken cancellationToken)
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.UseOrleansClient(client => client
            .UseStaticClustering(new IPEndPoint(IPAddress.Loopback, gatewayPort))
            .Configure<ClusterOptions>(cluster => cluster.ClusterId = cluster.ServiceId = "nemesis"));
        using var host = builder.Build();
        await host.StartAsync(cancellationToken);
        var grains = host.Services.GetRequiredService<IGrainFactory>();
        var (map, scheduler) = (grains.GetGrain<IMapGrain<int>>("stored"), grains.GetGrain<ISchedulerGrain>("stored"));
        await CompareAsync();
        await ChangeAsync(map, cancellationToken);
        await ChangeAsync(scheduler, cancellationToken);
        _turn++;
        await CompareAsync();
        await host.StopAsync(cancellationToken);

        async Task CompareAsync()
        {
            Assert.Equal(_values.ToList(), [.. await RepeatAsync(() => map.GetAll(), cancellationToken)]);
            foreach (var (id, job) in _jobs)
                Assert.Equal(job, await RepeatAsync(() => scheduler.Get(id), cancellationToken));
        }
    }

    /// <summary>Repeats a call while the group has no leader, for example after the restart of a silo.</summary>
    private static async Task<T> RepeatAsync<T>(Func<ValueTask<T>> call, CancellationToken cancellationToken)
    {
        T result = default!;
        await Eventually.PollAsync(
            async _ =>
            {
                try
                {
                    result = await call();
                    return true;
                }
                catch (Exception error) when (error is ReplicationUnavailableException or ReplicationOutcomeUnknownException or TimeoutException)
                {
                    return false;
                }
            },
            "an answer of a recipe",
            cancellationToken);
        return result;
    }

    private async Task ChangeAsync(IMapGrain<int> map, CancellationToken cancellationToken)
    {
        foreach (var key in _turn == 0 ? Enumerable.Range(0, FirstKeys) : [FirstKeys + _turn, FirstKeys - _turn])
        {
            await RepeatAsync(() => map.Set($"{key}", _turn), cancellationToken);
            _values[$"{key}"] = _turn;
        }

        await RepeatAsync(() => map.Remove($"{_turn}"), cancellationToken);
        _values.Remove($"{_turn}");
    }

    /// <summary>Completes the claim of an earlier turn, adds two jobs, and claims one.</summary>
    private async Task ChangeAsync(ISchedulerGrain scheduler, CancellationToken cancellationToken)
    {
        if (_jobs.Values.Where(job => job.Status == WorkStatus.Claimed).MinBy(job => job.Token) is { } claimed)
        {
            await RepeatAsync(() => scheduler.Complete(claimed.Id, claimed.Token, "done"), cancellationToken);
            Assert.Equal(WorkStatus.Done, (await RepeatAsync(() => scheduler.Get(claimed.Id), cancellationToken))?.Status);
        }

        string[] added = [$"first {_turn}", $"second {_turn}"];
        foreach (var id in added)
            await RepeatAsync(() => scheduler.Schedule(id, $"payload of {id}"), cancellationToken);
        var claim = await RepeatAsync(() => scheduler.Claim("worker", TimeSpan.FromDays(1)), cancellationToken);
        Assert.NotNull(claim);
        Assert.Equal(WorkStatus.Waiting, _jobs.GetValueOrDefault(claim.Id)?.Status ?? WorkStatus.Waiting);
        foreach (var id in _jobs.Keys.Concat(added).ToList())
        {
            _jobs[id] = (await RepeatAsync(() => scheduler.Get(id), cancellationToken))!;
            Assert.Equal($"payload of {id}", _jobs[id]?.Payload);
        }
    }
}
