using System.Diagnostics;
using System.Net;
using Orleans.Replication.Nemesis.Processes;
using Orleans.Replication.Tests.Samples;

namespace Orleans.Replication.Nemesis.Containers;

/// <summary>
/// Silos under the conditions of containers. All have the same settings, and find each other by one name. Each start has a new address, which the name server learns later. The file system is
/// read-only, except for one volume. There is no home directory, and the user has no rights.
/// </summary>
internal sealed class ContainerSilos : IAsyncDisposable
{
    private const string NameServerAddress = "10.99.0.254";
    private const string Name = "silos.test";
    private const int HttpPort = 8080;
    private const string User = "1654"; // As the user "app" of the .NET images.

    /// <summary>What an orchestrator allows by default, before it kills the process.</summary>
    private static readonly TimeSpan TerminationGracePeriod = TimeSpan.FromSeconds(30);

    /// <summary>Prepares the mounts of one process, and runs the program in its place. Arguments: the program's folder, the volume, the file resolv.conf, the command.</summary>
    private const string Launcher = """
        set -e
        mount --bind "$1" /media
        mount --bind "$2" /srv
        mount --bind "$3" /etc/resolv.conf
        mount -o remount,bind,ro /
        if mountpoint -q /tmp; then mount -o remount,bind,ro /tmp; fi
        shift 3
        cd /
        exec env -u HOME setpriv --reuid "$USER_ID" --regid "$USER_ID" --clear-groups --no-new-privs --inh-caps=-all --bounding-set=-all "$@"
        """;

    private static readonly string[] Settings =
    [
        "--data", "/srv/data",
        "--http", $"{HttpPort}",
        "--listen", "/ip4/0.0.0.0/tcp/4001",
    ];

    private const string VotersSetting = "Orleans__Replication__Voters";

    private readonly DirectoryInfo _folder;
    private readonly NetworkNamespaces _network;
    private readonly NameServer _names;
    private readonly Dictionary<string, string> _environment;
    private readonly IPAddress?[] _current;
    private readonly IPAddress?[] _published;
    private readonly Random _random;
    private readonly List<Task> _publishing = [];
    private int _lastAddress = 10;

    /// <summary>Prepares the machines. Skips the test where that is not possible.</summary>
    public ContainerSilos(int count, int seed)
    {
        NetworkNamespaces.RequireProgram("setpriv", package: "util-linux");
        NetworkNamespaces.RequireProgram("mountpoint", package: "util-linux");
        _network = new NetworkNamespaces(count);
        _folder = Directory.CreateTempSubdirectory("orleans-replication-containers-");
        _network.OpenBridge(NameServerAddress);
        _names = new NameServer(_network.Bridge, NameServerAddress, Name);
        (_current, _published) = (new IPAddress?[count], new IPAddress?[count]);
        _random = new Random(seed);
        var resolver = Path.Combine(_folder.FullName, "resolv.conf");
        File.WriteAllText(resolver, $"nameserver {NameServerAddress}\n");
        _environment = new Dictionary<string, string>
        {
            ["USER_ID"] = User,
            ["Orleans__Replication__Discovery"] = $"{Name}:4001",
            [VotersSetting] = "3",
            ["Orleans__Replication__RequireExistingCluster"] = "false",
            ["Orleans__Replication__ClusterSecret"] = "what the silos of this test share",
            ["Orleans__Replication__DeadVoterGracePeriod"] = "00:00:08",
            ["Logging__Console__FormatterName"] = "simple",
            ["Logging__Console__FormatterOptions__SingleLine"] = "true",
            ["Logging__Console__FormatterOptions__TimestampFormat"] = "HH:mm:ss.fff ",
        };
        All = [.. Enumerable.Range(0, count).Select(i =>
        {
            CreateVolume(i);
            string[] launcher = ["sh", "-c", Launcher, "container", AppContext.BaseDirectory, VolumeOf(i), resolver];
            var host = new NetworkHost(_network.Name(i), NetworkNamespaces.Address(i)) { Launcher = launcher };
            return new KeyValueSilo($"silo{i}", "", Settings, HttpPort, Path.Combine(_folder.FullName, $"silo{i}.log"), _environment, host) { Program = "/media/KeyValue.dll" };
        })];
    }

