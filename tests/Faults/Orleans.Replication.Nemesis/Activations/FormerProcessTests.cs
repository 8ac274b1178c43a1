using Orleans.Replication.Nemesis.Processes;
using Orleans.Replication.Nemesis.Silo;
using Orleans.Replication.Nemesis.Silo.Activations;
using Orleans.Replication.Tests.Samples;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Nemesis.Activations;

/// <summary>
/// A silo ends the lease of its former process only if the lock of its folder proves the end of that process (SAFETY 37).
/// The lease outlasts each test, so it never ends by itself. build/platforms.sh also runs these silos under Wine.
/// </summary>
public sealed class FormerProcessTests : IAsyncDisposable
{
    private const string Note = "lease-holder";

    private static readonly string[] ContainerOptions = ["--pid", "--mount", "--uts", "--fork", "--kill-child", "--mount-proc"];

    private readonly TestFolder _folder = new();
    private readonly List<WorkingSilo> _silos = [];

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    private string Data => _folder.Sub("data");

    public async ValueTask DisposeAsync()
    {
        foreach (var silo in _silos)
            await silo.DisposeAsync();
        _folder.Dispose();
    }

    [Fact]
    public async Task After_each_kill_the_first_call_succeeds()
    {
        var former = await StartAsync(Data);
        for (var kill = 0; kill <= NemesisSettings.Kills; kill++)
        {
            former.Process.Kill();

            var next = await StartAsync(Data);

            AssertHasTakenOver(former, next);
            former = next;
        }
    }

    [Fact]
    public async Task The_first_call_succeeds_after_the_restart_of_a_container()
    {
        Assert.SkipUnless(NemesisSettings.Launcher is [], "The container has Linux.");
        NetworkNamespaces.RunOrSkip("unshare", [.. ContainerOptions, "true"]);
        Directory.CreateDirectory(Data);
        var former = await StartInContainerAsync("first");
        former.Process.Kill();

        var next = await StartInContainerAsync("second");

        AssertHasTakenOver(former, next);
    }

    [Fact]
    public async Task A_silo_on_a_copy_of_the_folder_leaves_the_lease_to_its_paused_holder()
    {
        var holder = await StartAsync(Data);
        holder.Process.Pause();
        NetworkNamespaces.RunOrFail("cp", "--archive", Data, _folder.Sub("copy"));

        var next = await StartAsync(_folder.Sub("copy"));

        AssertStillHolds(holder, next);
    }

    [Fact]
    public async Task Silos_without_a_replica_in_one_folder_leave_each_other_their_leases()
    {
        var seed = await Keygen.RunAsync(Data, Cancelled);
        var port = FreePorts.Take(1)[0];
        await StartAsync(Data, port: port, arguments: ["--grain", "1"]);
        var note = await File.ReadAllTextAsync(Path.Combine(Data, Note), Cancelled);
        string[] withoutReplica = ["--seed", $"/ip4/127.0.0.1/tcp/{port}/p2p/{seed}"];
        var holder = await StartAsync(Data, arguments: withoutReplica);

        var next = await StartAsync(Data, arguments: withoutReplica);

        AssertStillHolds(holder, next);
        Assert.Equal(note, await File.ReadAllTextAsync(Path.Combine(Data, Note), Cancelled));
    }

    [Fact]
    public async Task A_silo_that_takes_no_file_locks_waits()
    {
        Assert.SkipUnless(NemesisSettings.Launcher is [], "Windows always takes them.");
        var former = await StartAsync(Data);
        former.Process.Kill();

        var next = await StartAsync(Data, launcher: ["env", "DOTNET_SYSTEM_IO_DISABLEFILELOCKING=1"]);

        AssertStillHolds(former, next);
    }

    [Fact]
    public async Task A_silo_gets_its_lease_although_its_note_finds_no_space()
    {
        Assert.SkipUnless(NemesisSettings.Launcher is [], "Only Linux has the device.");

        // Each write to this device fails as on a full disk.
        Directory.CreateDirectory(Data);
        File.CreateSymbolicLink(Path.Combine(Data, Note), "/dev/full");

        var silo = await StartAsync(Data);

        Assert.NotNull(silo.Report.Token);
        Assert.Contains($"'{Note}' was not written", silo.Process.LogTail(lines: 200), StringComparison.Ordinal);
    }

    private static void AssertHasTakenOver(Started former, Started next)
    {
        Assert.Equal(next.Report.Silo, next.Report.Holder);
        Assert.True(next.Report.Token > former.Report.Token, $"{next.Report} follows {former.Report}.");
    }

    private static void AssertStillHolds(Started holder, Started next) => Assert.Equal(holder.Report.Silo, next.Report.Holder);

    /// <summary>The silo is process 1 of its namespace, and has a host name and a path to the folder of its own.</summary>
    private Task<Started> StartInContainerAsync(string name)
    {
        var volume = Directory.CreateDirectory(_folder.Sub(name)).FullName;
        const string Script = """hostname "$0" && mount --bind "$1" "$2" && shift 2 && exec "$@" """;
        return StartAsync(volume, ["unshare", .. ContainerOptions, "sh", "-c", Script, name, Data, volume]);
    }

    /// <summary>Starts a silo, and waits for its report. With a replica, it is the only member of its group.</summary>
    private async Task<Started> StartAsync(string data, string[]? launcher = null, int? port = null, string[]? arguments = null)
    {
        var name = $"silo{_silos.Count}";
        var ports = FreePorts.Take(3);
        string[] all =
        [
            Path.Combine(AppContext.BaseDirectory, "Orleans.Replication.Nemesis.Silo.dll"),
            "--job", "first-call",
            "--grain", "0",
            "--name", name,
            "--lease", "600",
            "--silo-port", $"{ports[0]}",
            "--gateway-port", $"{ports[1]}",
            "--Orleans:Replication:DataDirectory", data,
            "--Orleans:Replication:ListenAddresses:0", $"/ip4/127.0.0.1/tcp/{port ?? ports[2]}",
            "--Orleans:Replication:AccessToken", "the-token-of-this-drill",
            .. WorkingSilo.PatientProbes,
            .. arguments ?? [],
        ];
        var reported = new TaskCompletionSource<FirstCallReport>();
        var log = _folder.Sub($"{name}.log");
        var silo = new WorkingSilo(name, all, log, line => reported.SetResult(Report.Read<FirstCallReport>(line)!))
        {
            Launcher = launcher ?? NemesisSettings.Launcher,
        };
        _silos.Add(silo);
        await silo.StartAsync();
        await Eventually.HoldsAsync(
            () => reported.Task.IsCompleted || !silo.IsRunning, $"the report of {name}", Cancelled, Eventually.StartLimit);
        Assert.True(reported.Task.IsCompleted, $"{name} has ended: {silo.LogTail()}");
        return new(silo, await reported.Task);
    }

    private sealed record Started(WorkingSilo Process, FirstCallReport Report);
}
