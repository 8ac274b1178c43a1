using System.Collections.Concurrent;
using System.Diagnostics;
using System.Text.Json;
using Orleans.Replication.Nemesis.Processes;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Nemesis.Versions;

/// <summary>
/// The silo of the README goes from the last release to this build, back, and forward again, and then the version rises. All silos
/// call grains, and so does a client of each release.
/// </summary>
public sealed class ReadmeUpgradeTests(ITestOutputHelper output) : IAsyncDisposable
{
    private const string AdminToken = "the-token-of-the-operator";
    private const int CallsPerStep = 20;

    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("orleans-replication-readme-");
    private readonly int[][] _ports = [.. FreePorts.Take(9).Chunk(3)];
    private readonly List<Caller> _callers = [];

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    private string Names => string.Join(',', _ports.Select(ports => $"127.0.0.1:{ports[0]}"));

    public async ValueTask DisposeAsync()
    {
        foreach (var caller in _callers)
            await caller.DisposeAsync();
        _folder.Delete(recursive: true);
    }

    [Fact]
    public async Task No_call_fails_in_the_upgrade_the_rollback_and_the_rise()
    {
        var (earlier, current) = await BuildAsync();
        var silos = _ports.Select(AddSilo).ToArray();
        await Task.WhenAll(silos.Select(silo => silo.StartAsync(earlier)));
        var (oldClient, newClient) = (Add("old-client", "--seeds", Names), Add("new-client", "--seeds", Names));
        await Task.WhenAll(oldClient.StartAsync(earlier), newClient.StartAsync(current));

        await RollAsync("upgrade", silos, current);
        await RollAsync("rollback", silos, earlier);
        await RollAsync("second upgrade", silos, current);
        var status = await RunToolAsync("status");
        output.WriteLine(status);
        Assert.Contains($"Cluster version {EarlierBuild.LastVersion};", status, StringComparison.Ordinal);

        Assert.Contains($"Cluster version {ClusterVersions.Newest},", await RunToolAsync("raise-version"), StringComparison.Ordinal);
        await Task.WhenAll(_callers.Select(caller => caller.WaitForCallsAsync(5 * CallsPerStep)));

        output.WriteLine(string.Join(", ", _callers));
        Assert.Empty(_callers.SelectMany(caller => caller.Errors));
    }

    private async Task RollAsync(string step, Caller[] silos, string program)
    {
        foreach (var silo in silos)
        {
            await silo.StopAsync();
            await silo.StartAsync(program);
            await Task.WhenAll(_callers.Select(caller => caller.WaitForCallsAsync(CallsPerStep)));
        }

        output.WriteLine($"{step}: {string.Join(", ", _callers)}");
        Assert.Empty(silos.SelectMany(silo => silo.Errors));
    }

    private Caller AddSilo(int[] ports, int number) => Add(
        $"silo{number}",
        "Orleans:Endpoints:AdvertisedIPAddress=127.0.0.1",
        $"Orleans:Endpoints:SiloPort={ports[1]}",
        $"Orleans:Endpoints:GatewayPort={ports[2]}",
        $"Orleans:Replication:ListenAddresses:0=/ip4/127.0.0.1/tcp/{ports[0]}",
        $"Orleans:Replication:Discovery={Names}",
        "Orleans:Replication:ClusterSecret=the-secret-of-all-silos",
        "Orleans:Replication:RequireExistingCluster=false",
        $"Orleans:Replication:AdminToken={AdminToken}",
        $"Orleans:Replication:DataDirectory={PathOf($"silo{number}")}",

        // A busy machine must not fail a write.
        "Orleans:Replication:ProposalTimeout=25s",
        "Orleans:Replication:ReadTimeout=25s",
        "Orleans:Replication:MinElectionTimeout=2s",
        "Orleans:Replication:MaxElectionTimeout=3s");

    private Caller Add(string name, params string[] arguments)
    {
        _callers.Add(new(name, [.. arguments, "Orleans:Replication:GatewayToken=the-token-of-the-clients"], PathOf($"{name}.log")));
        return _callers[^1];
    }

    private string PathOf(params string[] parts) => Path.Combine([_folder.FullName, .. parts]);

