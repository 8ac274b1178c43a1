using Orleans.Replication.Docs.Tests;
using Orleans.Replication.Nemesis.Procedures;
using Orleans.Replication.Nemesis.Processes;
using Orleans.Replication.Nemesis.Tool;
using Orleans.Replication.Nemesis.Workloads;

namespace Orleans.Replication.Nemesis.Shards;

/// <summary>An operator backs up and restores a set with three replicas on four silos.</summary>
public sealed class ShardRestoreTests : IAsyncLifetime
{
    private const int Writes = 100;

    // A shard must stay under-replicated until the drill has seen it.
    private readonly ShardedSilos _cluster = new(count: 4) { HasGrains = true, GracePeriod = TimeSpan.FromHours(1) };
    private readonly UniqueWrites _before = new("before");

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    private CurrentSilos Silos => _cluster.Silos;

    public async ValueTask InitializeAsync()
    {
        await _cluster.AddAsync(4, Cancelled);
        await WaitForReplicasOnLastSiloAsync(3);
        await _before.UntilAsync(Silos, Writes, () => { }, Cancelled);
    }

    public ValueTask DisposeAsync() => _cluster.DisposeAsync();

    [Fact]
    [Trait("Takes", "longest")]
    public async Task New_silos_restore_a_backup_that_was_made_while_a_silo_was_down()
    {
        await AskUntilAsync(run => run.ExitCode == 0, "backup", _cluster["default.backup"]);
        var down = Silos[3];
        _cluster.Lose(down);
        await AskUntilAsync(
            run => run.Output.Contains("Shards with the state 'under-replicated': orders.", StringComparison.Ordinal) && !run.Output.Contains("without leader", StringComparison.Ordinal), "status");
        await BackUpAsync();
        Silos.Add(down);

        await LoseAllFoldersAsync();
        var ids = await RestoreAsync();
        foreach (var silo in Silos.Take(3))
            (await ToolRun.StartAsync("restore", _cluster["default.backup"], "--data", _cluster[silo.Name], "--voters", string.Join(',', ids[..3]))).Done();
        await _cluster.HealAsync(Cancelled);
        await ReadAndWriteAsync();
    }

    [Fact]
    [Trait(Procedure.Trait, "operate/backups.md#take-a-backup")]
    [Trait(Procedure.Trait, "repair/restore.md#start-with-the-backup")]
    [Trait("Takes", "longest")]
    public async Task The_documented_restore_returns_to_the_backup_on_new_and_used_disks()
    {
        var manual = new Manual(_cluster) { ComparesOutput = true };
        await manual.RunAsync("backup monday", ("localhost:4001", Silos[0].Address));
        var later = new UniqueWrites("later");
        await later.UntilAsync(Silos, Writes, () => { }, Cancelled);
        await KillAllAsync();
        foreach (var silo in Silos.Take(2))
            Directory.Delete(_cluster[silo.Name], recursive: true);

        await manual.RunAsync("verify");
        foreach (var silo in Silos)
            await manual.RunAsync("restore", ("/var/lib/shop", silo.Name));
        await _cluster.HealAsync(Cancelled);
        Assert.Equal(later.AcknowledgedCount, (await later.FindLostAsync(Silos, Cancelled)).Count);
        await ReadAndWriteAsync();
        await manual.RunAsync("status");
        manual.Finish();
    }

    [Fact]
    [Trait("Takes", "longest")]
    public async Task One_backup_restores_all_shards_for_named_voters()
    {
        await AskUntilAsync(run => run.ExitCode == 0, "backup", _cluster["whole"]);
        await LoseAllFoldersAsync();
        var silos = Silos.Take(3).ToList();
        string[] voters = ["--voters", .. await Task.WhenAll(silos.Select(silo => Keygen.RunAsync(_cluster[silo.Name], Cancelled)))];
        foreach (var silo in silos)
            (await ToolRun.StartAsync(["restore", _cluster["whole"], "--data", _cluster[silo.Name], .. voters])).Done();
        await _cluster.HealAsync(Cancelled);
        await ReadAndWriteAsync();
    }

    [Fact]
    [Trait("Takes", "longest")]
    public async Task Without_a_backup_of_the_map_the_shards_wait_for_a_silo_that_was_not_restored()
    {
        await BackUpAsync();
        await LoseAllFoldersAsync();
        await RestoreAsync([.. Silos.Take(3)]);
        await Task.WhenAll(Silos.Select(silo => silo.StartAsync()));

        // Only one shard does not need the last silo.
        await AskUntilAsync(run => run.ExitCode == 0 && run.Json.GetProperty("shards").EnumerateArray().Count(shard => shard.GetProperty("state").GetString() == "without leader") == 3, "status", "--json");
        var failed = await AskUntilAsync(run => run.ExitCode == 0 || run.Errors.Contains("No backup was created", StringComparison.Ordinal), "backup", _cluster["incomplete"], "--set", "orders", "--timeout", "3");
        Assert.Equal(4, failed.ExitCode);
        Assert.Empty(Directory.GetFileSystemEntries(_cluster[""], "incomplete*"));
        Assert.Empty(Directory.GetFileSystemEntries(_cluster[""], "orleans-scratch-*"));

        await Silos[3].StopAsync(Cancelled);
        await RestoreAsync([Silos[3]]);
        await _cluster.HealAsync(Cancelled);
        await ReadAndWriteAsync();
    }

