using System.Text.Json.Nodes;
using Microsoft.Extensions.DependencyInjection;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Backups, restores, exports, imports, and the commands for single states.</summary>
internal sealed class DataActs(ApplicationWorld world)
{
    private readonly Simulation _sim = world.Sim;
    private readonly Terminal _terminal = world.Terminal;
    private readonly Users _users = world.Users;
    private readonly List<Backup> _backups = [];

    public IEnumerable<Act> All =>
    [
        new("backup", 3, BackUpAsync) { KeepsStates = true },
        new("restore", 3, async () => await RestoreAsync(await ChooseBackupAsync())),
        new("list", IsMovingIn ? 0 : 2, ListAsync),
        new("bring back", IsMovingIn ? 0 : 5, BringBackAsync),
        new("put", 2, () => EditAsync(deletes: false)),
        new("delete", 2, () => EditAsync(deletes: true)),
        new("overwrite all", IsMovingIn ? 0 : 2, OverwriteAllAsync),
        new("new cluster", world.Settings.Store == StorePhase.Here ? 2 : 0, MigrateAsync),
    ];

    /// <summary>The backups so far, oldest first.</summary>
    public IReadOnlyList<Backup> Backups => _backups;

    private bool IsMovingIn => world.Settings.Store == StorePhase.MovingIn;

    /// <returns>Null if the command does not know whether it has changed something.</returns>
    public static bool? OutcomeOf(Reply reply) => reply.IsDone ? true
        : reply.Says("is incomplete") ? null
        : reply.Says("Nothing was") || reply.Says("not written") ? false
        : null;

    public async Task<Backup> BackUpAsync()
    {
        var file = _terminal.NewFile();

        // A killed command may have finished its file.
        var contents = await _users.CopyAsync(() => _terminal.RequireAsync($"backup {file}", Terminal.FileExists));
        _backups.Add(new(file, contents, world.Settings, _users.Version));
        return _backups[^1];
    }

    /// <summary>Returns any backup that fits today's settings, or a new one that lacks the latest writes.</summary>
    private async Task<Backup> ChooseBackupAsync()
    {
        _backups.RemoveAll(old => old.Settings.Store != world.Settings.Store || old.Settings.StreamPlace != world.Settings.StreamPlace);
        if (_backups.Count > 0)
            return _sim.Pick(_backups);
        var backup = await BackUpAsync();
        await _sim.Delay(Seconds(_sim.Between(0.2, 3)));
        return backup;
    }

    public async Task RestoreAsync(Backup backup)
    {
        foreach (var (row, content) in backup.Contents)
        {
            row.BeginReplacing(content);
            row.EndReplacing(isDone: true);
        }

        _users.Version = backup.Version;
        await world.Deployment.ReplaceAllAsync(world.Settings with { RestoreFrom = backup.File, Version = ClusterVersions.Newest });
    }

    private async Task ListAsync()
    {
        // A row of another store may still wait for its dormant grain.
        var rows = _users.Rows.Where(row => row.Kind.Is(Traits.OneEntry) && !row.IsDormant && !row.Content.Required.IsEmpty).ToList();
        var printed = await _terminal.RequireAsync("state list");
        await _terminal.RequireAsync("usage");
        await world.Healed;
        foreach (var row in rows)
        {
            var listing = world.Deployment.CallAsync(services => services.GetRequiredService<IStateListing>()
                .ListAsync(row.Grain.Type).AnyAsync(state => state.Grain == row.Grain).AsTask());
            await Task.WhenAny(listing);
            if (!printed.Says($"{row}\t") || (listing.IsCompletedSuccessfully && !await listing))
                row.Report(row.Found(ApplicationRules.Complete, "A list lacks the grain."));
        }
    }

    /// <summary>Puts the former data of some grains back while they are in use.</summary>
    private async Task BringBackAsync()
    {
        var backup = _sim.Chance(0.5) ? await ChooseBackupAsync() : null;
        var rows = _users.Rows.Where(row => row.Kind.Is(Traits.OneEntry) && !row.IsDormant)
            .Where(row => row.Kind.Type == "shelf" || _sim.Chance(0.6)).ToList();
        foreach (var row in rows)
        {
            var (file, from) = (_terminal.NewFile(), backup is null ? "" : $"--from {backup.File}");
            var live = await _users.CopyAsync(
                () => _terminal.RequireAsync($"export {file} --type {row.Kind.Type} --prefix {row.Grain.Key} {from}", Terminal.FileExists));
            await _users.PauseAsync();
            _users.Start();
            await _sim.Delay(Ms(100));
            if (row.Kind.Type == "shelf" && world.Healed.IsCompleted && _sim.Chance(0.5))
                world.Disturb(Ms(_sim.Between(20, 1000)));
            await ChangeAsync($"import {file} --overwrite", row, (backup?.Contents ?? live)[row]);
        }
    }