    /// <summary>Builds the program against the release, and makes a copy with the libraries of this build and their dependencies.</summary>
    private async Task<(string Earlier, string Current)> BuildAsync()
    {
        var release = await EarlierBuild.GetAsync(EarlierBuild.Last, Cancelled);
        await RunAsync("bash", Path.Combine(EarlierBuild.Root, "build", "compat", "build-release.sh"), EarlierBuild.Last, "--pack");
        Copy(Path.Combine(EarlierBuild.Root, "tests", "Releases", "Orleans.Replication.Releases.Readme"), PathOf("source"));
        var orleans = FileVersionInfo.GetVersionInfo(typeof(Grain).Assembly.Location).ProductVersion!.Split('+', ' ')[0].TrimEnd('.');
        var log = await RunAsync(
            "dotnet", "build", PathOf("source"), "--configuration", "Release", "--output", PathOf("earlier"), $"-p:Feed={release.Feed}",
            $"-p:ReleaseVersion={release.Version}", $"-p:OrleansVersion={orleans}");
        Assert.True(File.Exists(PathOf("earlier", "Readme.dll")), log);
        Copy(PathOf("earlier"), PathOf("current"));
        foreach (var library in Directory.GetFiles(PathOf("current"), "*.dll"))
        {
            var newer = Path.Combine(AppContext.BaseDirectory, Path.GetFileName(library));
            if (File.Exists(newer))
                File.Copy(newer, library, overwrite: true);
        }

        // The package of this build has a second assembly. A program loads only those that its list names.
        const string Values = "Orleans.Replication.Values.dll";
        var list = await File.ReadAllLinesAsync(PathOf("current", "Readme.deps.json"), Cancelled);
        var lines = list.Select(line =>
            line.EndsWith("/Orleans.Replication.dll\": {", StringComparison.Ordinal) ? $"\"{Values}\": {{}},{line}" : line);
        await File.WriteAllLinesAsync(PathOf("current", "Readme.deps.json"), lines, Cancelled);
        File.Copy(Path.Combine(AppContext.BaseDirectory, Values), PathOf("current", Values));
        return (PathOf("earlier", "Readme.dll"), PathOf("current", "Readme.dll"));
    }

    private static void Copy(string from, string to)
    {
        foreach (var file in Directory.GetFiles(from, "*", SearchOption.AllDirectories))
        {
            var target = Path.Combine(to, Path.GetRelativePath(from, file));
            Directory.CreateDirectory(Path.GetDirectoryName(target)!);
            File.Copy(file, target);
        }
    }

    private Task<string> RunToolAsync(string command) => RunAsync(
        "dotnet", Tool.ToolRun.Program, command, "--at", $"127.0.0.1:{_ports[0][0]}");

    /// <returns>All that the program has written.</returns>
    private static async Task<string> RunAsync(string program, params string[] arguments)
    {
        using var process = Process.Start(new ProcessStartInfo(program, arguments)
        {
            RedirectStandardOutput = true,
            RedirectStandardError = true,

            // A build server would keep the output open after the build has ended.
            Environment =
            {
                ["MSBUILDDISABLENODEREUSE"] = "1", ["UseSharedCompilation"] = "false", ["ORLEANS_REPLICATION_TOKEN"] = AdminToken,
            },
        })!;
        var texts = await Task.WhenAll(process.StandardOutput.ReadToEndAsync(Cancelled), process.StandardError.ReadToEndAsync(Cancelled));
        await process.WaitForExitAsync(Cancelled);
        return string.Concat(texts);
    }

    /// <summary>A silo or a client, with the results of the calls of all its processes.</summary>
    private sealed class Caller(string name, string[] arguments, string logFile) : IAsyncDisposable
    {
        private ChildProcess? _process;
        private int _answered;

        public ConcurrentQueue<string> Errors { get; } = [];

        public Task StartAsync(string program)
        {
            _process = ChildProcess.Start("dotnet", [program, .. arguments], logFile, onOutput: Note);
            return WaitForCallsAsync(1);
        }

        public async Task StopAsync()
        {
            _process!.Terminate();
            await Eventually.HoldsAsync(() => _process.HasExited, $"the stop of {name}", Cancelled);
            await _process.DisposeAsync();
        }

        public async Task WaitForCallsAsync(int calls)
        {
            var goal = Volatile.Read(ref _answered) + calls;
            await Eventually.HoldsAsync(
                () => Volatile.Read(ref _answered) >= goal || _process!.HasExited, $"calls of {name}", Cancelled, Eventually.StartLimit);
            if (_process!.HasExited)
                Assert.Fail($"{name} has ended: {_process.LogTail(30)}");
        }

        public ValueTask DisposeAsync() => _process?.DisposeAsync() ?? default;

        public override string ToString() => $"{name}: {_answered} answered, {Errors.Count} failed";

        private void Note(string line)
        {
            // A kill can cut off the text of an error. An exception on this thread would end all drills.
            if (line == "null")
                Interlocked.Increment(ref _answered);
            else
                Errors.Enqueue($"{name}: {(line.EndsWith('"') ? JsonSerializer.Deserialize<string>(line) : line)}");
        }
    }
}
