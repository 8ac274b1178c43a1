using System.Diagnostics;
using System.Net;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Samples;

/// <summary>The application of the template, as a process.</summary>
[Trait("Takes", "long")]
public sealed class TemplateStartTests
{
    [Fact]
    public async Task A_silo_that_waits_for_the_others_answers_503_and_logs_no_error()
    {
        using var folder = new TestFolder();
        var (ports, cancelled) = (FreePorts.Take(4), TestContext.Current.CancellationToken);
        string[] arguments =
        [
            KeyValueProcess.Program.Replace("KeyValue.dll", "Shop.dll", StringComparison.Ordinal)
                .Replace("KeyValue", "Containers/Shop", StringComparison.Ordinal),
            $"--urls=http://127.0.0.1:{ports[0]}",
            "--Orleans:Endpoints:AdvertisedIPAddress=127.0.0.1",
            $"--Orleans:Endpoints:SiloPort={ports[1]}",
            $"--Orleans:Endpoints:GatewayPort={ports[2]}",
            $"--Orleans:Replication:ListenAddresses:0=/ip4/127.0.0.1/tcp/{ports[3]}",
            $"--Orleans:Replication:Discovery=127.0.0.1:{ports[3]}",
            "--Orleans:Replication:ClusterSecret=the secret of three silos",
        ];
        using var process = Process.Start(
            new ProcessStartInfo("dotnet", arguments) { RedirectStandardOutput = true, WorkingDirectory = folder.Path })!;
        try
        {
            await ReadLogUntilAsync("Now listening on");
            using var http = new HttpClient { BaseAddress = new($"http://127.0.0.1:{ports[0]}") };
            foreach (var path in (string[])["stock/apples", "health/ready"])
            {
                using var answer = await http.GetAsync(new Uri(path, UriKind.Relative), cancelled);
                Assert.Equal(HttpStatusCode.ServiceUnavailable, answer.StatusCode);
                Assert.NotNull(answer.Headers.RetryAfter);
            }

            Assert.Equal("Healthy", await http.GetStringAsync(new Uri("health/live", UriKind.Relative), cancelled));
            await ReadLogUntilAsync("health/live - 200");
        }
        finally
        {
            process.Kill();
            await process.WaitForExitAsync(CancellationToken.None);
        }

        async Task ReadLogUntilAsync(string text)
        {
            for (var line = ""; !line.Contains(text, StringComparison.Ordinal);)
            {
                line = await process.StandardOutput.ReadLineAsync(cancelled).AsTask().WaitAsync(TimeSpan.FromMinutes(2), cancelled);
                Assert.NotNull(line);
                Assert.DoesNotContain("fail:", line, StringComparison.Ordinal);
            }
        }
    }
}
