using System.Diagnostics;
using Orleans.Replication.Nemesis.Http;
using Orleans.Replication.Nemesis.Processes;
using Orleans.Replication.Nemesis.Tool;
using Orleans.Replication.Tests.Samples;
using SiloStatus = Orleans.Replication.Nemesis.Http.SiloStatus;

namespace Orleans.Replication.Nemesis.Shards;

/// <summary>
/// Silos with a shard set, which has the keys and counters of their HTTP surface. They find each other, so silos can be added and lost. The drills share two cores between all silos and clients, so the
/// election timeouts are longer than the defaults.
/// </summary>
/// <param name="count">The number of shards.</param>
/// <param name="network">A network namespace for each silo; null to run all on loopback.</param>
internal sealed class ShardedSilos(int count, NetworkNamespaces? network = null) : IAsyncDisposable
{
    /// <summary>The number of replicas of each shard.</summary>
    public const int Replicas = 3;

    /// <summary>The limit for each wait. It is long enough for a slow machine.</summary>
    public static readonly TimeSpan Patience = TimeSpan.FromMinutes(5);

    /// <summary>The silo of this build.</summary>
    public static readonly string CurrentBuild = Path.Combine(AppContext.BaseDirectory, "Orleans.Replication.Nemesis.Silo.dll");

    /// <summary>The <c>AdminToken</c>.</summary>
    public const string Token = "what the operators of this test share";

    private const string Set = "orders";

    /// <summary>The time without a change after which the moves have ended. The silos look for the next move every second.</summary>
    private static readonly TimeSpan Quiet = TimeSpan.FromSeconds(5);

    private static readonly string[] LongTimeouts =
    [
        "--Orleans:Replication:MinElectionTimeout", "00:00:03",
        "--Orleans:Replication:MaxElectionTimeout", "00:00:07",
        "--Orleans:Replication:AppendTimeout", "00:00:05",
    ];

    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("orleans-replication-shards-");
    private readonly List<KeyValueSilo> _all = [];
    private readonly Dictionary<string, int> _gateways = [];
    private string _names = "";

    /// <summary>The silos that were not lost.</summary>
    public CurrentSilos Silos { get; } = new();

    /// <summary>The time after which the replicas of a silo that is down are replaced.</summary>
    public TimeSpan GracePeriod { get; init; } = TimeSpan.FromSeconds(15);

    /// <summary>The program that new silos run.</summary>
    public string Program { get; init; } = CurrentBuild;

    /// <summary>True keeps the default election timeouts. That is enough for three silos.</summary>
    public bool HasDefaultTimeouts { get; init; }

    /// <summary>Further arguments of each silo. They replace earlier ones with the same name.</summary>
    public string[] Arguments { get; init; } = [];

    /// <summary>Further arguments of the silo with this index.</summary>
    public Func<int, string[]> ArgumentsOf { get; init; } = _ => [];

    /// <summary>Settings under <c>Orleans:Replication</c>, which each silo gets at its next start.</summary>
    public Dictionary<string, string> Settings { get; } = [];

    /// <summary>True reads and writes the keys through grains.</summary>
    public bool HasGrains { get; init; }

    /// <summary>Set at the end of a successful drill. Otherwise, the data and the logs are kept.</summary>
    public bool IsDone { get; set; }

    /// <summary>A path in the folder of the drill. The data folder of a silo has the silo's name.</summary>
    public string this[string name] => Path.Combine(_folder.FullName, name);

    /// <summary>Starts new silos, and waits until they serve.</summary>
    public async Task AddAsync(int silos, CancellationToken cancellationToken)
    {
        var added = Enumerable.Range(_all.Count, silos).Select(i => (
            Index: i,
            Ports: FreePorts.Take(4),
            Address: network is null ? "127.0.0.1" : NetworkNamespaces.Address(i))).ToList();
        if (_names.Length == 0)
            _names = string.Join(',', added.Select(silo => $"{silo.Address}:{silo.Ports[3]}"));
        foreach (var (index, ports, address) in added)
        {
            var silo = Create(index, ports, address);
            _all.Add(silo);
            _gateways.Add(silo.Name, ports[1]);
            await silo.StartAsync();
        }

        await HealAsync(_all[^silos..], cancellationToken);
        foreach (var silo in _all[^silos..])
            Silos.Add(silo);
    }

    /// <summary>The port of a silo for Orleans clients.</summary>
    public int GatewayPortOf(KeyValueSilo silo) => _gateways[silo.Name];

