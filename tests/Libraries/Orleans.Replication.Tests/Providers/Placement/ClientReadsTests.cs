using Orleans.Replication.Tests.Grains;
using Orleans.Replication.Tests.Providers.Clustering;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Providers.Placement;

/// <summary>Which silos answer a client outside the cluster that has the gateways of all three.</summary>
[Trait("Takes", "long")]
public sealed class ClientReadsTests(ITestOutputHelper output) : IAsyncLifetime
{
    private const int Calls = 300;

    private SiloCluster? _cluster;

    private SiloCluster Cluster => _cluster ?? throw new InvalidOperationException("The cluster was not started.");

    public async ValueTask InitializeAsync() => _cluster = await SiloCluster.CreateAsync(3, SiloCluster.AdmitClients);

    public async ValueTask DisposeAsync()
    {
        if (_cluster is not null)
            await _cluster.DisposeAsync();
    }

    [Fact]
    public async Task AnyReplica_reads_are_spread_evenly_over_all_silos_and_include_the_last_write_of_the_client()
    {
        var grain = (await Cluster.ConnectClientAsync()).GetGrain<IReplicatedBasketGrain>("hot");
        Dictionary<SiloAddress, int> answers = [];
        for (var i = 0; i < Calls; i++)
        {
            var written = i % 10 == 0 ? await grain.Add(1) : i / 10 + 1;
            var (where, total) = await grain.ReadAnywhere(ReadConsistency.Linearizable);
            Assert.Equal(written, total);
            answers[where.Silo] = answers.GetValueOrDefault(where.Silo) + 1;
        }

        output.WriteLine(string.Join(", ", answers.Values));
        Assert.Equal(3, answers.Count);

        // One gateway after the other, but for the few calls in between that the client makes for itself.
        Assert.All(answers.Values, count => Assert.True(count > Calls / 4, $"A silo answered only {count} of {Calls} reads."));
    }

    [Fact]
    public async Task AnyReplica_reads_continue_on_other_silos_when_a_gateway_has_stopped()
    {
        var grain = (await Cluster.ConnectClientAsync()).GetGrain<IReplicatedBasketGrain>("leaving");
        await grain.Add(1);
        await Cluster.StopAsync(1);
        HashSet<SiloAddress> answers = [];
        for (var i = 0; i < Calls; i++)
        {
            var (where, total) = await grain.ReadAnywhere(ReadConsistency.Linearizable);
            Assert.Equal(1, total);
            answers.Add(where.Silo);
        }

        Assert.Equal([Cluster.Address(0), Cluster.Address(2)], answers.OrderBy(silo => silo == Cluster.Address(0) ? 0 : 1));
    }

    /// <summary>What Orleans does with everything else, and why there is an attribute.</summary>
    [Fact]
    public async Task Other_calls_to_one_grain_are_answered_by_one_silo()
    {
        var grain = (await Cluster.ConnectClientAsync()).GetGrain<IReplicatedBasketGrain>("cold");
        HashSet<SiloAddress> answers = [];
        for (var i = 0; i < Calls; i++)
            answers.Add((await grain.Where()).Silo);
        Assert.Single(answers);
    }
}