    /// <summary>Deletes a state, or removes its first number.</summary>
    private async Task EditAsync(bool deletes)
    {
        var rows = _users.Rows.Where(row => deletes
            ? row.Kind.Is(Traits.OneEntry) && row.Kind.Type != "shelf"
            : row.Kind.Type is "stored" or "replicated" or "batched");
        foreach (var row in rows.Where(_ => _sim.Chance(0.5)).ToList())
        {
            var before = row.Content;
            var got = await _terminal.RequireAsync($"state get {row}", "has stored nothing");
            if (!got.IsDone || JsonNode.Parse(got.Output.TrimEnd().Split('\n')[^1]) is not JsonObject line || line["cleared"] is not null)
                continue;
            if (deletes)
            {
                await ChangeAsync($"state delete {row} {line["name"]} --etag {line["etag"]}", row, Content.Empty, deletes);
                continue;
            }

            var all = line["value"]![nameof(Numbers.All)]!;
            var numbers = all as JsonArray ?? all["$values"]!.AsArray();
            if (row.Compare([.. numbers.GetValues<int>()], before.Or(row.Content)) is { } finding)
                row.Report(finding);
            numbers.RemoveRange(0, Math.Min(1, numbers.Count));
            if (!line.ContainsKey("check"))
                line.Remove("base64");
            var file = _terminal.NewFile();
            await File.WriteAllTextAsync(file, line.ToJsonString());
            int[] left = [.. numbers.GetValues<int>()];
            await ChangeAsync($"state put {file}", row, new(before.Required.Intersect(left), [.. left]));
        }
    }

    /// <summary>Puts all data back while nobody calls, since the entries of one grain are not replaced together.</summary>
    private async Task OverwriteAllAsync()
    {
        var began = _sim.Now;
        var (file, contents) = await ExportAllAsync();
        await _users.CheckAsync();
        await QuietAsync();
        world.Undone = (began, TimeSpan.MaxValue);
        var isImported = await ImportAllAsync($"import {file} --overwrite");
        world.Undone = (began, _sim.Now);
        if (!isImported)
            return;
        foreach (var (row, content) in contents)
        {
            row.BeginReplacing(content);
            row.EndReplacing(isDone: true, keepsOthers: true);
        }
    }

    private async Task MigrateAsync()
    {
        var (file, _) = await ExportAllAsync();
        await world.Deployment.ReplaceAllAsync(world.Settings with { RestoreFrom = null });
        _users.Version = world.Settings.Version;
        await ImportAllAsync($"import {file} --keep-existing");
    }

    private async Task<(string File, Dictionary<Row, Content> Contents)> ExportAllAsync()
    {
        await world.Healed;
        await _users.CheckAsync();
        await QuietAsync();
        var file = _terminal.NewFile();
        return (file, await _users.CopyAsync(() => _terminal.RequireAsync($"export {file}")));
    }

    /// <summary>A transaction of Orleans still writes after its answer.</summary>
    private Task QuietAsync() => _sim.Delay(Seconds(2));

    /// <returns>False if the cluster version is too low for a large entry.</returns>
    private async Task<bool> ImportAllAsync(string command)
    {
        var hasFault = _sim.Chance(0.4);
        if (hasFault)
            world.Disturb(Ms(_sim.Between(20, 2000)));
        var reply = await _terminal.RequireAsync(command, "cluster version");
        if (hasFault)
            await OutlastRequestsAsync();
        return reply.IsDone;
    }

    /// <summary>Runs a command once. The grain must then have what its answer says.</summary>
    private async Task ChangeAsync(string command, Row row, Content content, bool deletes = false)
    {
        row.BeginReplacing(content);
        var isDone = OutcomeOf(await _terminal.RunAsync(command));
        _sim.Count(isDone switch { true => "changed entries", false => "refused changes", null => "changes in doubt" });
        if (isDone is null)
            await OutlastRequestsAsync();

        // An export may lack an entry without numbers.
        row.EndReplacing(isDone, keepsOthers: !deletes && content.Required.IsEmpty);
    }

    /// <summary>A silo may still have the request of a command that has failed.</summary>
    public async Task OutlastRequestsAsync()
    {
        await world.Healed;
        await _sim.Delay(Seconds(15));
    }

    internal sealed record Backup(string File, Dictionary<Row, Content> Contents, Settings Settings, int Version);
}
