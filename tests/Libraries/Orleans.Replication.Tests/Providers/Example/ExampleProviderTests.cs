using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Raft.Tests.Architecture;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Providers.Example;

/// <summary>The provider in docs/internals/architecture.md. It uses internal types, so the tests of the documentation cannot compile it.</summary>
public sealed class ExampleProviderTests
{
    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    public void The_page_shows_the_code_that_is_tested()
    {
        var source = Read("tests/Libraries/Orleans.Replication.Tests/Providers/Example/Tallies.cs");
        var types = source[source.IndexOf("internal ", StringComparison.Ordinal)..];

        Assert.Contains($"```cs\n{types}```", Read("docs/internals/architecture.md"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_provider_works_with_one_line_and_keeps_its_data()
    {
        using var folder = new TestFolder();
        await using (var silo = await StartAsync(folder))
        {
            var tallies = silo.Services.GetRequiredService<Tallies>();
            Assert.Equal(2, await tallies.AddAsync("a", 2, Cancelled));
            Assert.Equal(7, await tallies.AddAsync("b", 7, Cancelled));
            await Assert.ThrowsAsync<OperationRejectedException>(() => tallies.AddAsync("a", -1, Cancelled));
            await silo.StopAsync();
        }

        await using var restarted = await StartAsync(folder);
        Assert.Equal(5, await restarted.Services.GetRequiredService<Tallies>().AddAsync("a", 3, Cancelled));
    }

    private static async Task<TestSilo> StartAsync(TestFolder folder)
    {
        var silo = TestSilo.Create(silo =>
        {
            silo.UseRaftClustering().AddRaftReplication(options => options.DataDirectory = folder.Sub("silo")).AddRaftTallies();
            TallyTable.Register(silo.Services); // The line for BuiltInTables.
        });
        await silo.StartAsync(Cancelled);
        return silo;
    }

    private static string Read(string path) =>
        File.ReadAllText(Path.Combine(PackageLayers.FindRepository(), path)).ReplaceLineEndings("\n");
}
