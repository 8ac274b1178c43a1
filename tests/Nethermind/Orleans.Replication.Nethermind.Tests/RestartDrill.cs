using System.Collections.Concurrent;
using System.Diagnostics;
using System.Globalization;
using Orleans.Replication.Nemesis.Processes;
using Orleans.Replication.Nethermind.Library;
using Orleans.Replication.Testing.Silos;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Nethermind.Tests;

/// <summary>Three silo processes that Discovery has founded. Run it with <c>build/nethermind.sh drill</c>.</summary>
[Trait("Takes", "longest")]
public sealed class RestartDrill(ITestOutputHelper output) : IAsyncDisposable
{
    private static readonly int Restarts =
        int.Parse(Environment.GetEnvironmentVariable("NETHERMIND_RESTARTS") ?? "1", CultureInfo.InvariantCulture);

    private static readonly TimeSpan WarmUp = TimeSpan.FromSeconds(10), Measured = TimeSpan.FromSeconds(8);

    private readonly TestFolder _folder = new();
    private readonly int[] _ports = [.. FreePorts.Take(3)];
    private readonly Silo?[] _silos = new Silo?[3];

    /// <summary>The last acknowledged number of each writer.</summary>
    private readonly ConcurrentDictionary<string, long> _acknowledged = new();

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    public async ValueTask DisposeAsync()
    {
        foreach (var silo in _silos.OfType<Silo>())
        {
            if (TestContext.Current.TestState?.Result == TestResult.Failed)
                output.WriteLine(silo.Process.LogTail());
            await silo.Process.DisposeAsync();
        }

        _folder.Dispose();
    }

    /// <summary>
    /// In the mixed cluster, each restart changes the transport of the silo. The cluster of the default transport is only
    /// measured: other drills kill its silos.
    /// </summary>
    [Theory]
    [InlineData("default")]
    [InlineData("nethermind")]
    [InlineData("mixed")]
    public async Task Every_killed_silo_returns_and_no_acknowledged_write_is_lost(string cluster)
    {
        for (var i = 0; i < _silos.Length; i++)
            Start(i, cluster, life: 0);
        await AllWriteAsync();
        var perSecond = await MeasureAsync();

        var returns = new List<TimeSpan>();
        for (var life = 1; life <= (cluster == "default" ? 0 : Restarts); life++)
        {
            for (var i = 0; i < _silos.Length; i++)
            {
                await _silos[i]!.Process.DisposeAsync(); // SIGKILL.
                var watch = Stopwatch.StartNew();
                Start(i, cluster, life);
                await AllWriteAsync();
                returns.Add(watch.Elapsed);
            }
        }

        var acknowledged = _acknowledged.ToArray();
        foreach (var silo in _silos)
        {
            await silo!.Process.SendLineAsync($"read {string.Join(' ', acknowledged.Select(writer => writer.Key))}");
            await Eventually.HoldsAsync(() => silo.Stored.Count == acknowledged.Length, "the stored numbers", Cancelled);
            Assert.DoesNotContain(acknowledged, writer => silo.Stored[writer.Key] < writer.Value);
        }

        output.WriteLine($"{cluster}, Nethermind.Libp2p {Stack.Version}: {perSecond:0} writes/s; {returns.Count} restarts, "
            + $"the slowest in {returns.DefaultIfEmpty().Max().TotalSeconds:0.0} s; "
            + $"0 of {acknowledged.Sum(writer => writer.Value)} acknowledged writes lost");
    }

    private void Start(int index, string cluster, int life)
    {
        var transport = cluster != "mixed" ? cluster : (index + life) % 2 == 0 ? "nethermind" : "default";
        string[] arguments =
        [
            Path.Combine(AppContext.BaseDirectory, "NethermindSilo.dll"),
            $"--name={index}.{life}",
            $"--transport={transport}",
            "--Orleans:NethermindLibp2p:NetworkIsTrusted=true",
            "--Orleans:Replication:ClusterSecret=what the silos of the drill share",
            $"--Orleans:Replication:DataDirectory={_folder.Sub($"silo{index}")}",
            $"--Orleans:Replication:ListenAddresses:0=/ip4/127.0.0.1/tcp/{_ports[index]}",
            .. _ports.Select((port, i) => $"--Orleans:Replication:Discovery:{i}=127.0.0.1:{port}"),
        ];
        _silos[index] = new Silo(arguments, Path.Combine(_folder.Path, $"silo{index}.log"), _acknowledged);
    }

    /// <summary>Waits until each silo has a new write acknowledged, and has called a grain on each silo.</summary>
    private async Task AllWriteAsync()
    {
        foreach (var silo in _silos)
        {
            var (writes, meetings) = (silo!.Writes, silo.Meetings);
            await silo.Process.SendLineAsync("meet");
            await Eventually.HoldsAsync(
                () => silo.Process.HasExited || (silo.Writes > writes && silo.Meetings > meetings),
                "a silo to write and to reach the others",
                Cancelled,
                Eventually.StartLimit);
            Assert.False(silo.Process.HasExited, "A silo has ended by itself.");
        }
    }

    private async Task<double> MeasureAsync()
    {
        await Task.WhenAll(_silos.Select(silo => silo!.Process.SendLineAsync("fast")));
        await Task.Delay(WarmUp, Cancelled);
        var (before, watch) = (_silos.Sum(silo => silo!.Writes), Stopwatch.StartNew());
        await Task.Delay(Measured, Cancelled);
        var perSecond = (_silos.Sum(silo => silo!.Writes) - before) / watch.Elapsed.TotalSeconds;
        await Task.WhenAll(_silos.Select(silo => silo!.Process.SendLineAsync("steady")));
        return perSecond;
    }

    /// <summary>A process of tests/Nethermind/Silo, and what it has reported.</summary>
    private sealed class Silo
    {
        private long _writes, _meetings;

        public Silo(string[] arguments, string log, ConcurrentDictionary<string, long> acknowledged) =>
            Process = ChildProcess.Start("dotnet", arguments, log, onOutput: line =>
            {
                switch (line.Split(' '))
                {
                    case ["acknowledged", var writer, var number]:
                        acknowledged[writer] = long.Parse(number, CultureInfo.InvariantCulture);
                        Interlocked.Increment(ref _writes);
                        break;
                    case ["stored", var writer, var number]:
                        Stored[writer] = long.Parse(number, CultureInfo.InvariantCulture);
                        break;
                    case ["met"]:
                        Interlocked.Increment(ref _meetings);
                        break;
                }
            });

        public ChildProcess Process { get; }

        public ConcurrentDictionary<string, long> Stored { get; } = new();

        public long Writes => Interlocked.Read(ref _writes);

        public long Meetings => Interlocked.Read(ref _meetings);
    }
}
