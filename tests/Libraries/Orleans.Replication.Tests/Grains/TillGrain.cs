using Orleans.Concurrency;
using Orleans.Placement;
using Orleans.Replication.Tests.Cluster.Shards;
using Orleans.Replication.Tests.Providers.Storage;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Grains;

/// <summary>An ordinary grain with persistent state, placed with it.</summary>
public interface ITillGrain : IGrainWithStringKey
{
    /// <summary>Adds one, and returns the new amount. The grain calls itself for it, so a call that comes in while this one runs must be served.</summary>
    Task<int> DepositAsync();

    /// <summary>The amount, as this activation knows it.</summary>
    Task<int> GetAsync();

    /// <summary>The silo of the activation.</summary>
    Task<SiloAddress> WhereAsync();
}

/// <inheritdoc cref="ITillGrain"/>
[PlaceWithState(ShardSilos.Set)]
public class TillGrain([PersistentState("till")] IPersistentState<Vault> till, ILocalSiloDetails silo) : Grain, ITillGrain
{
    /// <inheritdoc/>
    public async Task<int> DepositAsync()
    {
        till.State.Amount++;
        await till.WriteStateAsync();
        using var reentrancy = RequestContext.AllowCallChainReentrancy();
        return await this.AsReference<ITillGrain>().GetAsync();
    }

    /// <inheritdoc/>
    public Task<int> GetAsync() => Task.FromResult(till.State.Amount);

    /// <inheritdoc/>
    public Task<SiloAddress> WhereAsync() => Task.FromResult(silo.SiloAddress);
}

/// <summary>Runs several calls at the same time, so it never migrates by itself.</summary>
[PlaceWithState(ShardSilos.Set), Reentrant]
public sealed class ReentrantTillGrain([PersistentState("till")] IPersistentState<Vault> till, ILocalSiloDetails silo) : TillGrain(till, silo);

/// <summary>Must never migrate by itself.</summary>
[PlaceWithState(ShardSilos.Set), Immovable]
public sealed class ImmovableTillGrain([PersistentState("till")] IPersistentState<Vault> till, ILocalSiloDetails silo) : TillGrain(till, silo);
