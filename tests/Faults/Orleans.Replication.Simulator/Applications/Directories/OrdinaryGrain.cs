using Orleans.Placement;
using Orleans.Runtime.Placement;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>A grain of the default directory. It has one state, does not interleave, and reads from memory.</summary>
internal interface IListGrain : IGrainWithStringKey
{
    /// <summary>Appends a number with one write, and returns all numbers.</summary>
    Task<int[]> Add(int number);

    Task<int[]> Read();

    Task Migrate(SiloAddress target);

    Task Leave();
}

/// <summary>The grain with an <see cref="IPersistentState{TState}"/>.</summary>
internal interface IOrdinary : IListGrain
{
    /// <summary>Appends a number, which is saved only at the deactivation.</summary>
    Task Note(int number);

    Task Clear();

    Task<SiloAddress> Where();

    /// <summary>Migrates the grain with a deactivation that takes some time.</summary>
    Task MigrateSlowly(SiloAddress target, TimeSpan duration);

    /// <summary>Appends a number, and never saves it by itself.</summary>
    Task Remember(int number);

    /// <summary>Reads the stored numbers again.</summary>
    Task<int[]> Reload();

    /// <summary>Begins a change, and cancels it after some time. Returns false if the change has ended before.</summary>
    Task<bool> Cancel(OrdinaryChange change, TimeSpan after);

    /// <summary>Removes the reminder. Returns false if the grain has none.</summary>
    Task<bool> Forget();

    /// <summary>Appends a number each minute.</summary>
    Task Remind();
}

internal enum OrdinaryChange
{
    Write,
    Clear,
    Reminder,
}

[RandomPlacement]
internal sealed class OrdinaryGrain([PersistentState("numbers", OrdinaryGrain.Provider)] IPersistentState<Numbers> state)
    : Grain, IOrdinary, IRemindable
{
    public const string Provider = "ordinary";

    private bool _hasNotes;
    private TimeSpan _deactivationTime;

    public override Task OnDeactivateAsync(DeactivationReason reason, CancellationToken cancellationToken) =>
        _hasNotes ? SaveAsync() : Task.Delay(_deactivationTime, CancellationToken.None);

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

    public Task MigrateSlowly(SiloAddress target, TimeSpan duration)
    {
        _deactivationTime = duration;
        return Migrate(target);
    }

    public Task Leave()
    {
        DeactivateOnIdle();
        return Task.CompletedTask;
    }

    public Task Remember(int number)
    {
        state.State.All.Add(number);
        return Task.CompletedTask;
    }

    public async Task<int[]> Reload()
    {
        await state.ReadStateAsync();
        return [.. state.State.All];
    }

    public async Task<bool> Cancel(OrdinaryChange change, TimeSpan after)
    {
        using var patience = new CancellationTokenSource(after);
        var changing = change switch
        {
            OrdinaryChange.Write => state.WriteStateAsync(patience.Token),
            OrdinaryChange.Clear => state.ClearStateAsync(patience.Token),
            _ => this.RegisterOrUpdateReminder("tick", Seconds(60), Seconds(60), patience.Token),
        };
        try
        {
            await changing;
            return false;
        }
        catch (OperationCanceledException)
        {
            return true;
        }
    }

    public async Task<bool> Forget()
    {
        if (await this.GetReminder("tick") is not { } reminder)
            return false;
        await this.UnregisterReminder(reminder);
        return true;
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
