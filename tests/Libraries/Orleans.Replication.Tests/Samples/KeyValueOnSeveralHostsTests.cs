using System.Diagnostics;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Samples;

/// <summary>Silos of samples/KeyValue that only reach each other over a network.</summary>
[Trait("Takes", "long")]
public sealed class KeyValueOnSeveralHostsTests
{
    [Fact]
    public async Task Silos_in_separate_network_namespaces_form_one_cluster_and_share_their_keys()
    {
        const int Silos = 3;
        NetworkNamespaces.RequireProgram("curl", package: "curl");
        using var network = new NetworkNamespaces(Silos);
        using var folder = new TestFolder();
        var peers = Enumerable.Range(0, Silos)
            .Select(i => TestSilo.MakePeer(folder.Sub($"silo{i}"), port: 4001).Replace(
                "127.0.0.1", NetworkNamespaces.Address(i), StringComparison.Ordinal))
            .ToArray();
        var silos = Enumerable.Range(0, Silos).Select(i => new KeyValueProcess(network.Enter(
            i, "dotnet", KeyValueProcess.Program, "--data", folder.Sub($"silo{i}"), "--listen", $"/ip4/{NetworkNamespaces.Address(i)}/tcp/4001", "--peers", string.Join(',', peers)))).ToArray();
        try
        {
            // Each silo is asked from another host. Every request but a silo's own health goes through its cluster.
            for (var i = 0; i < Silos; i++)
                await Wait.UntilAsync($"silo {i} is ready", async () => await AskAsync(network, from: (i + 1) % Silos, to: i, "health/ready") == "Healthy");
            await AskAsync(network, from: 0, to: 1, "kv/key", "-X", "PUT", "--data", "value");
            for (var i = 0; i < Silos; i++)
                Assert.Equal("value", await AskAsync(network, from: 0, to: i, "kv/key"));
            Assert.Equal("1", await AskAsync(network, from: 0, to: 2, "counters/c/add", "-X", "POST", "--data", "1"));
        }
        catch
        {
            foreach (var silo in silos)
                TestContext.Current.TestOutputHelper?.WriteLine(silo.Output);
            throw;
        }
        finally
        {
            foreach (var silo in silos)
                await silo.DisposeAsync();
        }
    }

    private static async Task<string> AskAsync(NetworkNamespaces network, int from, int to, string path, params string[] options)
    {
        var start = network.Enter(from, "curl", ["--silent", "--max-time", "10", .. options, $"http://{NetworkNamespaces.Address(to)}:8080/{path}"]);
        start.RedirectStandardOutput = true;
        using var curl = Process.Start(start)!;
        var answer = await curl.StandardOutput.ReadToEndAsync(TestContext.Current.CancellationToken);
        await curl.WaitForExitAsync(TestContext.Current.CancellationToken);
        return answer;
    }
}
