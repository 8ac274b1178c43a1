using System.Collections.Concurrent;
using System.Diagnostics;
using System.Text.Json;
using Orleans.Replication.Nemesis.Processes;
using Orleans.Replication.Nemesis.Silo;
using Orleans.Replication.Nemesis.Silo.Mesh;

namespace Orleans.Replication.Nemesis.Nat;

/// <summary>
/// One cluster of two silos at homes behind NATs and one in the cloud, which relays between them. All connections use libp2p, those of Orleans as well. The silo in the cloud is killed, and returns.
/// </summary>
public sealed class NatTests(ITestOutputHelper output)
{
    private const string Cloud = "cloud";

    private static readonly string[] Names = ["home1", "home2", Cloud];

    /// <summary>The time in which some homes must find no direct connection, and the time without the silo in the cloud.</summary>
    private static readonly TimeSpan Watch = TimeSpan.FromSeconds(15);

    /// <summary>The time for three processes to become a cluster. On a busy machine, each needs a minute to start.</summary>
    private static readonly TimeSpan StartLimit = TimeSpan.FromMinutes(5);

    private readonly ConcurrentQueue<(long Time, MeshReport Report)> _reports = new();

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    /// <summary>The operations that do not need the silo in the cloud.</summary>
    private static IEnumerable<(string Name, string Operation)> OperationsOfHomes =>
        Names.Take(2).SelectMany(OperationsOf).Where(operation => !operation.Operation.EndsWith(Cloud, StringComparison.Ordinal));

    /// <summary>A short run has one pair with a punched hole, and one that needs the relay.</summary>
    public static IEnumerable<TheoryDataRow<NatKind, NatKind, bool>> Pairs()
    {
        yield return new(NatKind.Cone, NatKind.Cone, true);
        yield return new(NatKind.Cone, NatKind.Symmetric, false);
        if (!NemesisSettings.IsLong)
            yield break;
        yield return new(NatKind.FullCone, NatKind.Symmetric, true);
        yield return new(NatKind.Cone, NatKind.FullCone, true);
        yield return new(NatKind.FullCone, NatKind.FullCone, true);
        yield return new(NatKind.Symmetric, NatKind.Symmetric, false);
    }

    public static IEnumerable<TheoryDataRow<NatKind, NatKind>> DirectPairs() =>
        Pairs().Where(pair => pair.Data.Item3).Select(pair => new TheoryDataRow<NatKind, NatKind>(pair.Data.Item1, pair.Data.Item2));

    [Theory]
    [MemberData(nameof(Pairs))]
    public async Task Silos_behind_NATs_form_one_cluster(NatKind first, NatKind second, bool becomesDirect)
    {
        using var network = new NatNetwork(first, second);
        var folder = Directory.CreateTempSubdirectory("orleans-replication-nat-");

        // Homes that need the relay lose each other with it. When it returns, their votes could declare one of them dead.
        var silos = await PrepareAsync(network, folder.FullName, becomesDirect ? [] : WorkingSilo.PatientProbes);
        try
        {
            var began = Stopwatch.GetTimestamp();
            foreach (var silo in silos)
                await silo.StartAsync();
            await WaitForAllAsync(silos, began, "all silos to write, read and call each other");
            var formed = Stopwatch.GetElapsedTime(began);

            // A connection must outlast the time limit of a handshake. If it fails after the kill, no other can be made.
            if (becomesDirect)
                await Outage.WaitUntilDirectAsync(network, Cancelled, lifetime: Watch);
            else
                await AssertNoDirectConnectionAsync(network);

            var killed = Stopwatch.GetTimestamp();
            silos[2].Kill();
            await Task.Delay(Watch, Cancelled);
            if (becomesDirect)
                await WaitForAsync(OperationsOfHomes, silos, Stopwatch.GetTimestamp(), "the homes to continue without the relay");
            var returned = Stopwatch.GetTimestamp();
            var withoutRelay = OperationsOfHomes
                .ToDictionary(operation => $"{operation.Name} {operation.Operation}", operation => LongestPause(operation, killed, returned));

            await silos[2].StartAsync();
            await WaitForAllAsync(silos, returned, "all silos to write, read and call each other after the return of the relay");
            var json = JsonSerializer.Serialize(new
            {
                drill = "nat",
                homes = $"{first}, {second}",
                isDirect = becomesDirect,
                secondsToForm = Math.Round(formed.TotalSeconds, 1),
                longestPauseWithoutRelay = withoutRelay,
                secondsToRecover = Math.Round(Stopwatch.GetElapsedTime(returned).TotalSeconds, 1),
            });
            await Console.Out.WriteLineAsync(json);
            output.WriteLine(json);
            if (becomesDirect)
                Assert.All(withoutRelay, operation => Assert.True(operation.Value < Watch.TotalSeconds - 1, $"'{operation.Key}' stopped without the relay, although the homes had a direct connection."));
        }
        finally
        {
            foreach (var silo in silos)
                await silo.DisposeAsync();
        }

        folder.Delete(recursive: true);
    }

