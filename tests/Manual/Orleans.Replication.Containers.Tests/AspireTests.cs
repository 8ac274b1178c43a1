using Aspire.Hosting.ApplicationModel;
using Aspire.Hosting.Testing;
using Orleans.Replication.Testing.Silos;

namespace Orleans.Replication.Containers.Tests;

/// <summary>The app host of samples/Containers, with real processes.</summary>
public sealed class AspireTests : IDisposable
{
    private static readonly TimeSpan Deadline = TimeSpan.FromMinutes(4);

    private readonly DirectoryInfo _store = Directory.CreateTempSubdirectory("aspire-");

    /// <summary>Not the default, because single silos of other tests take port 4001 when it is free.</summary>
    private readonly int _firstPort = TakeThreePortsInARow();

    public void Dispose() => _store.Delete(recursive: true);

    [Fact]
    public async Task Three_silos_form_a_cluster_and_keep_their_data_between_runs()
    {
        Assert.Equal("10", await RunAsync(async silos =>
        {
            (await silos[0].PostAsync(new Uri("stock/apples/add/10", UriKind.Relative), null)).EnsureSuccessStatusCode();
            return await ReadAsync(silos[2]);
        }));

        Assert.Equal("10", await RunAsync(silos => ReadAsync(silos[1])));
    }

    private static int TakeThreePortsInARow()
    {
        while (true)
        {
            var ports = FreePorts.Take(3);
            if (ports[2] == ports[0] + 2)
                return ports[0];
        }
    }

    private static Task<string> ReadAsync(HttpClient silo) => silo.GetStringAsync(new Uri("stock/apples", UriKind.Relative));

    private async Task<string> RunAsync(Func<HttpClient[], Task<string>> use)
    {
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(TestContext.Current.CancellationToken);
        deadline.CancelAfter(Deadline);
        string[] arguments = [$"--FirstRaftPort={_firstPort}"];
        await using var builder = await DistributedApplicationTestingBuilder.CreateAsync<Projects.AppHost>(arguments, deadline.Token);
        builder.Configuration["Aspire:Store:Path"] = _store.FullName;
        await using var app = await builder.BuildAsync(deadline.Token);
        await app.StartAsync(deadline.Token);
        string[] names = ["silo1", "silo2", "silo3"];
        foreach (var name in names)
            await app.ResourceNotifications.WaitForResourceHealthyAsync(name, deadline.Token);
        var result = await use([.. names.Select(name => app.CreateHttpClient(name))]);
        await app.StopAsync(deadline.Token);
        return result;
    }
}
