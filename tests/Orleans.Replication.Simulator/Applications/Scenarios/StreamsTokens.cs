using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Replication.Groups;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Restores and imports. A subscriber that skips repeats misses each event whose token has not risen.</summary>
internal static class StreamsTokens
{
    [Scenario]
    public static async Task Tokens_rise_after_the_restore_of_a_backup_of_version_3(Simulation sim)
    {
        var (app, _) = await RestoreAsync(sim, holdTime: TimeSpan.FromDays(1));
        await DeliverAsync(app, 3);
    }

    [Scenario]
    public static async Task A_restored_cluster_that_is_held_at_version_3_refuses_to_repeat_tokens(Simulation sim)
    {
        var (app, terminal) = await RestoreAsync(sim, Timeout.InfiniteTimeSpan);
        var error = (await Task.WhenAny(app.PublishAsync("inbox", 99))).Exception?.InnerException;
        sim.Require(
            error is ReplicationUnavailableException && error.Message.Contains("raise-version", StringComparison.Ordinal),
            $"The events were not refused. {error}");
        await terminal.RequireAsync("raise-version");
        await DeliverAsync(app, 3);
    }

    [Scenario]
    public static async Task Tokens_rise_after_an_import_into_a_new_cluster_of_version_3(Simulation sim)
    {
        var (app, terminal, file) = await StartAsync(sim, ClusterVersions.Newest);
        await terminal.RequireAsync($"export {file}");
        await app.Cluster.ReplaceAllAsync(app.Cluster.Settings with { Version = 3 });
        await terminal.RequireAsync($"import {file} --keep-existing");
        await DeliverAsync(app, 2);
    }

    [Scenario]
    public static async Task A_cluster_of_version_3_with_events_imports_only_its_own_exports(Simulation sim)
    {
        var (app, terminal, file) = await StartAsync(sim, version: 3);
        await AgeAsync(app);
        await terminal.RequireAsync($"export {file}");
        await terminal.RequireAsync($"import {file} --overwrite");
        await DeliverAsync(app, 2);
        await app.Cluster.ReplaceAllAsync(app.Cluster.Settings);
        await app.PublishAsync("users", 1);
        var reply = await terminal.RunAsync($"import {file} --keep-existing");
        sim.Require(!reply.IsDone && reply.Says("raise-version"), $"The import was not refused: {reply.Output}");
        await app.Cluster.RestartAsync(app.Cluster.Settings with { Version = ClusterVersions.Newest });
        await terminal.RequireAsync("raise-version");
        await terminal.RequireAsync($"import {file} --keep-existing");
        await DeliverAsync(app, 3);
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

    private static async Task<(Inboxes App, Terminal Terminal)> RestoreAsync(Simulation sim, TimeSpan holdTime)
    {
        var (app, terminal, file) = await StartAsync(sim, version: 3);
        await terminal.RequireAsync($"backup {file}");
        await DeliverAsync(app, 2);
        await app.Cluster.ReplaceAllAsync(app.Cluster.Settings with
        {
            RestoreFrom = file,
            Version = ClusterVersions.Newest,
            More = app.Cluster.Settings.More + (silo => silo.Configure<RaftReplicationOptions>(all => all.UpgradeHoldTime = holdTime)),
        });
        return (app, terminal);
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
