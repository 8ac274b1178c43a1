using Orleans.Replication.Groups.Catalog;
using Orleans.Runtime;

namespace Orleans.Replication.ProviderSupport;

/// <summary>A persistent state of an activation, as code outside its grain sees it. Use it only in a turn of that activation.</summary>
internal abstract class HeldState
{
    private readonly HeldState? _next;

    protected HeldState(IGrainContext activation)
    {
        _next = activation.GetComponent<HeldState>();
        activation.SetComponent(this);
    }

    protected abstract string StorageName { get; }

    protected abstract string StateName { get; }

    /// <summary>True if the next write expects a stored state. That write fails if the state has been deleted.</summary>
    protected abstract bool ExpectsRecord { get; }

    /// <summary>Returns true if an activation cannot store a deleted state again. Returns false if that is not known.</summary>
    /// <param name="provider">The provider's name in the catalog.</param>
    public static bool CannotRevive(IGrainContext activation, string provider, string stateName)
    {
        for (var state = activation.GetComponent<HeldState>(); state is not null; state = state._next)
        {
            if (state.StateName == stateName && DataNames.Of(DataNames.Storage, state.StorageName) == provider)
                return state.ExpectsRecord;
        }

        return false;
    }
}