    [Fact]
    [Trait("Takes", "longest")]
    public Task Homes_are_connected_directly_again_after_a_router_has_forgotten_its_mappings() =>
        RunOutagesAsync(NatKind.Cone, NatKind.Cone, [new(Home: 1, Seconds: 1, RouterChange.ForgottenMappings)]);

    [Theory]
    [Trait("Takes", "longest")]
    [MemberData(nameof(DirectPairs))]
    public async Task Homes_are_connected_directly_again_soon_after_each_outage(NatKind first, NatKind second)
    {
        var results = await RunOutagesAsync(first, second, Outage.Series(NemesisSettings.Outages));

        Assert.All(results, result => Assert.True(result.Seconds <= 30, $"{result.Outage}: direct after {result.Seconds} s."));
    }

    /// <summary>Fails unless the homes have a direct connection after each outage, and all silos serve. Returns the times.</summary>
    private async Task<List<(Outage Outage, double Seconds)>> RunOutagesAsync(NatKind first, NatKind second, IEnumerable<Outage> outages)
    {
        using var network = new NatNetwork(first, second);
        var folder = Directory.CreateTempSubdirectory("orleans-replication-nat-");

        // No silo is declared dead. A restart would hide what the lost connections have left in the process.
        var silos = await PrepareAsync(network, folder.FullName, [.. WorkingSilo.PatientProbes, "--pause-ms", "1000"]);
        List<(Outage Outage, double Seconds)> results = [];
        try
        {
            foreach (var silo in silos)
                await silo.StartAsync();
            await WaitForAllAsync(silos, Stopwatch.GetTimestamp(), "all silos to write, read and call each other");
            await Outage.WaitUntilDirectAsync(network, Cancelled);
            foreach (var outage in outages)
            {
                var secondsToDirect = Math.Round((await outage.RunAsync(network, Cancelled)).TotalSeconds, 1);
                results.Add((outage, secondsToDirect));
                var json = JsonSerializer.Serialize(
                    new { drill = "nat-outage", homes = $"{first}, {second}", outage = $"{outage}", secondsToDirect });
                await Console.Out.WriteLineAsync(json);
                output.WriteLine(json);
                await WaitForAllAsync(silos, Stopwatch.GetTimestamp(), "all silos to write, read and call each other after the outage");
            }
        }
        finally
        {
            foreach (var silo in silos)
                await silo.DisposeAsync();
        }

        folder.Delete(recursive: true);
        return results;
    }

    private static async Task AssertNoDirectConnectionAsync(NatNetwork network)
    {
        // An attempt that fails may also have a connection for a moment.
        const int Lasting = 20;
        var (watched, direct) = (Stopwatch.StartNew(), 0);
        while (watched.Elapsed < Watch)
        {
            direct = network.IsDirect() ? direct + 1 : 0;
            Assert.True(direct < Lasting, "The homes have a direct connection.");
            await Task.Delay(100, Cancelled);
        }
    }

