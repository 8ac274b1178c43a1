using System.CommandLine;
using System.Diagnostics;
using System.Text.Json;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans.Replication.Benchmarks.Load;
using Orleans.Replication.Benchmarks.Storage;
using Orleans.Replication.Raft.Backups;

namespace Orleans.Replication.Benchmarks.Data;

/// <summary><c>points</c>: what recovery points cost, and how long the commands of an undo take.</summary>
internal sealed class PointsCommand : Command
{
    private const int Callers = 16;
    private const int Rounds = 15;
    private const string Often = "Backups:PointEvery=5s";

    /// <summary>A full backup during a run would shorten the chain of points.</summary>
    private const string NoBackup = "Backups:Schedule=17 4 29 2 *";

    private readonly WorkOption _work = new();
    private readonly Option<int[]> _states = new("--states")
    {
        Description = "The numbers of states of 1 KiB, for the sizes and the commands. 0 leaves that out.",
        DefaultValueFactory = _ => [100_000, 1_000_000],
        AllowMultipleArgumentsPerToken = true,
    };

    private readonly Option<int> _writes = new("--writes")
    {
        Description = "The number of writes of 256 bytes, for the rates and the holds. 0 leaves that out.",
        DefaultValueFactory = _ => 300_000,
    };

    public PointsCommand() : base("points", "Measures recovery points, their merge, a history and a revert, on three silos.")
    {
        foreach (var option in (Option[])[_work, _states, _writes])
            Options.Add(option);
        SetAction(RunAsync);
    }

    /// <summary>Waits for a point whose cut is after now.</summary>
    private static async Task<PointFile> AwaitPointAsync(string store, CancellationToken cancellationToken)
    {
        for (var began = DateTimeOffset.UtcNow; ; await Task.Delay(250, cancellationToken))
        {
            if (Directory.Exists(store) && Directory.EnumerateFiles(store, "*.point").Any()
                && (await PointFolder.ReadAsync(store, cancellationToken)).Files[^1] is var last && last.Time > began)
                return last;
        }
    }

    private static async Task<double> MeasureHoldAsync(string store, PointFile since, CancellationToken cancellationToken)
    {
        var opening = Directory.GetFiles(store, "*.point")
            .Where(path => string.CompareOrdinal(Path.GetFileName(path), since.Name) > 0)
            .Select(path => BackupArchive.OpenAsync(path, takesPoint: true, cancellationToken));
        return Math.Round((await Task.WhenAll(opening)).Select(point => point.Manifest!.Pause.TotalMilliseconds).Median());
    }

    private static async Task<DataStep> MergeAsync(
        DataCluster cluster, string store, PointFile point, string path, CancellationToken cancellationToken) =>
        await cluster.MeasureAsync($"merge {Path.GetFileName(path)}", 0, () => cluster.RunToolAsync(
            ["merge", store, path, "--until", PointFolder.Show(point.Time)], null, cancellationToken));

    /// <summary>Follows the first state through the files that a merge of the point reads. Each import changes it.</summary>
    private static async Task<DataStep> HistoryAsync(
        DataCluster cluster, string store, PointFile point, CancellationToken cancellationToken)
    {
        var values = 0;
        var step = await cluster.MeasureAsync("history", 0, () => cluster.RunToolAsync(
            ["state", "history", $"{DataCommand.GrainType}/1", "--from", store, "--until", PointFolder.Show(point.Time)],
            line => values += line.StartsWith(' ') ? 0 : 1, cancellationToken));
        return values == 3 ? step : throw new InvalidOperationException($"The history has {values} values of three imports.");
    }

    /// <summary>
    /// Changes 2 % of the states twice: before a restart, and while points are taken. Then reverts both changes.
    /// </summary>
    private static async Task<object> MeasureStatesAsync(string work, int count, CancellationToken cancellationToken)
    {
        var (store, input) = (Path.Combine(work, "store"), Path.Combine(work, "in.jsonl"));
        var (good, bad, folder) = (Path.Combine(work, "good"), Path.Combine(work, "bad"), $"Backups:Folder={store}");
        await using var cluster = new DataCluster(work) { ToolHeapBytes = 256 << 20 };
        await cluster.StartAsync(cancellationToken);
        await ImportAsync(step: 1);
        await RestartAsync(folder, "Backups:PointEvery=1d");
        var status = "";
        for (; !status.Contains("Last good backup", StringComparison.Ordinal); await Task.Delay(2000, cancellationToken))
            await cluster.RunToolAsync(["status"], line => status += line, cancellationToken);
        var backup = (await PointFolder.ReadAsync(store, cancellationToken)).Files[0];
        await ImportAsync(step: 50);
        await cluster.RunToolAsync(["snapshot"], null, cancellationToken);
        await RestartAsync(folder, Often);
        await AwaitPointAsync(store, cancellationToken);
        var afterRestart = PointBytes();
        await ImportAsync(step: 49);
        var last = await AwaitPointAsync(store, cancellationToken);
        var running = PointBytes() - afterRestart;

        await MergeAsync(cluster, store, backup, good, cancellationToken);
        var merge = await MergeAsync(cluster, store, last, bad, cancellationToken);
        var history = await HistoryAsync(cluster, store, last, cancellationToken);
        var printed = "";
        var revert = await cluster.MeasureAsync("revert", count, () => cluster.RunToolAsync(
            ["state", "revert", "--to", good, "--bad", bad, "--type", DataCommand.GrainType, "--yes"],
            line => printed += line, cancellationToken));
        return new
        {
            States = count,
            BackupBytes = backup.Bytes,
            PointPercent = Math.Round(100.0 * running / backup.Bytes, 2),
            PointPercentAfterRestart = Math.Round(100.0 * afterRestart / backup.Bytes, 2),
            MergeSeconds = merge.Seconds,
            HistorySeconds = history.Seconds,
            HistoryToMerge = Math.Round(history.Seconds / merge.Seconds, 2),
            RevertSeconds = revert.Seconds,
            Reverted = printed,
        };

        long PointBytes() => new DirectoryInfo(store).GetFiles("*.point").Sum(file => file.Length);

        async Task ImportAsync(int step)
        {
            await File.WriteAllLinesAsync(input, DataCommand.CreateLines(count, step), cancellationToken);
            await cluster.RunToolAsync(["import", input, "--overwrite", "--unchecked"], null, cancellationToken);
        }

        async Task RestartAsync(params string[] settings)
        {
            await cluster.DisposeAsync();
            await cluster.StartAsync(cancellationToken, [.. settings, NoBackup]);
        }
    }

