using System.Diagnostics;
using System.Text;
using Orleans.Replication.Nemesis.Http;
using Orleans.Replication.Nemesis.Processes;
using Orleans.Replication.Nemesis.Workloads;
using SiloStatus = Orleans.Replication.Nemesis.Http.SiloStatus;

namespace Orleans.Replication.Nemesis.Formation;

/// <summary>Real processes that have the same settings and know nobody's peer id.</summary>
public sealed class FormationTests(ITestOutputHelper output) : IDisposable
{
    private const int Count = 3;

    private readonly Random _random = new(NemesisSettings.Seed);
    private readonly string _folder = Directory.CreateTempSubdirectory("orleans-replication-formation-").FullName;

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    public void Dispose() => Directory.Delete(_folder, recursive: true);

    /// <summary>As often as <c>NEMESIS_KILLS</c> says.</summary>
    [Fact]
    public async Task Silos_that_start_in_any_order_and_are_killed_during_the_founding_form_one_cluster()
    {
        output.WriteLine($"NEMESIS_SEED={NemesisSettings.Seed}");
        var times = new List<TimeSpan>();
        for (var run = 0; run < NemesisSettings.Kills; run++)
        {
            var silos = Create($"run{run}");
            var lastStart = 0L;
            await Task.WhenAll(silos.Select(silo => (Silo: silo, Delay: _random.Next(4_000), Life: _random.Next(3) == 0 ? _random.Next(200, 5_000) : 0)).ToList().Select(async one =>
            {
                await Task.Delay(one.Delay, Cancelled);
                await one.Silo.StartAsync();
                if (one.Life > 0)
                {
                    await Task.Delay(one.Life, Cancelled);
                    one.Silo.Kill();
                    await one.Silo.StartAsync();
                }

                lastStart = Math.Max(lastStart, Stopwatch.GetTimestamp());
            }));
            await KeyValueCluster.WaitUntilReadyAsync(silos, Cancelled);
            times.Add(Stopwatch.GetElapsedTime(lastStart));

            var clusters = new HashSet<string>();
            foreach (var silo in silos)
                clusters.Add(string.Join(' ', (await WaitForStatusAsync(silo)).Voters.Order(StringComparer.Ordinal)));
            Assert.Equal(Count, Assert.Single(clusters).Split(' ').Length);
            await DisposeAsync(silos);
            Directory.Delete(Path.Combine(_folder, $"run{run}"), recursive: true);
        }

        times.Sort();
        output.WriteLine($"{times.Count} clusters of {Count} voters; from the last start to ready: median {times[times.Count / 2].TotalSeconds:F1} s, at most {times[^1].TotalSeconds:F1} s");
    }

    [Fact]
    public async Task Two_silos_without_the_data_found_nothing_while_the_third_is_down()
    {
        var silos = Create("genesis");
        await using KeyValueSilo emptied = silos[0], behind = silos[1], complete = silos[2];
        foreach (var silo in silos)
            await silo.StartAsync();
        await KeyValueCluster.WaitUntilReadyAsync(silos, Cancelled);
        await behind.StopAsync(Cancelled);
        await Eventually.PollAsync(
            async token => (await emptied.Client.PutAsync("key", [.. "value"u8], token)).Outcome == CallOutcome.Acknowledged,
            "two silos to acknowledge a write",
            Cancelled);
        emptied.Kill();
        complete.Kill();

        // One has lost its disk, and the other has never had the write.
        Directory.Delete(DataOf("genesis", 0), recursive: true);
        await emptied.StartAsync();
        await behind.StartAsync();

        // The log also has the first start, at which the silo was a founder.
        await Eventually.PollAsync(
            _ => Task.FromResult(emptied.LogTail(int.MaxValue).Contains("This silo joins them.", StringComparison.Ordinal)),
            "the silo without a disk to find the founders of the existing cluster",
            Cancelled,
            Eventually.StartLimit);
        for (var i = 0; i < 20; i++)
        {
            foreach (var silo in (KeyValueSilo[])[emptied, behind])
            {
                Assert.Null((await WaitForStatusAsync(silo)).Leader);
                Assert.NotEqual(CallOutcome.Acknowledged, (await silo.Client.PutAsync("key", [1], Cancelled)).Outcome);
            }

            await Task.Delay(100, Cancelled);
        }

        await complete.StartAsync();
        await KeyValueCluster.WaitUntilReadyAsync(silos, Cancelled);
        foreach (var silo in silos)
        {
            var value = await Patiently.ReadAsync([silo], first: 0, (client, token) => client.GetAsync("key", token), Cancelled);
            Assert.Equal("value", Encoding.UTF8.GetString(value));
        }
    }

    /// <summary>A silo reports its status only while its replica runs.</summary>
    private static async Task<SiloStatus> WaitForStatusAsync(KeyValueSilo silo)
    {
        SiloStatus? status = null;
        await Eventually.PollAsync(
            async token => (status = await silo.Client.GetStatusAsync(token)) is not null,
            $"{silo} to report its status",
            Cancelled,
            Eventually.StartLimit);
        return status!;
    }

    private string DataOf(string run, int silo) => Path.Combine(_folder, run, $"silo{silo}");

    private KeyValueSilo[] Create(string run)
    {
        var ports = FreePorts.Take(4 * Count).Chunk(4).ToArray();
        var settings = new Dictionary<string, string>
        {
            ["Orleans__Replication__Discovery"] = string.Join(',', ports.Select(port => $"localhost:{port[3]}")),
            ["Orleans__Replication__ClusterSecret"] = "what the silos of this test share",
        };
        return [.. ports.Select((port, i) =>
        {
            Directory.CreateDirectory(DataOf(run, i));
            string[] arguments = ["--data", DataOf(run, i), "--silo-port", $"{port[0]}", "--gateway-port", $"{port[1]}", "--http", $"{port[2]}", "--listen", $"/ip4/127.0.0.1/tcp/{port[3]}"];
            return new KeyValueSilo($"silo{i}", "", arguments, port[2], Path.Combine(_folder, run, $"silo{i}.log"), settings);
        })];
    }

    private static async Task DisposeAsync(IEnumerable<KeyValueSilo> silos)
    {
        foreach (var silo in silos)
            await silo.DisposeAsync();
    }
}
