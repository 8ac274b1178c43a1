using Orleans.Placement;
using Orleans.Providers;
using Orleans.Runtime.Placement;

namespace Orleans.Replication.Simulator.Applications;

internal interface IHeir : IListGrain;

/// <summary>Like <see cref="OrdinaryGrain"/>, but it inherits its state. So Orleans' own code loads that state.</summary>
[RandomPlacement, StorageProvider(ProviderName = OrdinaryGrain.Provider)]
internal sealed class HeirGrain : Grain<Numbers>, IHeir
{
    public async Task<int[]> Add(int number)
    {
        State.All.Add(number);
        try
        {
            await WriteStateAsync();
        }
        catch
        {
            DeactivateOnIdle();
            throw;
        }

        return [.. State.All];
    }

    public Task<int[]> Read() => Task.FromResult(State.All.ToArray());

    public Task Migrate(SiloAddress target)
    {
        RequestContext.Set(IPlacementDirector.PlacementHintKey, target);
        MigrateOnIdle();
        return Task.CompletedTask;
    }

    public Task Leave()
    {
        DeactivateOnIdle();
        return Task.CompletedTask;
    }
}