    private static IEnumerable<(string Name, string Operation)> OperationsOf(string name) =>
        Names.Where(other => other != name).Select(other => $"call {other}").Concat(["write", "read"]).Select(operation => (name, operation));

    private async Task<IReadOnlyList<WorkingSilo>> PrepareAsync(NatNetwork network, string folder, params string[] further)
    {
        var ids = await Task.WhenAll(Names.Select(name => Keygen.RunAsync(Path.Combine(folder, name), Cancelled)));
        var relay = $"/ip4/{NatNetwork.CloudAddress}/tcp/4001/p2p/{ids[2]}";
        string[] peers = [$"{relay}/p2p-circuit/p2p/{ids[0]}", $"{relay}/p2p-circuit/p2p/{ids[1]}", relay];
        string[] namespaces = [network.Home(1), network.Home(2), network.Cloud];
        return [.. Names.Select((name, i) => new WorkingSilo(
            name,
            [
                Path.Combine(AppContext.BaseDirectory, "Orleans.Replication.Nemesis.Silo.dll"),
                "--job", "mesh",
                "--name", name,
                "--others", string.Join(',', Names.Where(other => other != name)),
                "--silo-port", "11111",
                "--gateway-port", "30000",
                "--transport", "libp2p",
                .. further,
                "--Orleans:Replication:DataDirectory", Path.Combine(folder, name),
                "--Orleans:Replication:ListenAddresses:0", "/ip4/0.0.0.0/tcp/4001",
                .. name == Cloud ? (string[])["--Orleans:Replication:RelaysPeers", "true"] : ["--Orleans:Replication:ListenAddresses:1", $"{relay}/p2p-circuit"],
                .. peers.SelectMany((peer, number) => new[] { $"--Orleans:Replication:Peers:{number}", peer }),
            ],
            Path.Combine(folder, $"{name}.log"),
            line =>
            {
                if (Report.Read<MeshReport>(line) is { } report)
                    _reports.Enqueue((Stopwatch.GetTimestamp(), report));
            },
            namespaces[i]))];
    }

    /// <summary>Waits until each operation of each silo has succeeded since a moment.</summary>
    private Task WaitForAllAsync(IReadOnlyList<WorkingSilo> silos, long since, string what) =>
        WaitForAsync(Names.SelectMany(OperationsOf), silos, since, what);

    private async Task WaitForAsync(
        IEnumerable<(string Name, string Operation)> operations, IReadOnlyList<WorkingSilo> silos, long since, string what)
    {
        List<(string Name, string Operation)> missing = [];
        try
        {
            await Eventually.PollAsync(
                _ =>
                {
                    var done = _reports.Where(entry => entry.Time > since && entry.Report.Error is null).Select(entry => (entry.Report.Name, entry.Report.Operation)).ToHashSet();
                    missing = [.. operations.Where(operation => !done.Contains(operation))];
                    return Task.FromResult(missing.Count == 0);
                },
                what,
                Cancelled,
                StartLimit);
        }
        catch (TimeoutException error)
        {
            var reasons = missing.Select(operation => $"{operation.Name}, {operation.Operation}: {_reports.LastOrDefault(entry => (entry.Report.Name, entry.Report.Operation) == operation).Report?.Error}");
            throw new InvalidOperationException($"{error.Message}\n{string.Join('\n', reasons)}\n{string.Join('\n', silos.Select(silo => $"{silo}: {silo.LogTail(60)}"))}", error);
        }
    }

    /// <summary>The longest time without a success of an operation, in seconds.</summary>
    private double LongestPause((string Name, string Operation) operation, long from, long to)
    {
        var successes = _reports.Where(entry => entry.Time > from && entry.Time < to && entry.Report.Error is null && (entry.Report.Name, entry.Report.Operation) == operation).Select(entry => entry.Time);
        long[] times = [from, .. successes, to];
        return Math.Round(times.Zip(times.Skip(1), Stopwatch.GetElapsedTime).Max().TotalSeconds, 1);
    }
}
