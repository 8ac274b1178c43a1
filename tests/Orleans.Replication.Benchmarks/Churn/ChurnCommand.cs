using System.CommandLine;
using System.Diagnostics;
using System.Text.Json;
using Orleans.Replication.Benchmarks.Load;
using Orleans.Replication.Benchmarks.Silos;

namespace Orleans.Replication.Benchmarks.Churn;

/// <summary>
/// <c>churn</c>: what one silo keeps after many cycles. In a cycle, grains with a new key use each kind of data, and
/// remove it.
/// The silo is measured at each size, and then runs on to the next one. The last line is one JSON object.
/// </summary>
/// <remarks>
/// Files always have some deletions that wait for a merge. So the sizes are compared after the records that stay by
/// design were deleted, and the files were merged. The values from before that are reported too.
/// </remarks>
internal sealed class ChurnCommand : Command
{
    /// <summary>
    /// The grains are deactivated after this many cycles, so that each size has the same peak of activations.
    /// </summary>
    private const int RoundCycles = 1000;

    private readonly WorkOption _work = new();
    private readonly Option<int> _callers =
        new("--callers") { Description = "Cycles that run at once.", DefaultValueFactory = _ => 64 };
    private readonly Option<int[]> _cycles = new("--cycles")
    {
        Description = "The numbers of cycles after which the silo is measured.",
        DefaultValueFactory = _ => [10_000, 100_000],
        AllowMultipleArgumentsPerToken = true,
    };

    public ChurnCommand() : base("churn", "Measures what short-lived grains leave behind.")
    {
        foreach (var option in (Option[])[_work, _cycles, _callers])
            Options.Add(option);
        SetAction(RunAsync);
    }

    private static async Task<Size> MeasureAsync(ChurnSilo silo, int cycles, string file, CancellationToken cancellationToken)
    {
        var tables = await silo.SettleAsync(cancellationToken);
        var (rawRead, rawBackup) = (await silo.MeasureReadAsync(), await silo.MeasureBackupAsync(file, cancellationToken));
        var heap = GC.GetTotalMemory(forceFullCollection: true);
        var (listed, listedBytes) = await silo.DeleteListedAsync(cancellationToken);
        await silo.CompactAsync(cancellationToken);
        var (read, backup) = (await silo.MeasureReadAsync(), await silo.MeasureBackupAsync(file, cancellationToken));
        return new(cycles, tables.Values.Sum() - listed, backup, heap, read, listed, listedBytes, rawBackup, rawRead, tables);
    }

    private static void Print(List<Size> sizes)
    {
        (string Name, Func<Size, double> Of, bool IsCompared)[] rows =
        [
            ("cycles", size => size.Cycles, false),
            ("records", size => size.Records, true),
            ("backup, bytes", size => size.BackupBytes, true),
            ("heap, MiB", size => Math.Round(size.HeapBytes / 1048576.0, 1), true),
            ("read, µs", size => size.ReadMicroseconds, true),
            ("records that stay by design, since the last size", size => size.ListedRecords, false),
            ("their bytes", size => size.ListedBytes, false),
            ("backup with them and before the merge, bytes", size => size.RawBackupBytes, false),
            ("read before the merge, µs", size => size.RawReadMicroseconds, false),
        ];
        foreach (var (name, of, isCompared) in rows)
        {
            var difference = isCompared ? $"{(of(sizes[^1]) / of(sizes[0])) - 1,8:+0%;-0%}" : "";
            Console.WriteLine($"{name,-50}{string.Concat(sizes.Select(size => $"{of(size),12}"))}{difference}");
        }
    }

    private async Task<int> RunAsync(ParseResult arguments, CancellationToken cancellationToken)
    {
        var (goals, callers) = (arguments.GetRequiredValue(_cycles), arguments.GetValue(_callers));
        if (goals.Append(callers).Any(number => number < 1))
        {
            await Console.Error.WriteLineAsync("Cycles and callers must be positive.");
            return 2;
        }

        var folder = _work.Empty(arguments).FullName;
        using var host = (BenchSilo.Plan(folder, 1)[0] with { HasRecipes = true }).Build(ChurnSilo.AddProviders);
        await host.StartAsync(cancellationToken);
        try
        {
            var (silo, sizes, done) = (new ChurnSilo(host.Services), new List<Size>(), 0);
            await silo.FillAsync();
            foreach (var goal in goals.Order().Distinct())
            {
                for (var began = Stopwatch.GetTimestamp(); done < goal;)
                {
                    var cycles = Math.Min(RoundCycles, goal - done);
                    await silo.RunAsync(cycles, callers, cancellationToken);
                    await Console.Error.WriteLineAsync(
                        $"{done += cycles} cycles, {Stopwatch.GetElapsedTime(began).TotalSeconds:F0} s");
                }

                sizes.Add(await MeasureAsync(silo, goal, Path.Combine(folder, "churn.backup"), cancellationToken));
            }

            Print(sizes);
            await Console.Out.WriteLineAsync(JsonSerializer.Serialize(new { sizes }, JsonSerializerOptions.Web));
            return 0;
        }
        finally
        {
            await host.StopAsync(CancellationToken.None);
        }
    }

    /// <param name="Records">Without those that stay by design.</param>
    /// <param name="Tables">The records of each table, with them.</param>
    private sealed record Size(
        int Cycles, long Records, long BackupBytes, long HeapBytes, double ReadMicroseconds,
        long ListedRecords, long ListedBytes,
        long RawBackupBytes, double RawReadMicroseconds, SortedDictionary<string, int> Tables);
}