    /// <summary>Kills a silo that never returns.</summary>
    public void Lose(KeyValueSilo silo)
    {
        silo.Kill();
        Silos.Remove(silo);
    }

    /// <summary>Stops all silos together.</summary>
    public Task StopAsync(CancellationToken cancellationToken) =>
        Task.WhenAll(Silos.Where(silo => silo.IsRunning).Select(silo => silo.StopAsync(cancellationToken)));

    /// <summary>Resumes paused silos, starts those that have exited, as a supervisor does, and waits until all serve. Orleans ends a silo that the others have declared dead.</summary>
    public Task HealAsync(CancellationToken cancellationToken) => HealAsync(Silos, cancellationToken);

    /// <summary>Finds the silo that leads the group <c>default</c>, and so places the shards.</summary>
    public async Task<KeyValueSilo> FindLeaderAsync(CancellationToken cancellationToken)
    {
        KeyValueSilo? leader = null;
        await Eventually.HoldsAsync(
            async token =>
            {
                var statuses = await LookAsync(token);
                leader = Silos.Zip(statuses).Where(silo => silo.Second?.Role == "leader").OrderByDescending(silo => silo.Second!.Term).FirstOrDefault().First;
                return leader is not null;
            },
            "a leader of the group 'default'",
            cancellationToken);
        return leader!;
    }

    /// <summary>Lets the replicas of a silo move away, or back to it, with the operators' tool.</summary>
    /// <returns>False if the silo could not do it now.</returns>
    public async Task<bool> MoveAsync(KeyValueSilo silo, bool leaves, CancellationToken cancellationToken)
    {
        if (await silo.Client.GetStatusAsync(cancellationToken) is not { PeerId: var peerId })
            return false;
        var run = await ToolRun.StartAsync(
            Token, ["shards", leaves ? "--leave" : "--stay", peerId, "--at", $"{silo.Address}/p2p/{peerId}"], network?.Name(_all.IndexOf(silo)));
        return run.ExitCode == 0;
    }

    /// <summary>Runs a command of the operators' tool against a running silo.</summary>
    public async Task<ToolRun> AskAsync(KeyValueSilo silo, string[] command, CancellationToken cancellationToken) =>
        await AskAsync(silo, command, tool: null, cancellationToken);

    /// <summary>Runs a command of another build of the tool.</summary>
    public async Task<ToolRun> AskAsync(KeyValueSilo silo, string[] command, string? tool, CancellationToken cancellationToken)
    {
        var address = $"{silo.Address}/p2p/{await Keygen.RunAsync(this[silo.Name], cancellationToken)}";
        return await ToolRun.StartAsync(Token, [.. command, "--at", address], network?.Name(_all.IndexOf(silo)), tool);
    }

    /// <summary>Asks all silos for their status. Null for a silo that does not answer.</summary>
    public Task<SiloStatus?[]> LookAsync(CancellationToken cancellationToken) => Task.WhenAll(Silos.Select(silo => silo.Client.GetStatusAsync(cancellationToken)));

    /// <summary>Waits until no replica and no leader moves any more.</summary>
    /// <returns>How long the moves went on, and what each silo has.</returns>
    /// <exception cref="TimeoutException">The moves do not end.</exception>
    public async Task<(TimeSpan Time, ShardShare[] Shares)> WaitUntilSettledAsync(CancellationToken cancellationToken)
    {
        var clock = Stopwatch.StartNew();
        for (var (last, since) = ("", TimeSpan.Zero); ; await Task.Delay(500, cancellationToken))
        {
            var silos = (await LookAsync(cancellationToken)).OfType<SiloStatus>().ToArray();
            var (placement, isSettled) = Describe(silos);
            if (!isSettled || placement != last)
                (last, since) = (placement, clock.Elapsed);
            else if (clock.Elapsed - since >= Quiet)
                return (since, Share(silos));
            if (clock.Elapsed > Patience)
                throw new TimeoutException($"Waited {Patience.TotalSeconds} s for the end of the moves. The logs are in {_folder.FullName}. The shards are now:\n{placement}");
        }
    }

    /// <summary>True if each shard has a leader, all its voters and no other replica at this moment. More moves may follow.</summary>
    public async Task<bool> IsSettledAsync(CancellationToken cancellationToken) => Describe([.. (await LookAsync(cancellationToken)).OfType<SiloStatus>()]).IsSettled;

    public async ValueTask DisposeAsync()
    {
        foreach (var silo in _all)
            await silo.DisposeAsync();
        if (IsDone)
            _folder.Delete(recursive: true);
        else
            await Console.Out.WriteLineAsync($"The data and the logs are in {_folder.FullName}.");
    }

