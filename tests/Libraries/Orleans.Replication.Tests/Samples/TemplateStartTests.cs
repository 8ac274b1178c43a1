using System.Diagnostics;
using System.Net;
using System.Text.Json.Nodes;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Samples;

/// <summary>The application of the template, as a process.</summary>
[Trait("Takes", "long")]
public sealed class TemplateStartTests
{
    private static readonly string Shop = KeyValueProcess.Program.Replace("KeyValue.dll", "Shop.dll", StringComparison.Ordinal)
        .Replace("KeyValue", "Containers/Shop", StringComparison.Ordinal);

    [Fact]
    public async Task A_silo_with_the_settings_of_trimming_says_why_it_does_not_start()
    {
        using var folder = new TestFolder();
        var cancelled = TestContext.Current.CancellationToken;
        var settings = JsonNode.Parse(await File.ReadAllTextAsync(Path.ChangeExtension(Shop, "runtimeconfig.json"), cancelled))!;
        settings["runtimeOptions"]!["configProperties"]!["System.Text.Json.JsonSerializer.IsReflectionEnabledByDefault"] = false;
        var trimmed = Path.Combine(folder.Path, "trimmed.runtimeconfig.json");
        await File.WriteAllTextAsync(trimmed, settings.ToJsonString(), cancelled);
        string[] arguments =
        [
            "exec", "--runtimeconfig", trimmed, Shop, "--urls=http://127.0.0.1:0", "--Logging:LogLevel:Default=None",
            "--Orleans:Endpoints:AdvertisedIPAddress=127.0.0.1",
        ];

        using var process = Process.Start(
            new ProcessStartInfo("dotnet", arguments) { RedirectStandardError = true, WorkingDirectory = folder.Path })!;
        try
        {
            var error = await process.StandardError.ReadToEndAsync(cancelled).WaitAsync(Eventually.StartLimit, cancelled);
            await process.WaitForExitAsync(cancelled);

            Assert.StartsWith("Orleans.Replication needs reflection", error, StringComparison.Ordinal);
            Assert.Contains("PublishTrimmed", error, StringComparison.Ordinal);
            Assert.Equal(1, process.ExitCode);
        }
        finally
        {
            process.Kill();
        }
    }

    [Fact]
    public async Task A_silo_that_waits_for_the_others_answers_503_and_logs_no_error()
    {
        using var folder = new TestFolder();
        var (ports, cancelled) = (FreePorts.Take(4), TestContext.Current.CancellationToken);
        string[] arguments =
        [
            Shop,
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
