using Orleans.Placement;
using Orleans.Replication.Tests.Providers.Storage;

namespace Orleans.Replication.Tests.Providers.Clustering;

/// <summary>A grain that saves its state only when it is deactivated. It lives on the silo of its first caller.</summary>
public interface ISaverGrain : IGrainWithStringKey
{
    /// <summary>Activates the grain. Its deactivation is going to take this long before it saves.</summary>
    Task PrepareAsync(TimeSpan deactivationTime);

    /// <summary>Whether an earlier activation has saved its state.</summary>
    Task<bool> IsSavedAsync();
}

/// <inheritdoc cref="ISaverGrain"/>
[PreferLocalPlacement]
public sealed class SaverGrain([PersistentState("saved")] IPersistentState<Vault> state) : Grain, ISaverGrain
{
    private TimeSpan? _deactivationTime;

    /// <inheritdoc/>
    public Task PrepareAsync(TimeSpan deactivationTime)
    {
        _deactivationTime = deactivationTime;
        return Task.CompletedTask;
    }

    /// <inheritdoc/>
    public Task<bool> IsSavedAsync() => Task.FromResult(state.RecordExists);

    /// <inheritdoc/>
    public override async Task OnDeactivateAsync(DeactivationReason reason, CancellationToken cancellationToken)
    {
        if (_deactivationTime is not { } time)
            return;
        await Task.Delay(time, CancellationToken.None);
        await state.WriteStateAsync(CancellationToken.None);
    }
}
