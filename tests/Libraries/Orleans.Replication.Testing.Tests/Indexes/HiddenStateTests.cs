using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Jobs;
using Orleans.Replication.Testing.Tests.Collections;
using Orleans.Storage;
using Orleans.TestingHost;

namespace Orleans.Replication.Testing.Tests.Indexes;

/// <summary>An index, while grains get another class than the Raft provider.</summary>
[Trait("Takes", "medium")]
public sealed class HiddenStateTests
{
    private static readonly StateIndex<Member, string> ByCity = new("city", "member", "stored", member => member.City);

    private static CancellationToken Stop => TestContext.Current.CancellationToken;

    [Theory]
    [InlineData(false, "Grains get Orleans.Storage.MemoryGrainStorage in place of")]
    [InlineData(true, "as 'v2-stored' of 'member'")]
    public async Task The_queries_of_a_client_fail_if_the_states_are_certainly_elsewhere(bool renames, string reason)
    {
        await using var cluster = await StartAsync(silo => _ = renames
            ? Wrap(silo, (_, name) => $"v2-{name}")
            : silo.AddMemoryGrainStorageAsDefault());
        await cluster.Client.GetGrain<IMemberGrain>("a").Set(new() { City = "Oslo" });

        await CollectionSilo.UntilAsync(() => Task.FromResult(AlarmOf(cluster) is not null));

        var error = await Assert.ThrowsAsync<ReplicationUnavailableException>(() => QueryAsync(cluster));
        Assert.Contains(reason, error.Message, StringComparison.Ordinal);
        Assert.Contains(reason, AlarmOf(cluster), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_wrapper_that_passes_the_states_on_keeps_the_queries_and_the_health(bool knowsOnlyItsTenants)
    {
        await using var cluster = await StartAsync(silo => Wrap(silo, (grain, name) =>
            knowsOnlyItsTenants && $"{grain.Key}" != "a" ? throw new ArgumentException("An unknown tenant.") : name));
        await CollectionSilo.UntilAsync(async () => await Record.ExceptionAsync(() => QueryAsync(cluster)) is null);
        await CollectionSilo.UntilAsync(() => Task.FromResult(AlarmOf(cluster) is not null == knowsOnlyItsTenants));

        await cluster.Client.GetGrain<IMemberGrain>("a").Set(new() { City = "Oslo" });

        Assert.Equal("Oslo", Assert.Single((await QueryAsync(cluster)).Hits).Key);
        await CollectionSilo.UntilAsync(() => Task.FromResult(AlarmOf(cluster) is null));
    }

    private static Task<IndexPage<string>> QueryAsync(InProcessTestCluster cluster) =>
        cluster.Client.ServiceProvider.GetRequiredService<IStateIndexes>().QueryAsync(ByCity, new(), Stop);

    private static string? AlarmOf(InProcessTestCluster cluster) =>
        cluster.GetSiloServiceProvider().GetRequiredService<LeaderJobs>().Problem;

    private static ISiloBuilder Wrap(ISiloBuilder silo, Func<GrainId, string, string> nameOf)
    {
        var own = silo.Services.Last(service => service.ServiceType == typeof(IGrainStorage) && service.IsKeyedService);
        silo.Services.AddKeyedSingleton<IGrainStorage>(
            own.ServiceKey, (services, key) => new Wrapper((IGrainStorage)own.KeyedImplementationFactory!(services, key), nameOf));
        return silo;
    }

    private static async Task<InProcessTestCluster> StartAsync(Action<ISiloBuilder> hide)
    {
        var builder = new InProcessTestClusterBuilder(1).AddRaftReplication().ConfigureClient(client => client.AddRaftReplication());
        builder.Options.ConfigureFileLogging = false;
        var cluster = builder.ConfigureSilo((_, silo) => hide(silo.AddRaftGrainStorageAsDefault().AddStateIndex(ByCity))).Build();
        await cluster.DeployAsync();
        return cluster;
    }

    private sealed class Wrapper(IGrainStorage inner, Func<GrainId, string, string> nameOf) : IGrainStorage
    {
        public Task ReadStateAsync<T>(string stateName, GrainId grainId, IGrainState<T> grainState) =>
            inner.ReadStateAsync(nameOf(grainId, stateName), grainId, grainState);

        public Task WriteStateAsync<T>(string stateName, GrainId grainId, IGrainState<T> grainState) =>
            inner.WriteStateAsync(nameOf(grainId, stateName), grainId, grainState);

        public Task ClearStateAsync<T>(string stateName, GrainId grainId, IGrainState<T> grainState) =>
            inner.ClearStateAsync(nameOf(grainId, stateName), grainId, grainState);
    }
}
