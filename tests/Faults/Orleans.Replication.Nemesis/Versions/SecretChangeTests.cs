using Orleans.Replication.Nemesis.Http;
using Orleans.Replication.Nemesis.Processes;
using Orleans.Replication.Nemesis.Tool;

namespace Orleans.Replication.Nemesis.Versions;

/// <summary>A silo with a new and a previous secret, beside silos and the tool of a release that knows only one.</summary>
public sealed class SecretChangeTests : IDisposable
{
    private const string Old = "the old value of the ";
    private const string New = "the new value of the ";

    private readonly string _folder = Directory.CreateTempSubdirectory("orleans-replication-secrets-").FullName;
    private readonly int[][] _ports = [.. FreePorts.Take(12).Chunk(4)];

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    public void Dispose() => Directory.Delete(_folder, recursive: true);

    [Fact]
    public async Task Silos_of_both_releases_find_and_join_each_other_during_a_change()
    {
        var earlier = await EarlierBuild.GetAsync(EarlierBuild.Last, Cancelled);
        await using var founder = await StartAsync(0, names: 0, earlier.KeyValue, Settings(Old));
        Assert.Equal(CallOutcome.Acknowledged, (await founder.Client.PutAsync("key", [1], Cancelled)).Outcome);

        // The new token comes from a file that was saved on Windows.
        var both = Settings(New);
        both["Orleans__Replication__AdminToken"] += "\r\n";
        both["Orleans__Replication__PreviousClusterSecret"] = Old + "secret";
        both["Orleans__Replication__PreviousAdminToken"] = Old + "token";
        await using var changed = await StartAsync(1, names: 0, KeyValueSilo.CurrentBuild, both);
        await using var late = await StartAsync(2, names: 1, earlier.KeyValue, Settings(Old));
        Assert.Equal([1], (await late.Client.GetAsync("key", Cancelled)).Value);

        var at = $"/ip4/127.0.0.1/tcp/{_ports[1][3]}/p2p/{(await changed.Client.GetStatusAsync(Cancelled))!.PeerId}";
        (await ToolRun.StartAsync(Old + "token", ["status", "--at", at], program: earlier.Tool)).Done();
        var file = Path.Combine(_folder, "token");
        await File.WriteAllTextAsync(file, both["Orleans__Replication__AdminToken"], Cancelled);
        (await ToolRun.StartAsync("status", "--at", $" {at}\r", "--token-file", file, "--timeout", "2min")).Done();
    }

    private static Dictionary<string, string> Settings(string value) => new()
    {
        ["Orleans__Replication__Voters"] = "1",
        ["Orleans__Replication__ClusterSecret"] = value + "secret",
        ["Orleans__Replication__AdminToken"] = value + "token",
    };

    private async Task<KeyValueSilo> StartAsync(int index, int names, string program, Dictionary<string, string> settings)
    {
        var (name, ports) = ($"silo{index}", _ports[index]);
        settings["Orleans__Replication__Discovery"] = $"127.0.0.1:{_ports[names][3]}";
        settings["Orleans__Replication__RequireExistingCluster"] = $"{index > 0}";
        string[] arguments =
        [
            "--data", Path.Combine(_folder, name), "--silo-port", $"{ports[0]}", "--gateway-port", $"{ports[1]}", "--http", $"{ports[2]}",
            "--listen", $"/ip4/127.0.0.1/tcp/{ports[3]}",
        ];
        var silo = new KeyValueSilo(name, "", arguments, ports[2], Path.Combine(_folder, $"{name}.log"), settings) { Program = program };
        try
        {
            await silo.StartAsync();
            await KeyValueCluster.WaitUntilReadyAsync([silo], Cancelled);
            return silo;
        }
        catch
        {
            await silo.DisposeAsync();
            throw;
        }
    }
}
