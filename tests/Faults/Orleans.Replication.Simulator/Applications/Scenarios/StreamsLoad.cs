using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Subscribers whose writes are refused as busy. Orleans gives up on an event after 10 s here.</summary>
internal static class StreamsLoad
{
    private const int MaxQueued = 50;

    /// <summary>All streams fail at once, so each subscriber also meets the writes of the others.</summary>
    [Scenario]
    public static async Task Subscribers_that_overload_their_group_do_not_block_their_streams(Simulation sim)
    {
        var (app, group) = await StartAsync(sim, silos: 1);
        app.Before = number =>
            Task.WhenAll(Enumerable.Range(0, number == 1 ? 4 * MaxQueued : 0).Select(key => WriteAsync(sim, group, key)));
        await app.PublishAsync("inbox", 1);
        await app.PublishAsync("inbox", 2);
        await app.RequireAsync("inbox", [2], seconds: 30);
        sim.Require(app.Errors == Inboxes.Streams, $"{app.Errors} errors were reported.");
    }

    [Scenario]
    public static async Task An_overload_by_other_callers_skips_no_event(Simulation sim)
    {
        var (app, group) = await StartAsync(sim, silos: 3);
        var end = sim.Now + Seconds(40);
        app.Before = _ => sim.Now < end ? throw new ReplicationBusyException("The group is busy.") : Task.CompletedTask;
        await app.PublishAsync("inbox", 1);

        // Most agents are on the other silos.
        foreach (var silo in app.Cluster.Silos)
            silo.Machine.Disk.FlushTime = Ms(200);
        await app.Cluster.Silos[0].CallAsync(async _ =>
        {
            await Task.WhenAll(Enumerable.Range(0, 3 * MaxQueued).Select(async key =>
            {
                while (sim.Now < end)
                    await Task.WhenAll(Task.WhenAny(WriteAsync(sim, group, key)), Task.Delay(Ms(300)));
            }));
            return true;
        });
        await app.RequireAsync("inbox", [1], seconds: 30);
        sim.Require(app.Errors == 0, $"{app.Errors} errors were reported.");
    }

    private static async Task WriteAsync(Simulation sim, IReplicationGroup group, int key)
    {
        try
        {
            await group.GetState(new StateReference<int>(GrainId.Create("load", $"{key}"), "number", Settings.Group))
                .WriteAsync(key);
        }
        catch (Exception error) when (error is not ReplicationBusyException)
        {
            sim.Require(false, $"A write has failed for another reason: {error}");
        }
    }

    /// <returns>The application, and the group of its streams on the first silo.</returns>
    private static async Task<(Inboxes App, IReplicationGroup Group)> StartAsync(Simulation sim, int silos)
    {
        var app = new Inboxes(sim, Settings.Default(sim) with
        {
            Silos = silos,
            More = silo => silo.Configure<RaftReplicationOptions>(options => options.MaxQueuedProposals = MaxQueued),
        });
        await app.Cluster.StartAsync();
        await sim.Delay(Seconds(3));
        return (app, await app.Cluster.Silos[0].CallAsync(
            services => Task.FromResult(services.GetRequiredKeyedService<IReplicationGroup>(Settings.Group))));
    }
}
