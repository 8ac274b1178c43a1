using System.Text.Json.Nodes;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Cluster.Backups.Schedule;
using Orleans.Replication.Raft.Backups;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Merges recovery points, restores them, and reverts grains to them.</summary>
internal sealed class PointActs(ApplicationWorld world, DataActs data, PointStore store)
{
    public const string Reverts = "SAFETY 32: a revert never overwrites a write from after the second backup";

    private readonly Simulation _sim = world.Sim;
    private readonly PinnedStates _pinned = new(world.Sim);

    public IEnumerable<Act> All =>
    [
        new("merge", 6, MergeNextAsync),
        new("outage of the store", 8, OutlastOutageAsync),
        new("restore a point", 5, async () => await data.RestoreAsync(await MergeNextAsync())),
        new("revert", world.Settings.Store == StorePhase.Here ? 12 : 0, RevertAsync),
        new("older disks", world.Settings.Store == StorePhase.Here ? 6 : 0, () => GoBackAsync(recovers: false)),
        new("survivor behind", world.Settings is { Store: StorePhase.Here, Silos: 3 } ? 6 : 0, () => GoBackAsync(recovers: true)),
    ];

    /// <summary>Waits for a point or a backup that begins after now, and merges it.</summary>
    public async Task<DataActs.Backup> MergeNextAsync()
    {
        var file = world.Terminal.NewFile();
        var contents = await world.Users.CopyAsync(async () =>
        {
            // The attempt after the next stored file has begun later.
            var before = store.Files.Keys.ToHashSet();
            var name = await AwaitRecordedAsync(name => store.Files.Keys.TakeWhile(one => one != name).Except(before).Any());
            var cut = store.Files[name].Cut;
            var history = $"--history {cut.Groups[0].Incarnation}";
            await world.Terminal.RequireAsync(
                $"merge {store.Folder} {file} --until {PointFolder.Show(cut.Created)} {history}", Terminal.FileExists);
            await _pinned.CheckAsync(file, cut);
        });
        return new(file, contents, world.Settings, world.Users.Version);
    }

    /// <summary>Waits until the cluster has recorded a file with some property as its last good one.</summary>
    public async Task<string> AwaitRecordedAsync(Func<string, bool> isWanted)
    {
        string? name = null;
        for (var end = _sim.Now + (2 * Patience.Limit); name is null || !store.Files.ContainsKey(name) || !isWanted(name);)
        {
            if (_sim.Now > end)
                throw new FindingException(new(ApplicationRules.Answers, "the schedule", $"No point follows {name}."));
            await _sim.Delay(Seconds(1));
            var asking = _sim.Pick(world.Deployment.Silos)
                .CallAsync(services => Task.FromResult(services.GetRequiredService<BackupStatusReader>().Read()?.Point));
            await Task.WhenAny(asking, _sim.Delay(Seconds(1)));
            name = asking.IsCompletedSuccessfully ? await asking : name;
        }

        store.Usable.Add(name);
        return name;
    }

    /// <returns>The number that was added after the delay; null if that has failed.</returns>
    public async Task<int?> PayAsync(Row row, TimeSpan delay)
    {
        await _sim.Delay(delay);
        return await row.AddAsync() ? row.Content.Possible.Max : null;
    }

    /// <summary>Requires that a revert has kept a number that was added while it ran.</summary>
    public async Task CheckPaymentAsync(Row row, int? paid, Reply revert)
    {
        if (paid is not { } number)
            return;
        var reading = world.Deployment.CallAsync(row.Kind.Open(row.Grain).ReadAsync);
        await Task.WhenAny(reading);
        if (reading.IsCompletedSuccessfully && !(await reading).Contains(number))
            row.Report(row.Found(Reverts, $"{number} is lost. {revert}"));
    }

    /// <summary>
    /// The cluster loses its last writes, and goes on with the same store. Later, the operator restores the lost point.
    /// </summary>
    /// <param name="recovers">True if only one silo is left.</param>
    public async Task GoBackAsync(bool recovers)
    {
        await world.Healed;
        await world.Deployment.WaitForAsync(world.Deployment.Silos, "ready", "shards");
        var disks = new DiskCopies(world, store);
        await disks.TakeAsync(during: _sim.Pick(null, null, PointFolder.PointEnding));
        var lost = await MergeNextAsync();
        await world.Users.PauseAsync();
        await disks.PutBackAsync(recovers ? _sim.Pick(world.Deployment.Silos) : null);
        var before = store.Files.Keys.ToHashSet();
        await AwaitRecordedAsync(name => !before.Contains(name) && store.Files[name].Link is not null);
        await data.RestoreAsync(lost);
    }

    private async Task OutlastOutageAsync()
    {
        store.IsDown = true;
        await _sim.Delay(Seconds(_sim.Between(3, 40)));
        store.IsDown = false;
        await MergeNextAsync();
    }

    private async Task RevertAsync()
    {
        var good = await MergeNextAsync();
        await world.Users.CheckAsync();
        var bad = await MergeNextAsync();
        foreach (var row in world.Users.Rows.Where(row => row.Kind.Is(Traits.OneEntry | Traits.Fresh) && !row.IsDormant))
        {
            row.BeginReplacing(good.Contents[row]);
            var paying = _sim.Chance(0.5) ? PayAsync(row, Ms(_sim.Between(1, 400))) : null;
            if (world.Healed.IsCompleted && _sim.Chance(0.15))
                world.Disturb(Ms(_sim.Between(20, 500)));
            var options = _sim.Pick("--whole-grains false", "", "--whole-grains false --by-value", "--by-value");
            var reply = await world.Terminal.RunAsync(
                $"state revert {row} --to {good.File} --bad {bad.File} {options} --yes --json");
            var sums = reply.Output.Contains("putBack", StringComparison.Ordinal)
                ? JsonNode.Parse(reply.Output.Trim().Split('\n')[^1])
                : null;
            var isDone = sums is null ? DataActs.OutcomeOf(reply) : (int)sums["putBack"]! + (int)sums["deleted"]! > 0;
            var paid = paying is null ? null : await paying;
            _sim.Count(isDone switch { true => "reverted entries", false => "refused reverts", null => "reverts in doubt" });
            if (isDone is null)
                await data.OutlastRequestsAsync();
            row.EndReplacing(isDone);
            await row.CheckAsync();
            await CheckPaymentAsync(row, paid, reply);
        }
    }
}
