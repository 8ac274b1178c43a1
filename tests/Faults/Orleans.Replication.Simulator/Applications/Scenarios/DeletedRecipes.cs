using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Recipes;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Released locks, semaphores and elections leave no record. Their tokens must still only rise.</summary>
internal sealed class DeletedRecipes
{
    private const string Key = "order";
    private const string MoveToShards = "move states/default --shards 2 --yes";

    private static readonly TimeSpan Lease = TimeSpan.FromHours(1);

    private readonly Simulation _sim;
    private readonly Deployment _cluster;
    private readonly Terminal _terminal;
    private Tokens _last;

    private DeletedRecipes(Simulation sim, int silos = 1)
    {
        (_sim, _cluster) = (sim, new(sim, Settings.Default(sim) with { Silos = silos }));
        _terminal = new(_cluster);
    }

    [Scenario]
    public static async Task Tokens_of_deleted_locks_rise_across_new_leaders_and_a_move_to_shards(Simulation sim)
    {
        var app = new DeletedRecipes(sim, silos: 3);
        await app._cluster.StartAsync();
        await app.CycleAsync();
        await app.CycleAsync();
        await app._cluster.RollOutAsync(app._cluster.Settings);
        await app.CycleAsync();
        await app._terminal.RequireAsync(MoveToShards);
        await app.CycleAsync();
    }

    [Scenario]
    public static async Task Tokens_of_deleted_locks_rise_after_a_restore_and_in_a_new_cluster(Simulation sim)
    {
        var app = new DeletedRecipes(sim);
        var (backup, export) = (app._terminal.NewFile(), app._terminal.NewFile());
        await app._cluster.StartAsync();
        await app.CycleAsync();
        await app._terminal.RequireAsync($"backup {backup}");
        await app.CycleAsync();
        await app._cluster.ReplaceAllAsync(app._cluster.Settings with { RestoreFrom = backup });
        await app.CycleAsync();
        await app._terminal.RequireAsync($"export {export}");
        await app._cluster.ReplaceAllAsync(app._cluster.Settings with { RestoreFrom = null });
        await app._terminal.RequireAsync($"import {export} --keep-existing");
        await app.CycleAsync();
    }

    [Scenario]
    public static async Task An_import_brings_back_no_holder_of_deleted_locks(Simulation sim)
    {
        var app = new DeletedRecipes(sim);
        await app._cluster.StartAsync();
        foreach (var (option, moves) in new[] { ("--overwrite", false), ("--keep-existing", false), ("--overwrite", true) })
        {
            var file = await app.ExportHeldAsync();
            await app.ReleaseAsync();
            await app.CycleAsync();
            if (moves)
                await app._terminal.RequireAsync(MoveToShards);
            await app._terminal.RequireAsync($"import {file} {option}");
            await app.CycleAsync();
        }
    }

    [Scenario]
    public static async Task A_new_cluster_imports_the_holders_of_locks_only_until_it_has_deleted_locks(Simulation sim)
    {
        var app = new DeletedRecipes(sim);
        await app._cluster.StartAsync();
        await app.CycleAsync();
        var file = await app.ExportHeldAsync();
        await app._cluster.ReplaceAllAsync(app._cluster.Settings);
        var first = await app._terminal.RequireAsync($"import {file} --keep-existing");
        await app.ReleaseAsync();
        var second = await app._terminal.RequireAsync($"import {file} --keep-existing");
        sim.Require(!first.Says("lost holders") && second.Says("lost holders"), $"First {first}. Then {second}");
        await app.CycleAsync();
    }

    [Scenario]
    public static async Task An_empty_recipe_that_was_imported_is_deleted_after_the_next_start(Simulation sim)
    {
        var app = new DeletedRecipes(sim);
        await app._cluster.StartAsync();
        await app.CallAsync(grains => grains.GetGrain<ICounterGrain>("used").Add().AsTask());
        await StoreEmptyCounterAsync(app._terminal, app._cluster.Silos[0]);
        sim.Require((await app.StoredKeysAsync()).Count == 2, "The empty counter has no record.");

        await app._cluster.RestartAsync(app._cluster.Settings);

        var left = await Patience.RetryAsync(sim, async () =>
            await app.StoredKeysAsync() is var keys && keys is ["used"] ? null : string.Join(", ", keys));
        sim.Require(left is null, $"These states are left: {left}");
    }

    /// <summary>Stores a counter with the value 0, as an old export or an old data folder may have one.</summary>
    public static async Task StoreEmptyCounterAsync(Terminal terminal, Node silo)
    {
        var grain = await silo.CallAsync(async services =>
        {
            var counter = services.GetRequiredService<IGrainFactory>().GetGrain<ICounterGrain>("empty");
            await counter.Add(41);
            return counter.GetGrainId();
        });
        var file = terminal.NewFile();
        await terminal.RequireAsync($"export {file} --type {grain.Type} --prefix empty");
        File.WriteAllText(file, File.ReadAllText(file).Replace("\"Value\":41", "\"Value\":0", StringComparison.Ordinal));
        await terminal.RequireAsync($"import {file} --overwrite");
    }

    private Task<T> CallAsync<T>(Func<IGrainFactory, Task<T>> call) =>
        _cluster.CallAsync(services => call(services.GetRequiredService<IGrainFactory>()));

    private async Task CycleAsync()
    {
        await AcquireAsync();
        await ReleaseAsync();
        _sim.Require(await StoredKeysAsync() is [], "A released lock, semaphore or election has a record.");
    }

    /// <summary>Always uses the same owner. It would get its former token again, if that had come back.</summary>
    private async Task AcquireAsync()
    {
        var next = await CallAsync(async grains =>
        {
            await grains.GetGrain<ISemaphoreGrain>(Key).SetPermits(1);
            return new Tokens(
                (await grains.GetGrain<ILockGrain>(Key).TryAcquire("owner", Lease))!.Token,
                (await grains.GetGrain<ISemaphoreGrain>(Key).TryAcquire("owner", Lease))!.Token,
                (await grains.GetGrain<IElectionGrain>(Key).Campaign("owner", Lease)).Term);
        });
        _sim.Require(
            next.Lock > _last.Lock && next.Permit > _last.Permit && next.Term > _last.Term, $"{next} follows {_last}.");
        _last = next;
    }

    private async Task ReleaseAsync() => _sim.Require(
        await CallAsync(async grains =>
        {
            await grains.GetGrain<ISemaphoreGrain>(Key).SetPermits(0);
            return await grains.GetGrain<ILockGrain>(Key).Release("owner", _last.Lock)
                && await grains.GetGrain<ISemaphoreGrain>(Key).Release("owner", _last.Permit)
                && await grains.GetGrain<IElectionGrain>(Key).Resign("owner", _last.Term);
        }),
        $"The holder of {_last} was lost.");

    private async Task<string> ExportHeldAsync()
    {
        var file = _terminal.NewFile();
        await AcquireAsync();
        await _terminal.RequireAsync($"export {file}");
        return file;
    }

    /// <summary>Returns the grain key of each replicated state, from all groups of one silo.</summary>
    private Task<List<string>> StoredKeysAsync() => _cluster.CallAsync(async services =>
    {
        List<string> keys = [];
        foreach (var group in services.GetRequiredService<IReplicationHost>().Groups.ToList())
        {
            await group.ReadBarrierAsync();
            keys.AddRange(group.GetReader(IStatesTable.TableName).Scan(default)
                .Select(row => $"{StateKey.GrainOf(row.Key.Span).Key}"));
        }

        return keys;
    });

    private readonly record struct Tokens(long Lock, long Permit, long Term);
}
