using System.CommandLine;
using System.Diagnostics;
using Orleans.Replication.Benchmarks.Load;
using Orleans.Replication.Benchmarks.Silos;
using Spectre.Console;

namespace Orleans.Replication.Benchmarks.Groups;

/// <summary>
/// <c>groups</c>: what shards cost three silos while nobody uses them. Each silo is a process. The clusters start one after the other, and are then measured at the same time.
/// </summary>
internal sealed class GroupsCommand : Command
{
    private const int Silos = 3;
    private static readonly TimeSpan SettlingTime = TimeSpan.FromSeconds(90);

    private readonly WorkOption _work = new();
    private readonly Option<double> _seconds = new("--seconds") { Description = "How long the idle silos are measured.", DefaultValueFactory = _ => 30 };
    private readonly Option<int[]> _shards = new("--shards") { Description = "Numbers of shards.", DefaultValueFactory = _ => [0, 256], AllowMultipleArgumentsPerToken = true };

    public GroupsCommand() : base("groups", "Measures what idle shards cost three silos.")
    {
        foreach (var option in (Option[])[_work, _seconds, _shards])
            Options.Add(option);
        SetAction(RunAsync);
    }

    private async Task<int> RunAsync(ParseResult arguments, CancellationToken cancellationToken)
    {
        var work = _work.Empty(arguments).FullName;
        var clusters = arguments.GetRequiredValue(_shards).Select((shards, i) => new IdleCluster(Path.Combine(work, $"cluster{i}"), shards)).ToList();
        try
        {
            foreach (var cluster in clusters)
                await cluster.FoundAsync(cancellationToken);
            foreach (var cluster in clusters)
                await cluster.RestartAsync(cancellationToken);

            // After the start, leaders still move to their silos, and the compiler still optimizes code.
            await Task.Delay(SettlingTime, cancellationToken);
            await Console.Error.WriteLineAsync("The silos are idle.");
            var table = new Table().Border(TableBorder.Simple);
            foreach (var column in (string[])["shards", "first start to all leaders, s", "restart to all leaders, s", "CPU of a silo, %", "MiB of a silo"])
                table.AddColumn(new TableColumn(column) { Alignment = Justify.Right, NoWrap = true });
            foreach (var row in await Task.WhenAll(clusters.Select(cluster => cluster.MeasureAsync(TimeSpan.FromSeconds(arguments.GetValue(_seconds)), cancellationToken))))
                table.AddRow(row);
            WideTable.Write(table);
            return 0;
        }
        finally
        {
            foreach (var cluster in clusters)
                await cluster.KillAsync();

            // Do not leave this to the next run: ext4 creates files slowly after many were deleted.
            _work.Empty(arguments);
        }
    }

    private sealed class IdleCluster(string folder, int shards)
    {
        private readonly IReadOnlyList<BenchSilo> _plan = BenchSilo.Plan(folder, Silos);
        private readonly List<SiloProcess> _silos = [];
        private TimeSpan _firstStart;
        private TimeSpan _restart;

        public async Task FoundAsync(CancellationToken cancellationToken)
        {
            _firstStart = await StartAsync(cancellationToken);
            await KillAsync();
        }

        public async Task RestartAsync(CancellationToken cancellationToken) => _restart = await StartAsync(cancellationToken);

        public async Task<string[]> MeasureAsync(TimeSpan time, CancellationToken cancellationToken)
        {
            var ids = _silos.ConvertAll(silo => silo.Id);
            var before = ProcessorTime.Now(ids);
            await Task.Delay(time, cancellationToken);
            var percent = 100 * ((ProcessorTime.Now(ids) - before).Servers / time) / Silos;
            return [$"{shards}", $"{_firstStart.TotalSeconds:F1}", $"{_restart.TotalSeconds:F1}", $"{percent:F2}", $"{ids.Average(MemoryOf) / (1 << 20):F0}"];
        }

        public async Task KillAsync()
        {
            await Task.WhenAll(_silos.Select(silo => silo.DisposeAsync().AsTask()));
            _silos.Clear();
        }

        private static long MemoryOf(int processId)
        {
            using var process = Process.GetProcessById(processId);
            return process.WorkingSet64;
        }

        private async Task<TimeSpan> StartAsync(CancellationToken cancellationToken)
        {
            var began = Stopwatch.GetTimestamp();
            _silos.AddRange(_plan.Select(silo => SiloProcess.Start(silo with { Shards = shards })));
            await Task.WhenAll(_silos.Select(silo => silo.WaitUntilStartedAsync(cancellationToken)));
            return Stopwatch.GetElapsedTime(began);
        }
    }
}