    public IReadOnlyList<KeyValueSilo> All { get; }

    /// <summary>Set at the end of a successful drill. Otherwise, the data and the logs are kept.</summary>
    public bool IsDone { get; set; }

    /// <summary>Changes the number of voters in the settings. Each silo reads them when it starts.</summary>
    public int Voters { set => _environment[VotersSetting] = $"{value}"; }

    /// <summary>The address at which each silo was started last.</summary>
    public IPAddress? AddressOf(int silo) => _current[silo];

    /// <summary>Starts a silo at another address than before. For a moment, the name still leads to the old one.</summary>
    /// <param name="silo">Its index.</param>
    /// <param name="address">The address; null for one that nobody had.</param>
    public async Task StartAsync(int silo, IPAddress? address = null)
    {
        _current[silo] = address ??= IPAddress.Parse($"10.99.0.{++_lastAddress}");
        _network.ChangeAddress(silo, address.ToString());
        await All[silo].StartAsync();
        _publishing.Add(PublishAsync(silo, address, TimeSpan.FromMilliseconds(_random.Next(500, 2_000))));
    }

    /// <summary>Ends a silo as an orchestrator does: with SIGTERM, and with SIGKILL when it takes too long.</summary>
    /// <returns>How long it took.</returns>
    public async Task<TimeSpan> StopAsync(int silo, CancellationToken cancellationToken)
    {
        var began = Stopwatch.GetTimestamp();
        All[silo].Terminate();
        while (All[silo].IsRunning && Stopwatch.GetElapsedTime(began) < TerminationGracePeriod)
            await Task.Delay(5, cancellationToken);
        if (All[silo].IsRunning)
            All[silo].Kill();
        return Stopwatch.GetElapsedTime(began);
    }

    /// <summary>Kills a silo, and deletes its volume.</summary>
    public void Destroy(int silo)
    {
        All[silo].Kill();
        Directory.Delete(VolumeOf(silo), recursive: true);
        CreateVolume(silo);
    }

    /// <summary>Waits until the readiness checks of some silos succeed.</summary>
    public async Task WaitUntilReadyAsync(IEnumerable<int> silos, CancellationToken cancellationToken)
    {
        foreach (var silo in silos)
        {
            try
            {
                await Eventually.PollAsync(
                    async token => await All[silo].Client.GetHealthAsync("ready", token) == 200,
                    $"{All[silo]} to be ready",
                    cancellationToken,
                    Eventually.StartLimit);
            }
            catch (TimeoutException error)
            {
                throw new InvalidOperationException($"{error.Message} The end of its log:\n{All[silo].LogTail()}", error);
            }
        }
    }

    /// <summary>Waits until the first silo reports this number of voters.</summary>
    public Task WaitForVotersAsync(int count, CancellationToken cancellationToken) => Eventually.PollAsync(
        async token => (await All[0].Client.GetStatusAsync(token))?.Voters.Count == count, $"{count} voters", cancellationToken);

    public async ValueTask DisposeAsync()
    {
        foreach (var silo in All)
            await silo.DisposeAsync();
        await Task.WhenAll(_publishing);
        await _names.DisposeAsync();
        _network.Dispose();
        if (IsDone)
            _folder.Delete(recursive: true);
        else
            await Console.Out.WriteLineAsync($"The data and the logs are in {_folder.FullName}.");
    }

    private string VolumeOf(int silo) => Path.Combine(_folder.FullName, $"volume{silo}");

    private void CreateVolume(int silo)
    {
        Directory.CreateDirectory(VolumeOf(silo));
        using var chown = Process.Start("chown", [$"{User}:{User}", VolumeOf(silo)]);
        chown.WaitForExit();
    }

    private async Task PublishAsync(int silo, IPAddress address, TimeSpan delay)
    {
        await Task.Delay(delay);
        lock (_published)
        {
            _published[silo] = address;
            _names.Addresses = [.. _published.OfType<IPAddress>()];
        }
    }
}