    /// <summary>Writes to a cluster with points and to one without, in turn. Then merges those writes.</summary>
    private static async Task<object> MeasureWritesAsync(string work, int count, CancellationToken cancellationToken)
    {
        var store = Path.Combine(work, "store");
        await using var with = new DataCluster(Path.Combine(work, "with"), $"Backups:Folder={store}", Often, NoBackup);
        await using var without = new DataCluster(Path.Combine(work, "without"));
        await Task.WhenAll(with.StartAsync(cancellationToken), without.StartAsync(cancellationToken));
        using IHost first = await with.ConnectAsync(cancellationToken);
        using IHost second = await without.ConnectAsync(cancellationToken);
        await Task.WhenAll(WriteAsync(first, count / 10), WriteAsync(second, count / 10));
        var before = await AwaitPointAsync(store, cancellationToken);
        List<(double With, double Without)> rates = [];
        for (var round = 0; round < Rounds; round++)
        {
            rates.Add((await WriteAsync(first, count / Rounds), await WriteAsync(second, count / Rounds)));
            await Console.Error.WriteLineAsync($"writes/s with and without points: {rates[^1].With:F0}, {rates[^1].Without:F0}");
        }

        var after = await AwaitPointAsync(store, cancellationToken);
        await Task.WhenAll(first.StopAsync(cancellationToken), second.StopAsync(cancellationToken));
        await Task.WhenAll(with.DisposeAsync().AsTask(), without.DisposeAsync().AsTask());

        var seconds = (await MergeAsync(with, store, after, Path.Combine(work, "after"), cancellationToken)).Seconds
            - (await MergeAsync(with, store, before, Path.Combine(work, "before"), cancellationToken)).Seconds;
        var rate = rates.Select(round => round.With).Median();
        return new
        {
            WritesPerSecond = Math.Round(rate),
            WithToWithout = Math.Round(rates.Select(round => round.With / round.Without).Median(), 2),
            HoldMilliseconds = await MeasureHoldAsync(store, before, cancellationToken),
            MergedPerSecond = Math.Round(count / seconds),
            MergedToWritten = Math.Round(count / seconds / rate, 1),
        };
    }

    private static async Task<double> MeasureShardsAsync(string work, CancellationToken cancellationToken)
    {
        var store = Path.Combine(work, "store");
        await using var cluster = new DataCluster(work, $"Backups:Folder={store}", Often, NoBackup);
        await cluster.StartAsync(cancellationToken);
        await cluster.RunToolAsync(["move", "storage/Default", "--shards", "16", "--yes"], null, cancellationToken);
        var before = await AwaitPointAsync(store, cancellationToken);
        await new CountingWriters().RunAsync(
            cluster, () => Task.Delay(TimeSpan.FromSeconds(40), cancellationToken), cancellationToken);
        return await MeasureHoldAsync(store, before, cancellationToken);
    }

    /// <returns>The writes a second.</returns>
    private static async Task<double> WriteAsync(IHost client, int count)
    {
        var (grains, began) = (client.Services.GetRequiredService<IGrainFactory>(), Stopwatch.GetTimestamp());
        await Task.WhenAll(Enumerable.Range(0, Callers).Select(async caller =>
        {
            for (var write = caller; write < count; write += Callers)
                await grains.GetGrain<IStoredGrain>(write % 1024)
                    .Put(System.Security.Cryptography.RandomNumberGenerator.GetBytes(256));
        }));
        return count / Stopwatch.GetElapsedTime(began).TotalSeconds;
    }

    private async Task<int> RunAsync(ParseResult arguments, CancellationToken cancellationToken)
    {
        List<object> sizes = [];
        foreach (var count in arguments.GetRequiredValue(_states).Where(count => count > 0))
            sizes.Add(await MeasureStatesAsync(Empty(), count, cancellationToken));
        var writes = arguments.GetValue(_writes);
        var result = new
        {
            Sizes = sizes,
            OneGroup = writes == 0 ? null : await MeasureWritesAsync(Empty(), writes, cancellationToken),
            HoldMillisecondsWith16Shards = writes == 0
                ? default(double?)
                : await MeasureShardsAsync(Empty(), cancellationToken),
        };
        Console.WriteLine(JsonSerializer.Serialize(result, JsonSerializerOptions.Web));
        _work.Empty(arguments);
        return 0;

        string Empty() => Directory.CreateDirectory(_work.Empty(arguments).FullName).FullName;
    }
}
