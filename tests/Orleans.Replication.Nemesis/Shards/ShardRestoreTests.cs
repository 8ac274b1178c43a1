using Orleans.Replication.Nemesis.Processes;
using Orleans.Replication.Nemesis.Tool;
using Orleans.Replication.Nemesis.Workloads;

namespace Orleans.Replication.Nemesis.Shards;

/// <summary>An operator backs up and restores a set with three replicas on four silos.</summary>
public sealed class ShardRestoreTests : IAsyncLifetime
{
    private const int Writes = 100;

    private readonly ShardedSilos _cluster = new(count: 4);
    private readonly UniqueWrites _before = new("before");

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    private CurrentSilos Silos => _cluster.Silos;

    public async ValueTask InitializeAsync()
    {
        await _cluster.AddAsync(4, Cancelled);
        await _cluster.WaitUntilSettledAsync(Cancelled);
        await _before.UntilAsync(Silos, Writes, () => { }, Cancelled);
    }

    public ValueTask DisposeAsync() => _cluster.DisposeAsync();

    [Fact]
    public async Task New_silos_restore_a_backup_that_was_made_while_a_silo_was_down()
    {
        (await AskAsync("backup", _cluster["default.backup"])).Done();
        Silos[3].Kill();
        await Eventually.HoldsAsync(
            async _ => (await AskAsync("status")).Done().Output is var status
                && status.Contains("Shards with the state 'under-replicated': orders.", StringComparison.Ordinal) && !status.Contains("without leader", StringComparison.Ordinal),
            "status to name under-replicated shards, and none without a leader",
            Cancelled);
        await BackUpAsync();

        await LoseAllFoldersAsync();
        var ids = await RestoreAsync();
        foreach (var silo in Silos.Take(3))
            (await ToolRun.StartAsync("restore", _cluster["default.backup"], "--data", _cluster[silo.Name], "--voters", string.Join(',', ids[..3]))).Done();
        await _cluster.HealAsync(Cancelled);
        await ReadAndWriteAsync();
    }

    [Fact]
    public async Task Without_a_backup_of_the_map_the_shards_wait_for_a_silo_that_was_not_restored()
    {
        await BackUpAsync();
        await LoseAllFoldersAsync();
        await RestoreAsync([.. Silos.Take(3)]);
        await Task.WhenAll(Silos.Select(silo => silo.StartAsync()));
        await Eventually.HoldsAsync(
            async _ => await AskAsync("status", "--json") is { ExitCode: 0 } run
                && run.Json.GetProperty("shards").EnumerateArray().Count(shard => shard.GetProperty("state").GetString() == "without leader") == 3,
            "a leader for the only shard that does not need the last silo",
            Cancelled);
        var failed = await AskAsync("backup", _cluster["incomplete"], "--set", "orders", "--timeout", "3");
        Assert.Equal(4, failed.ExitCode);
        Assert.Contains("No backup was created", failed.Errors, StringComparison.Ordinal);
        Assert.Empty(Directory.GetFileSystemEntries(_cluster[""], "incomplete*"));

        await Silos[3].StopAsync(Cancelled);
        await RestoreAsync([Silos[3]]);
        await _cluster.HealAsync(Cancelled);
        await ReadAndWriteAsync();
    }

    [Fact]
    public async Task A_restore_in_place_drops_later_writes_and_its_replicas_can_move_and_restart()
    {
        await BackUpAsync();
        var later = new UniqueWrites("later");
        await later.UntilAsync(Silos, Writes, () => { }, Cancelled);
        await KillAllAsync();
        await RestoreAsync();
        await _cluster.HealAsync(Cancelled);
        Assert.Equal(later.AcknowledgedCount, (await later.FindLostAsync(Silos, Cancelled)).Count);

        Assert.True(await _cluster.MoveAsync(Silos[3], leaves: true, Cancelled));
        await _cluster.WaitUntilSettledAsync(Cancelled);
        Assert.Empty((await _cluster.LookAsync(Cancelled))[3]!.Others);
        await Silos[0].StopAsync(Cancelled);
        await _cluster.HealAsync(Cancelled);
        await ReadAndWriteAsync();
    }

    private Task<ToolRun> AskAsync(params string[] command) => _cluster.AskAsync(Silos[0], command, Cancelled);

    private async Task BackUpAsync() => (await AskAsync("backup", _cluster["backup"], "--set", "orders")).Done();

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
        await _cluster.WaitUntilSettledAsync(Cancelled);
        Assert.Empty(await _before.FindLostAsync(Silos, Cancelled));
        var after = new UniqueWrites("after");
        await after.UntilAsync(Silos, Writes, () => { }, Cancelled);
        Assert.Empty(await after.FindLostAsync(Silos, Cancelled));
        await Eventually.HoldsAsync(async _ => (await AskAsync("status")).Output.Contains("4 of 4 shards in the cluster are ok.", StringComparison.Ordinal), "all shards to be ok", Cancelled);
        _cluster.IsDone = true;
    }
}
