using System.Net;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Samples;

/// <summary>Orchestrators start processes one after the other, and kill those that are not live.</summary>
[Trait("Takes", "long")]
public sealed class KeyValueOrderedStartTests
{
    [Fact]
    public async Task Three_silos_can_start_one_after_another_when_each_waits_until_the_previous_one_is_live()
    {
        const int Silos = 3;
        using var folder = new TestFolder();
        using var http = new HttpClient();
        var peers = FreePorts.Take(Silos).Select((port, i) => TestSilo.MakePeer(folder.Sub($"silo{i}"), port)).ToArray();
        var (silos, urls) = (new List<KeyValueProcess>(), new List<string>());
        try
        {
            for (var i = 0; i < Silos; i++)
            {
                var ports = FreePorts.Take(3);
                silos.Add(new KeyValueProcess(new("dotnet",
                [
                    KeyValueProcess.Program, "--data", folder.Sub($"silo{i}"), "--silo-port", $"{ports[0]}", "--gateway-port", $"{ports[1]}", "--http", $"{ports[2]}",
                    "--listen", peers[i].Split("/p2p/")[0], "--peers", string.Join(',', peers),
                ])));
                urls.Add($"http://127.0.0.1:{ports[2]}/health");
                await Wait.UntilAsync($"silo {i} is live", () => AnswersAsync($"{urls[i]}/live", HttpStatusCode.OK));
                if (i == 0)
                    Assert.True(await AnswersAsync($"{urls[0]}/ready", HttpStatusCode.ServiceUnavailable), "A silo without a majority is ready.");
            }

            foreach (var url in urls)
                await Wait.UntilAsync($"{url} is ready", () => AnswersAsync($"{url}/ready", HttpStatusCode.OK));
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

        async Task<bool> AnswersAsync(string url, HttpStatusCode status)
        {
            try
            {
                using var answer = await http.GetAsync(new Uri(url), TestContext.Current.CancellationToken);
                return answer.StatusCode == status;
            }
            catch (HttpRequestException)
            {
                return false;
            }
        }
    }
}
