using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Restores and imports. A subscriber that skips repeats misses each event whose token has not risen.</summary>
internal static class StreamsTokens
{
    [Scenario]
    public static async Task Tokens_rise_after_the_restore_of_a_backup_of_the_oldest_version(Simulation sim)
    {
        var (app, terminal, file) = await StartAsync(sim, ClusterVersions.Oldest);
        await terminal.RequireAsync($"backup {file}");
        await DeliverAsync(app, 2);
        await app.Cluster.ReplaceAllAsync(app.Cluster.Settings with { RestoreFrom = file, Version = ClusterVersions.Newest });
        await DeliverAsync(app, 3);

        var status = await terminal.RequireAsync("status");
        sim.Require(status.Says($"Cluster version {ClusterVersions.Oldest}"), $"The restore has ended the hold time: {status}");
    }

    [Scenario]
    public static async Task Tokens_rise_after_an_import_into_a_new_cluster(Simulation sim)
    {
        var (app, terminal, file) = await StartAsync(sim, ClusterVersions.Newest);
        await terminal.RequireAsync($"export {file}");
        await app.Cluster.ReplaceAllAsync(app.Cluster.Settings);
        await terminal.RequireAsync($"import {file} --keep-existing");
        await DeliverAsync(app, 2);
    }

    [Scenario]
    public static async Task Tokens_rise_after_the_import_of_an_export_that_could_not_read_the_events(Simulation sim)
    {
        var (app, terminal, file) = await StartAsync(sim, ClusterVersions.Newest);
        await AgeAsync(app);
        await DeliverAsync(app, 2);
        await app.Cluster.CallAsync(async services =>
        {
            await services.GetRequiredService<IReplicationHost>().GetGroup(Settings.Group).StopAsync();
            return true;
        });
        await terminal.RequireAsync($"export {file} --provider storage/PubSubStore");
        await app.Cluster.ReplaceAllAsync(app.Cluster.Settings);
        await terminal.RequireAsync($"import {file} --keep-existing");
        await DeliverAsync(app, 3);
    }

    private static async Task<(Inboxes App, Terminal Terminal, string File)> StartAsync(Simulation sim, int version)
    {
        var app = new Inboxes(sim, Settings.Default(sim) with { Silos = 1, Version = version }) { Highest = [] };
        var terminal = new Terminal(app.Cluster);
        await app.Cluster.StartAsync();
        await DeliverAsync(app, 1);
        return (app, terminal, terminal.NewFile());
    }

    /// <summary>Gives the group of the events the counter of a long history.</summary>
    private static Task<bool> AgeAsync(Inboxes app) => app.Cluster.CallAsync(async services =>
    {
        var group = services.GetRequiredKeyedService<IGroupClient>(Settings.Group);
        await new BulkLoad(group, 1 << 16, services.GetRequiredService<TimeProvider>()).RaiseAsync(1_000_000, default, default);
        return true;
    });

    private static async Task DeliverAsync(Inboxes app, int number)
    {
        await app.PublishAsync("inbox", number);
        await app.RequireAsync("inbox", [.. Enumerable.Range(1, number)], seconds: 20);
    }
}
