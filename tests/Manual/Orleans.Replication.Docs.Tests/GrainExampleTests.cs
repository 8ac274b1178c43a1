using System.Net;
using System.Text.RegularExpressions;

namespace Orleans.Replication.Docs.Tests;

/// <summary>Runs the examples of replicated grains in real silos. Most checks are in the folder <c>Checks</c>.</summary>
[Trait("Takes", "long")]
public sealed partial class GrainExampleTests
{
    private const string GettingStarted = "docs/start/getting-started.md";

    [Fact]
    public async Task The_shop_of_the_guides_answers_its_requests_and_its_client_as_the_pages_show()
    {
        const string AccessToken = "a token for the client of the shop";
        using var shop = new ExampleProcess(new(GettingStarted, "MapGet")
        {
            Types = [GettingStarted, "docs/build/replicated-grains.md", "docs/build/recipes.md", "docs/operate/monitoring.md"],
            Checks = "ShopChecks",
        });
        var ports = FreePorts.Take(2);
        var (http, listen) = ($"http://127.0.0.1:{ports[0]}", $"/ip4/127.0.0.1/tcp/{ports[1]}");
        await shop.RunChecksAsync(
            $"urls={http}",
            $"Orleans:Replication:ListenAddresses:0={listen}",
            $"Orleans:Replication:AccessToken={AccessToken}",
            "Orleans:Clustering:ProviderType=Raft",
            "Orleans:Clustering:ServeGateways=true");

        await CheckRequestsAsync(http);
        Assert.Equal(["*"], await File.ReadAllLinesAsync(shop.PathOf("data/.gitignore"), TestContext.Current.CancellationToken));

        using var client = new ExampleProcess(new("docs/build/clients.md", "GetState")
        {
            Types = [GettingStarted],
            SiloAddress = $"127.0.0.1:{ports[1]}",
        });
        Assert.Equal(["12"], await client.RunToEndAsync($"AccessToken={AccessToken}")); // The requests have left 7 apples.
    }

    [Fact]
    public async Task The_grain_of_the_README_reserves_only_what_is_in_stock()
    {
        // The silo of the README itself needs three machines.
        using var silo = new ExampleProcess(
            new("src/Orleans.Replication/README.md", "UseOrleans") { Types = [GettingStarted, "README.md"], Checks = "ReadmeChecks" });

        await silo.RunChecksAsync();
    }

    [Theory]
    [InlineData("group")]
    [InlineData("shard")]
    public async Task A_repeated_transfer_counts_once_while_leaders_are_killed(string place)
    {
        using var program = new ExampleProcess(new("TransferDrill", ProgramText: null) { Types = ["docs/build/transfers.md"] });

        Assert.Contains("Each transfer has counted once.", await program.RunToEndAsync(place));
    }

    [Theory]
    [InlineData("new InMemoryReplicatedState<Stock>")]
    [InlineData("replicas.WipeDiskAsync")]
    [InlineData("new TestClusterBuilder")]
    public async Task The_tests_of_a_grain_pass(string text)
    {
        using var program = new ExampleProcess(new("docs/build/testing-grains.md", text) { Types = [GettingStarted] });

        // A failed assertion of the page ends the program with an error.
        Assert.Empty(await program.RunToEndAsync());
    }

    [Theory]
    [InlineData("docs/build/expiry.md", "FakeTimeProvider")]
    [InlineData("docs/build/testing-grains.md", "FakeTimeProvider")]
    [InlineData("docs/build/transfers.md", "new InMemoryReplicationGroup")]
    public async Task The_test_of_the_types_of_a_page_passes(string page, string text)
    {
        using var program = new ExampleProcess(new(page, text) { Types = [page] });

        Assert.Empty(await program.RunToEndAsync());
    }

    /// <summary>Sends the requests for a single silo. The comment behind each has the answer, or the status of a refusal.</summary>
    private static async Task CheckRequestsAsync(string address)
    {
        using var http = new HttpClient(new SocketsHttpHandler { UseProxy = false }) { BaseAddress = new(address) };
        var requests = Page.Read(GettingStarted).Lines.Where(line => line.Contains(":5080/", StringComparison.Ordinal)).ToList();
        Assert.NotEmpty(requests);
        foreach (var line in requests)
        {
            var curl = Curl().Match(line);
            Assert.True(curl.Success, $"This request has no comment with its answer: {line}");
            using var request = new HttpRequestMessage(curl.Groups["post"].Success ? HttpMethod.Post : HttpMethod.Get, curl.Groups["path"].Value);
            using var response = await http.SendAsync(request);
            var answer = response.StatusCode == HttpStatusCode.OK ? await response.Content.ReadAsStringAsync() : $"status {(int)response.StatusCode}";
            Assert.Equal((line, curl.Groups["answer"].Value), (line, answer));
        }
    }

    [GeneratedRegex(@"^curl (?<post>-X POST )?http://127\.0\.0\.1:5080(?<path>\S+) +# (?<answer>[^:]+)")]
    private static partial Regex Curl();
}