    [Fact]
    [Trait("Takes", "longest")]
    [Trait(Procedure.Trait, "repair/restore.md#shard-sets")]
    public async Task A_restore_in_place_drops_later_writes_and_its_replicas_can_move_and_restart()
    {
        var manual = new Manual(_cluster);
        await manual.RunAsync("backup");
        var later = new UniqueWrites("later");
        await later.UntilAsync(Silos, Writes, () => { }, Cancelled);
        await KillAllAsync();
        var ids = await Task.WhenAll(Silos.Select(silo => Keygen.RunAsync(_cluster[silo.Name], Cancelled)));
        foreach (var silo in Silos)
            await manual.RunAsync("restore", ("DIR", silo.Name), ("SILOS", string.Join(',', ids)));
        await _cluster.HealAsync(Cancelled);
        Assert.Equal(later.AcknowledgedCount, (await later.FindLostAsync(Silos, Cancelled)).Count);

        await WaitAsync(() => _cluster.MoveAsync(Silos[3], leaves: true, Cancelled), "the last silo to be marked as leaving");
        await WaitForReplicasOnLastSiloAsync(0);
        await Silos[0].StopAsync(Cancelled);
        await _cluster.HealAsync(Cancelled);
        await ReadAndWriteAsync();
        manual.Finish();
    }

    /// <summary>Waits for a condition. Restarts silos that have exited: on a slow machine, Orleans may declare a silo dead.</summary>
    private Task WaitAsync(Func<Task<bool>> condition, string what) => Eventually.HoldsAsync(
        async token =>
        {
            await Task.WhenAll(Silos.Where(silo => !silo.IsRunning).Select(silo => silo.StartAsync()));
            if (await condition())
                return true;
            await Task.Delay(500, token);
            return false;
        },
        what,
        Cancelled,
        ShardedSilos.Patience);

    private Task WaitForReplicasOnLastSiloAsync(int replicas) =>
        WaitAsync(async () => (await _cluster.LookAsync(Cancelled))[3]?.Others.Count == replicas && await _cluster.IsSettledAsync(Cancelled), $"{replicas} replicas on the last silo");

    /// <summary>Repeats a command until it has the expected result. Any single run can meet an election or a timeout.</summary>
    private async Task<ToolRun> AskUntilAsync(Func<ToolRun, bool> isExpected, params string[] command)
    {
        ToolRun? run = null;
        try
        {
            await WaitAsync(async () => isExpected(run = await _cluster.AskAsync(Silos[0], command, Cancelled)), $"the expected result of '{command[0]}'");
            return run!;
        }
        catch (TimeoutException error)
        {
            throw new TimeoutException($"{error.Message} The last result: {run}", error);
        }
    }

    private Task<ToolRun> BackUpAsync() => AskUntilAsync(run => run.ExitCode == 0, "backup", _cluster["backup"], "--set", "orders");

    private Task KillAllAsync()
    {
        foreach (var silo in Silos.Where(silo => silo.IsRunning))
            silo.Kill();
        return Eventually.HoldsAsync(() => !Silos.Any(silo => silo.IsRunning), "all silos to end", Cancelled);
    }

    private async Task LoseAllFoldersAsync()
    {
        await KillAllAsync();
        foreach (var silo in Silos)
            Directory.Delete(_cluster[silo.Name], recursive: true);
    }

    /// <returns>The peer ids of all silos. A silo without a folder gets a new one.</returns>
    private async Task<string[]> RestoreAsync(IReadOnlyList<KeyValueSilo>? only = null)
    {
        var ids = await Task.WhenAll(Silos.Select(silo => Keygen.RunAsync(_cluster[silo.Name], Cancelled)));
        var runs = await Task.WhenAll((only ?? Silos).Select(silo => ToolRun.StartAsync("restore", _cluster["backup"], "--data", _cluster[silo.Name], "--silos", string.Join(',', ids), "--replace", "--json")));
        Assert.All(runs, run => Assert.Equal(3, run.Done().Json.GetProperty("shards").GetArrayLength()));
        return ids;
    }

    private async Task ReadAndWriteAsync()
    {
        await WaitAsync(() => _cluster.IsSettledAsync(Cancelled), "all shards to have their replicas");
        await AskUntilAsync(run => run.Output.Contains("4 of 4 shards in the cluster are ok.", StringComparison.Ordinal), "status");
        Assert.Empty(await _before.FindLostAsync(Silos, Cancelled));
        var after = new UniqueWrites("after");
        await after.UntilAsync(Silos, Writes, () => { }, Cancelled);
        Assert.Empty(await after.FindLostAsync(Silos, Cancelled));
        _cluster.IsDone = true;
    }
}
