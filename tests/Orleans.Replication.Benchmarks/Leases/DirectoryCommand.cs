using System.CommandLine;
using System.Diagnostics;
using System.Text.Json;
using Microsoft.Extensions.DependencyInjection;
using Orleans.GrainDirectory;
using Orleans.Replication.Benchmarks.Load;
using Orleans.Replication.Benchmarks.Silos;
using Orleans.Replication.Benchmarks.Storage;
using Orleans.Replication.Nemesis.Processes;
using Orleans.Replication.Raft;
using Orleans.Runtime.Placement;
using Spectre.Console;

namespace Orleans.Replication.Benchmarks.Leases;

/// <summary>
/// <c>directory</c>: how the end of a silo grows with its active grains, when all use the Raft directory. It measures a
/// stop, and the cleanup after a kill from the end of the silo's lease. It fails if an entry stays.
/// </summary>
internal sealed class DirectoryCommand : System.CommandLine.Command
{
    private const string Entries = "grain-directory";
    private const int BurstGrains = 20_000;

    private static readonly TimeSpan Limit = TimeSpan.FromMinutes(5);

    private readonly WorkOption _work = new();
    private readonly Option<int> _rounds = new("--rounds") { DefaultValueFactory = _ => 3 };
    private readonly Option<bool> _onlyKills = new("--only-kills") { Description = "Measures only the cleanup." };
    private readonly Option<int[]> _grains = new("--grains")
    {
        AllowMultipleArgumentsPerToken = true,
        DefaultValueFactory = _ => [20_000, 200_000],
    };

    public DirectoryCommand() : base("directory", "Measures the stop and the loss of a silo with many active grains.")
    {
        foreach (var option in (Option[])[_work, _rounds, _onlyKills, _grains])
            Options.Add(option);
        SetAction(RunAsync);
    }

    private async Task<int> RunAsync(ParseResult arguments, CancellationToken cancellationToken)
    {
        var plan = BenchSilo.Plan(_work.Empty(arguments).FullName, 3)
            .Select(silo => silo with { HasRaftDirectory = true }).ToList();
        await using var second = SiloProcess.Start(plan[1]);
        using var observer = plan[0].Build();
        var started = observer.StartAsync(cancellationToken);
        var sizes = arguments.GetRequiredValue(_grains);
        List<Result> results = [];
        var firstKey = 0;
        for (var round = 0; round < 2 * arguments.GetValue(_rounds); round++)
        {
            var isKilled = round % 2 == 1;
            if (!isKilled && arguments.GetValue(_onlyKills))
                continue;
            foreach (var grains in sizes)
            {
                await using var victim = SiloProcess.Start(plan[2]);
                await Task.WhenAll(started, victim.WaitUntilStartedAsync(cancellationToken));
                var keys = Enumerable.Range(firstKey, grains);
                firstKey += grains;
                var trial = new Trial(observer.Services, victim, plan[2].SiloPort, cancellationToken);
                results.Add(await trial.RunAsync([.. keys], isKilled));
                await Console.Error.WriteLineAsync($"{results[^1]}");
            }
        }

        await observer.StopAsync(cancellationToken);
        WriteTable(results, sizes[0]);
        await Console.Out.WriteLineAsync(JsonSerializer.Serialize(new { results }, JsonSerializerOptions.Web));
        return 0;
    }

    private static void WriteTable(List<Result> results, int smallest)
    {
        var table = new Table().Border(TableBorder.Simple).AddColumns("what", "grains", "seconds", $"/ {smallest} grains");
        var rounds = results.ToLookup(result => (result.What, result.Grains), result => result.Seconds);
        foreach (var row in rounds)
        {
            var ratio = row.Zip(rounds[(row.Key.What, smallest)], (own, first) => own / first).Median();
            table.AddRow(row.Key.What, $"{row.Key.Grains}", $"{row.Median():F1}", $"{ratio:F1}");
        }

        WideTable.Write(table);
    }

    private sealed record Result(string What, int Grains, double ActivationSeconds, double Seconds);

    /// <summary>Fills the victim with grains, and ends it. Another silo observes the directory.</summary>
    private sealed class Trial(IServiceProvider observer, SiloProcess victim, int port, CancellationToken stop)
    {
        private readonly IGrainFactory _grains = observer.GetRequiredService<IGrainFactory>();
        private readonly RaftGroup _group = observer.GetRequiredService<IReplicationHost>().GetGroup(ReplicationGroups.Default);

        public async Task<Result> RunAsync(int[] keys, bool isKilled)
        {
            var activation = await ActivateAsync(keys);
            var entries = await ReadEntriesAsync();
            if (entries.Count < keys.Length)
                throw new InvalidOperationException($"{keys.Length} grains have only {entries.Count} records.");
            if (isKilled)
                await KillAsync(keys[0]);

            var watch = Stopwatch.StartNew();
            if (!isKilled)
                await victim.StopAsync(stop);
            await Eventually.HoldsAsync(() => AreRemoved(entries), "the removal of all entries", stop, Limit);
            return new(isKilled ? "cleanup" : "stop", keys.Length, activation.TotalSeconds, watch.Elapsed.TotalSeconds);
        }

        private async Task<TimeSpan> ActivateAsync(int[] keys)
        {
            var membership = observer.GetRequiredService<IClusterMembershipService>();
            await membership.Refresh(default, stop);

            // Placement ignores the hint until this silo knows the grain classes of the new one.
            await Task.Delay(TimeSpan.FromSeconds(2), stop);
            var silo = membership.CurrentSnapshot.Members.Keys.Where(one => one.Endpoint.Port == port).Max()!;
            RequestContext.Set(IPlacementDirector.PlacementHintKey, silo);
            var watch = Stopwatch.StartNew();
            foreach (var burst in keys.Chunk(BurstGrains))
                await Task.WhenAll(burst.Select(key => _grains.GetGrain<IRememberingGrain>(key).Read().AsTask()));
            return watch.Elapsed;
        }

        /// <summary>Returns at the end of the victim's lease. From then on, a lookup does not find its grains.</summary>
        private async Task KillAsync(int key)
        {
            var directory = observer.GetRequiredKeyedService<IGrainDirectory>(GrainDirectoryAttribute.DEFAULT_GRAIN_DIRECTORY);
            var grain = _grains.GetGrain<IRememberingGrain>(key).GetGrainId();
            victim.Kill();
            await Eventually.HoldsAsync(
                async token => await directory.Lookup(grain, token) is null, "the end of the lease", stop, Limit);
        }

        private async Task<Queue<byte[]>> ReadEntriesAsync()
        {
            await _group.ReadBarrierAsync(stop);
            var keys = _group.GetReader(Entries).Scan(ReadOnlyMemory<byte>.Empty).Select(record => record.Key.ToArray());
            return new(keys.Where(key => key.AsSpan().IndexOf("remembering"u8) >= 0));
        }

        private bool AreRemoved(Queue<byte[]> entries)
        {
            var reader = _group.GetReader(Entries);
            while (entries.TryPeek(out var key) && !reader.TryGet(key, out _))
                entries.Dequeue();
            return entries.Count == 0;
        }
    }
}