    private static async Task HealAsync(IReadOnlyList<KeyValueSilo> silos, CancellationToken cancellationToken)
    {
        foreach (var silo in silos.Where(silo => silo.IsRunning))
            silo.Resume();

        // Start all before waiting for any: without a majority, none can serve.
        await Task.WhenAll(silos.Where(silo => !silo.IsRunning).Select(silo => silo.StartAsync()));
        foreach (var silo in silos)
        {
            await Eventually.HoldsAsync(
                async token =>
                {
                    if (!silo.IsRunning)
                        await silo.StartAsync();
                    if (await silo.Client.GetStatusAsync(token) is { Leader: not null } && (await silo.Client.GetAsync("ready", token)).Outcome == CallOutcome.Acknowledged)
                        return true;
                    await Task.Delay(200, token);
                    return false;
                },
                $"{silo} to serve",
                cancellationToken,
                Patience);
        }
    }

    /// <summary>Describes where the leaders and the voters are. The shards are settled if each has a leader and the right number of voters, which run, and no other replica.</summary>
    private (string Text, bool IsSettled) Describe(SiloStatus[] silos)
    {
        var shards = silos.SelectMany(silo => silo.Others.Select(replica => (Silo: silo.PeerId, Replica: replica))).GroupBy(replica => replica.Replica.Name).OrderBy(shard => shard.Key, StringComparer.Ordinal)
            .Select(shard => (Name: shard.Key, Silos: shard.Select(replica => replica.Silo).ToHashSet(), Leader: shard.Where(replica => replica.Replica.Leads).OrderByDescending(replica => replica.Replica.Term).FirstOrDefault())).ToList();
        return (
            string.Join('\n', shards.Select(shard => $"{shard.Name}: {shard.Leader.Silo} leads {string.Join(", ", (shard.Leader.Replica?.Voters ?? []).Order(StringComparer.Ordinal))}")),
            shards.Count == count && silos.Length == Silos.Count
                && shards.TrueForAll(shard => shard.Leader.Replica is { MemberCount: Replicas, Voters: var voters } && voters.Count == Replicas && shard.Silos.SetEquals(voters)));
    }

    private ShardShare[] Share(SiloStatus[] silos)
    {
        var records = (double)silos.Sum(silo => silo.Others.Sum(replica => replica.Records)) / Replicas;
        return [.. silos.Select(silo => new ShardShare(
            (int)Math.Round(100 * silo.Others.Sum(replica => replica.Records) / records),
            (int)Math.Round(100.0 * silo.Others.Count(replica => replica.Leads) / count)))];
    }

    private KeyValueSilo Create(int index, int[] ports, string address)
    {
        var name = $"silo{index}";
        var listen = $"/ip4/{address}/tcp/{ports[3]}";
        return new KeyValueSilo(
            name,
            "",
            [
                "--job", "storage",
                "--name", name,
                "--address", address,
                "--silo-port", $"{ports[0]}",
                "--gateway-port", $"{ports[1]}",
                "--http", $"{ports[2]}",
                "--storage", Set,
                "--grains", $"{HasGrains}",
                "--Orleans:Replication:DataDirectory", Path.Combine(_folder.FullName, name),
                "--Orleans:Replication:ListenAddresses:0", listen,
                "--Orleans:Replication:Discovery", _names,
                "--Orleans:Replication:ClusterSecret", "what the silos of this test share",
                "--Orleans:Replication:AdminToken", Token,
                .. HasDefaultTimeouts ? [] : LongTimeouts,
                "--Orleans:Replication:DeadVoterGracePeriod", $"{GracePeriod}",
                $"--Orleans:Replication:Shards:{Set}:Count", $"{count}",
                $"--Orleans:Replication:Shards:{Set}:Replicas", $"{Replicas}",
                .. Arguments,
            ],
            ports[2],
            Path.Combine(_folder.FullName, $"{name}.log"),
            host: network is null ? null : new NetworkHost(network.Name(index), address))
        {
            Address = listen,
            Program = Program,
            FurtherArguments = () => [.. ArgumentsOf(index), .. Settings.Select(one => $"--Orleans:Replication:{one.Key}={one.Value}")],
        };
    }
}

/// <summary>The part of a shard set that one silo has.</summary>
/// <param name="Data">The part of the data that its replicas have, in percent.</param>
/// <param name="Leads">The part of the shards that it leads, in percent.</param>
internal sealed record ShardShare(int Data, int Leads);
