using System.Text.Json;
using Orleans.Replication.Nemesis.Processes;
using Orleans.Replication.Nemesis.Shards;
using Orleans.Replication.Nemesis.Tool;
using Orleans.Replication.Nemesis.Workloads;

namespace Orleans.Replication.Nemesis.Versions;

/// <summary>Schedules backups while the silos change their builds, and checks them (SAFETY 20).</summary>
internal sealed class ScheduledBackups
{
    private const string Schedule = "*/15 * * * * *";

    /// <summary>Less than a drill waits for. So one build deletes the backups that the other has taken.</summary>
    private const int KeepLast = 3;

    private readonly ShardedSilos _cluster;
    private readonly List<(string Phase, string File, IReadOnlyList<string> Keys)> _awaited = [];

    /// <summary>Adds the schedule to the settings of the silos.</summary>
    public ScheduledBackups(ShardedSilos cluster)
    {
        _cluster = cluster;
        cluster.Settings["Backups:Folder"] = Folder;
        cluster.Settings["Backups:Schedule"] = Schedule;
        cluster.Settings["Backups:KeepLast"] = $"{KeepLast}";
    }

    private string Folder => _cluster["scheduled"];

    /// <summary>Has copies of the awaited backups, because the originals expire.</summary>
    private string Copies => Directory.CreateDirectory(_cluster["awaited"]).FullName;

    private string[] Files => Directory.Exists(Folder) ? Directory.GetFiles(Folder, "*.backup") : [];

    /// <summary>Waits for a good backup that starts after this call. It must have all writes acknowledged so far.</summary>
    public async Task WaitForNextAsync(string phase, UniqueWrites writes, CancellationToken cancellationToken)
    {
        var (keys, since, before) = (writes.AcknowledgedKeys, DateTimeOffset.UtcNow, Files);

        // Each run of the tool takes processor time, so the first one waits for a file.
        await Eventually.PollAsync(
            async token =>
            {
                if (!Files.Except(before).Any()
                    || (await ReadStatusAsync(token)).GetProperty("last") is not { ValueKind: JsonValueKind.Object } last
                    || last.GetProperty("started").GetDateTimeOffset() <= since)
                {
                    return false;
                }

                var name = last.GetProperty("name").GetString()!;
                File.Copy(Path.Combine(Folder, name), Path.Combine(Copies, name));
                _awaited.Add((phase, Path.Combine(Copies, name), keys));
                return true;
            },
            $"a scheduled backup after '{phase}'",
            cancellationToken,
            ShardedSilos.Patience);
    }

    /// <summary>Requires that another build of the tool accepts the backup that was awaited last.</summary>
    public async Task AssertLastIsIntactForAsync(string tool) =>
        (await ToolRun.StartAsync(null, ["verify", _awaited[^1].File], program: tool)).Done();

    /// <summary>Stops the silos. Requires that old backups have expired, and that each awaited one has its writes.</summary>
    public async Task StopAndCheckAsync(CancellationToken cancellationToken)
    {
        // Both builds have written the cluster's record of its backups. A file that it lacks would never expire.
        await Eventually.PollAsync(
            async token => Files.Length == KeepLast && (await ReadStatusAsync(token)).GetProperty("kept").GetInt32() == KeepLast,
            $"the folder to have only the last {KeepLast} good backups",
            cancellationToken,
            ShardedSilos.Patience);
        await _cluster.StopAsync(cancellationToken);

        var verified = (await ToolRun.StartAsync("verify", Copies, "--json")).Done().Json;
        Assert.Equal(_awaited.Count, verified.GetArrayLength());
        Assert.All(verified.EnumerateArray(), backup => Assert.False(backup.GetProperty("isPartial").GetBoolean()));
        foreach (var (phase, file, keys) in _awaited)
        {
            var listed = (await ToolRun.StartAsync("state", "list", "--type", "key", "--from", file)).Done().Output;
            var lost = keys.Select(key => $"key/{key}").Except(listed.Split('\n').Select(line => line.Split('\t')[0])).ToList();
            Assert.NotEmpty(keys);
            Assert.True(
                lost.Count == 0,
                $"The backup after '{phase}' lacks {lost.Count} of {keys.Count} writes, such as {lost.FirstOrDefault()}.");
        }
    }

    private async Task<JsonElement> ReadStatusAsync(CancellationToken cancellationToken) =>
        (await _cluster.AskAsync(_cluster.Silos[0], ["status", "--json"], cancellationToken)).Done().Json.GetProperty("backups");
}
