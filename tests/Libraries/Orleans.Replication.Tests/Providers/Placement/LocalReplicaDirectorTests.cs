using System.Net;
using Orleans.Replication.Placement;
using Orleans.Replication.Providers.Placement;
using Orleans.Runtime;
using Orleans.Runtime.Placement;

namespace Orleans.Replication.Tests.Providers.Placement;

public sealed class LocalReplicaDirectorTests
{
    private static readonly SiloAddress Local = SiloAddress.New(IPAddress.Loopback, 1, 1);
    private static readonly SiloAddress[] Others = [SiloAddress.New(IPAddress.Loopback, 2, 1), SiloAddress.New(IPAddress.Loopback, 3, 1)];

    /// <summary>What Orleans knows about the cluster at the moment of a call.</summary>
    private sealed record Cluster(SiloStatus LocalSiloStatus, params SiloAddress[] Compatible) : IPlacementContext
    {
        public SiloAddress LocalSilo => Local;

        public SiloAddress[] GetCompatibleSilos(PlacementTarget target) => Compatible;

        public IReadOnlyDictionary<ushort, SiloAddress[]> GetCompatibleSilosWithVersions(PlacementTarget target) => throw new NotSupportedException();
    }

    [Theory]
    [InlineData(SiloStatus.Joining)]
    [InlineData(SiloStatus.Active)]
    public async Task A_silo_in_service_places_the_grain_on_itself(SiloStatus status) =>
        Assert.Equal(Local, await PlaceAsync(new Cluster(status, [.. Others, Local]), "g"));

    [Theory]
    [InlineData(SiloStatus.ShuttingDown)]
    [InlineData(SiloStatus.Stopping)]
    [InlineData(SiloStatus.Dead)]
    public async Task A_stopping_silo_sends_all_calls_for_a_grain_to_the_same_other_silo(SiloStatus status)
    {
        var chosen = await Task.WhenAll(Enumerable.Range(0, 100).Select(i => PlaceAsync(new Cluster(status, [.. Others, Local]), $"g{i}")));
        var again = await Task.WhenAll(Enumerable.Range(0, 100).Select(i => PlaceAsync(new Cluster(status, [.. Others, Local]), $"g{i}")));
        Assert.Equal(Others.ToHashSet(), chosen.ToHashSet());
        Assert.Equal(chosen, again);
    }

    [Fact]
    public async Task A_silo_without_the_grain_class_forwards_the_call() =>
        Assert.Contains(await PlaceAsync(new Cluster(SiloStatus.Active, Others), "g"), Others);

    [Fact]
    public async Task The_last_silo_reports_that_no_other_silo_is_left_when_it_stops() =>
        await Assert.ThrowsAsync<OrleansException>(() => PlaceAsync(new Cluster(SiloStatus.ShuttingDown, Local), "g"));

    [Fact]
    public async Task A_silo_without_a_replica_in_service_forwards_the_call_unless_it_is_the_only_silo()
    {
        Assert.Contains(await PlaceAsync(new Cluster(SiloStatus.Active, [.. Others, Local]), "g", hasReplica: false), Others);
        Assert.Equal(Local, await PlaceAsync(new Cluster(SiloStatus.Active, Local), "g", hasReplica: false));
    }

    [Fact]
    public async Task A_silo_without_a_replica_forwards_the_call_to_a_silo_that_has_one()
    {
        for (var i = 0; i < 20; i++)
            Assert.Equal(Others[1], await PlaceAsync(new Cluster(SiloStatus.Active, [.. Others, Local]), $"g{i}", hasReplica: false, Others[1]));
    }

    [Fact]
    public async Task A_grain_is_placed_with_its_state_and_on_any_silo_when_the_leader_is_unknown()
    {
        Assert.Equal(Others[0], await PlaceWithStateAsync("g", Others[0]));
        var chosen = await Task.WhenAll(Enumerable.Range(0, 100).Select(i => PlaceWithStateAsync($"g{i}", leader: null)));
        Assert.Equal([Local, .. Others], chosen.Distinct().OrderBy(silo => silo.Endpoint.Port));
    }

    private static Task<SiloAddress> PlaceAsync(IPlacementContext context, string key, bool hasReplica = true, SiloAddress? replica = null) =>
        new LocalReplicaDirector(new Replicas(hasReplica, replica)).OnAddActivation(new ReplicatedPlacement(), Target(key), context);

    private static Task<SiloAddress> PlaceWithStateAsync(string key, SiloAddress? leader) =>
        new StateDirector(new Replicas(serve: false, leader)).OnAddActivation(new StatePlacement(), Target(key), new Cluster(SiloStatus.Active, [.. Others, Local]));

    private static PlacementTarget Target(string key) => new(GrainId.Create("t", key), [], default, 0);

    private sealed class Replicas(bool serve, SiloAddress? known) : IReplicaLocator
    {
        public bool IsHere(GrainId grain) => serve;

        public SiloAddress? FindReplica(GrainId grain, IEnumerable<SiloAddress> silos) => known;

        public SiloAddress? FindLeader(GrainId grain, IEnumerable<SiloAddress> silos) => known;
    }
}
