using Orleans.Replication.Docs.Tests;
using Orleans.Replication.Nemesis.Processes;
using Orleans.Replication.Nemesis.Tool;
using Orleans.Replication.Nemesis.Workloads;

namespace Orleans.Replication.Nemesis.Versions;

/// <summary>Silos are replaced, and their disks are deleted.</summary>
public sealed class DiscardedDisksTests : IAsyncDisposable
{
    private const string Token = "what the operators of this test share";
    private const int Voters = 3;

    private readonly string _folder = Directory.CreateTempSubdirectory("orleans-replication-discarded-").FullName;
    private readonly int[][] _ports = [.. FreePorts.Take(4 * ((2 * Voters) + 1)).Chunk(4)];
    private readonly List<KeyValueSilo> _all = [];
    private readonly CurrentSilos _serving = new();
    private readonly UniqueWrites _writes = new("discarded");
    private string _secret = "what the silos of this test share";

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    public async Task The_rollout_from_the_last_release_and_the_next_one_need_no_operator()
    {
        var earlier = await EarlierBuild.GetAsync(EarlierBuild.Last, Cancelled);
        var old = await AddAsync(Voters, earlier.KeyValue, mayFound: true);
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(Cancelled);
        var load = _writes.RunAsync(_serving, writers: 2, stop.Token);
        await WaitForWritesAsync();

        var upgraded = await AddAsync(Voters, KeyValueSilo.CurrentBuild);
        foreach (var silo in old)
            await DiscardAsync(silo);

        await AssertOnlyMembersAsync(upgraded);
        var next = await AddAsync(1, KeyValueSilo.CurrentBuild);
        await DiscardAsync(upgraded[0]);
        await AssertOnlyMembersAsync([.. upgraded[1..], .. next]);
        await stop.CancelAsync();
        await load;
        Assert.Empty(await _writes.FindLostAsync(_serving, Cancelled));
    }

    [Fact]
    [Trait(Procedure.Trait, "repair/set-aside.md#recover-from-the-files")]
    public async Task A_lost_cluster_continues_from_the_files_that_a_removed_silo_has_set_aside()
    {
        var founders = await AddAsync(Voters, KeyValueSilo.CurrentBuild, mayFound: true);
        var spare = await AddAsync(1, KeyValueSilo.CurrentBuild);
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(Cancelled);
        var load = _writes.RunAsync(_serving, writers: 2, stop.Token);
        await WaitForWritesAsync();
        await stop.CancelAsync();
        await load;

        var removed = founders[0];
        removed.Terminate();
        await Eventually.HoldsAsync(() => !removed.IsRunning, $"{removed} to end", Cancelled);
        _all.ForEach(_serving.Remove);
        foreach (var lost in founders.Skip(1).Concat(spare))
            lost.Kill();
        await removed.StartAsync();
        var data = Path.Combine(_folder, removed.Name);
        var setAside = Path.Combine(data, "set-aside-1");
        await Eventually.HoldsAsync(
            () => File.Exists(Path.Combine(setAside, "identity.key")) && File.Exists(Path.Combine(data, "identity.key")),
            $"{removed} to set its files aside",
            Cancelled,
            Eventually.StartLimit);
        removed.Kill();

        var copy = NameOf(_all.Count);
        Directory.Move(setAside, Path.Combine(_folder, copy));
        var step = Procedure.Steps[TestContext.Current.Test!.Traits[Procedure.Trait].Single()].Single();
        (await ToolRun.InShellAsync(string.Join(' ', step.Fill(("COPY", copy))), _folder, removed.Address, Token)).Done();
        _secret = "the secret after the recovery";
        var recovered = await AddAsync(1, KeyValueSilo.CurrentBuild);
        await AssertOnlyMembersAsync([.. recovered, .. await AddAsync(Voters - 1, KeyValueSilo.CurrentBuild)]);
        Assert.Empty(await _writes.FindLostAsync(_serving, Cancelled));
    }

    public async ValueTask DisposeAsync()
    {
        foreach (var silo in _all)
            await silo.DisposeAsync();
        if (TestContext.Current.TestState?.Result == TestResult.Failed)
            await Console.Out.WriteLineAsync($"The data and the logs are in {_folder}.");
        else
            Directory.Delete(_folder, recursive: true);
    }

    private static string NameOf(int index) => $"silo{index}";

    private Task WaitForWritesAsync() => _writes.WaitForAsync(_writes.AcknowledgedCount + 20, Cancelled);

    private Task<string> PeerOfAsync(KeyValueSilo silo) => Keygen.RunAsync(Path.Combine(_folder, silo.Name), Cancelled);

    /// <summary>Stops a silo, and deletes its disk.</summary>
    private async Task DiscardAsync(KeyValueSilo silo)
    {
        _serving.Remove(silo);
        silo.Terminate();
        await Eventually.HoldsAsync(() => !silo.IsRunning, $"{silo} to end", Cancelled);
        Directory.Delete(Path.Combine(_folder, silo.Name), recursive: true);
        await WaitForWritesAsync();
    }

    private async Task AssertOnlyMembersAsync(KeyValueSilo[] silos)
    {
        var peers = (await Task.WhenAll(silos.Select(PeerOfAsync))).ToHashSet();
        await Eventually.PollAsync(
            async token => await silos[0].Client.GetStatusAsync(token) is { } status && peers.SetEquals(status.Voters),
            $"{string.Join(", ", silos.AsEnumerable())} to be the voters",
            Cancelled);
        var members = (await ToolRun.StartAsync(Token, ["members", "--at", silos[0].Address])).Done().Output;
        Assert.DoesNotContain("learner", members, StringComparison.OrdinalIgnoreCase);
    }

    /// <summary>Starts silos, and waits until they are ready. Those of this build have the options for discarded disks.</summary>
    private async Task<KeyValueSilo[]> AddAsync(int count, string program, bool mayFound = false)
    {
        var names = _ports.Take(_all.Count + count).Select(ports => $"127.0.0.1:{ports[3]}");
        var settings = new Dictionary<string, string>
        {
            ["Orleans__Replication__Discovery"] = string.Join(',', names),
            ["Orleans__Replication__ClusterSecret"] = _secret,
            ["Orleans__Replication__AdminToken"] = Token,
            ["Orleans__Replication__DisposableDataDirectory"] = "true",
            ["Orleans__Replication__RequireExistingCluster"] = $"{!mayFound}",
        };
        KeyValueSilo[] added = [.. Enumerable.Range(_all.Count, count).Select(index => Create(index, program, settings))];
        _all.AddRange(added);
        await Task.WhenAll(added.Select(silo => silo.StartAsync()));
        await KeyValueCluster.WaitUntilReadyAsync(added, Cancelled);
        Array.ForEach(added, _serving.Add);
        return added;
    }

    private KeyValueSilo Create(int index, string program, Dictionary<string, string> settings)
    {
        var name = NameOf(index);
        var ports = _ports[index];
        string[] arguments =
        [
            "--data", Path.Combine(_folder, name), "--silo-port", $"{ports[0]}", "--gateway-port", $"{ports[1]}", "--http", $"{ports[2]}",
            "--listen", $"/ip4/127.0.0.1/tcp/{ports[3]}",
        ];
        return new KeyValueSilo(name, "", arguments, ports[2], Path.Combine(_folder, $"{name}.log"), settings)
        {
            Program = program,
            Address = $"127.0.0.1:{ports[3]}",
        };
    }
}
