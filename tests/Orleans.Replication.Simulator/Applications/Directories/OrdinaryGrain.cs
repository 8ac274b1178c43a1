using Orleans.Placement;
using Orleans.Runtime.Placement;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>A grain of the default directory. It has one state, does not interleave, and reads from memory.</summary>
internal interface IOrdinary : IGrainWithStringKey
{
    /// <summary>Appends a number with one write, and returns all numbers.</summary>
    Task<int[]> Add(int number);

    /// <summary>Appends a number, which is saved only at the deactivation.</summary>
    Task Note(int number);

    Task<int[]> Read();

    Task Clear();

    Task<SiloAddress> Where();

    Task Migrate(SiloAddress target);

    /// <summary>Appends a number each minute.</summary>
    Task Remind();
}

[RandomPlacement]
internal sealed class OrdinaryGrain([PersistentState("numbers", OrdinaryGrain.Provider)] IPersistentState<Numbers> state)
    : Grain, IOrdinary, IRemindable
{
    public const string Provider = "ordinary";

    private bool _hasNotes;

    public override Task OnDeactivateAsync(DeactivationReason reason, CancellationToken cancellationToken) =>
        _hasNotes ? SaveAsync() : Task.CompletedTask;

    public async Task<int[]> Add(int number)
    {
        state.State.All.Add(number);
        await SaveAsync();
        return [.. state.State.All];
    }

    public Task Note(int number)
    {
        state.State.All.Add(number);
        _hasNotes = true;
        return Task.CompletedTask;
    }

    public Task<int[]> Read() => Task.FromResult(state.State.All.ToArray());

    public Task Clear() => state.ClearStateAsync();

    public Task<SiloAddress> Where() => Task.FromResult(GrainContext.Address.SiloAddress!);

    public Task Migrate(SiloAddress target)
    {
        RequestContext.Set(IPlacementDirector.PlacementHintKey, target);
        MigrateOnIdle();
        return Task.CompletedTask;
    }

    public Task Remind() => this.RegisterOrUpdateReminder("tick", Seconds(60), Seconds(60));

    public Task ReceiveReminder(string reminderName, TickStatus status) => Add(state.State.All.Count);

    private async Task SaveAsync()
    {
        try
        {
            await state.WriteStateAsync();
        }
        catch
        {
            DeactivateOnIdle();
            throw;
        }
    }
}
