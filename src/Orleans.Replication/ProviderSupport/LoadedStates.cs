using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Internals;
using Orleans.Replication.Raft;
using Orleans.Runtime;

namespace Orleans.Replication.ProviderSupport;

/// <summary>Reads the record of a grain's state, linearizably.</summary>
internal delegate ValueTask<StateRecord?> StateFinder(GrainId grain, string stateName, CancellationToken cancellationToken);

/// <summary>
/// Remembers the states that an activation has loaded at its start, to tell whether another one has written them since.
/// Later reads do not count: the grain has resumed only the subscriptions that it found at its start.
/// The list is a component of the activation, and ends with it. Only a silo with Raft streams has this service.
/// </summary>
internal sealed class LoadedStates(IGrainContextAccessor contexts, LocalActivations activations, InternalParts parts)
{
    private readonly bool _hasParts = parts.Has(LocalActivations.Parts);

    /// <summary>
    /// True if a stored version comes neither from the activation's start nor from its own successful writes.
    /// Call it in a turn of that activation.
    /// </summary>
    public static async Task<bool> IsOutdatedAsync(IGrainContext activation)
    {
        for (var state = activation.GetComponent<Loaded>(); state is not null; state = state.Next)
        {
            var stored = await state.Find(activation.GrainId, state.Name, CancellationToken.None).ConfigureAwait(true);

            // The stored version may come from an own write that has not returned yet.
            await state.Operation.ConfigureAwait(
                ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
            if (stored?.Version > state.Version)
                return true;
        }

        return false;
    }

    /// <summary>Notes a read that has just begun. Only the first one of a starting activation counts.</summary>
    public Task NoteRead<T>(StateFinder find, GrainId grain, string name, IGrainState<T> value, Task read)
    {
        if (ActivationOf(grain) is not { } activation || Find(activation, find, name) is not null
            || !activations.IsStarting(activation))
            return read;
        var state = new Loaded(find, name, activation.GetComponent<Loaded>());
        activation.SetComponent(state);
        return state.Operation = state.FollowAsync(read, value);
    }

    /// <summary>Notes a write or a clear that has just begun.</summary>
    /// <param name="etag">The etag that the value had before.</param>
    public Task NoteChange<T>(StateFinder find, GrainId grain, string name, IGrainState<T> value, string? etag, Task change)
    {
        // With a higher etag, the grain has read the version of another writer, and builds on it.
        if (ActivationOf(grain) is not { } activation || Find(activation, find, name) is not { } state
            || VersionOf(etag) > state.Version)
            return change;
        return state.Operation = state.FollowAsync(change, value);
    }

    private static long? VersionOf(string? etag) => etag is null ? 0 : VersionETag.TryParse(etag, out var known) ? known : null;

    private static Loaded? Find(IGrainContext activation, StateFinder find, string name)
    {
        var state = activation.GetComponent<Loaded>();
        while (state is not null && (state.Name != name || state.Find != find))
            state = state.Next;
        return state;
    }

    private IGrainContext? ActivationOf(GrainId grain) =>
        _hasParts && contexts.GrainContext is { GrainInstance: IGrain } current && current.GrainId == grain ? current : null;

    private sealed class Loaded(StateFinder find, string name, Loaded? next)
    {
        public StateFinder Find => find;

        public string Name => name;

        public Loaded? Next => next;

        /// <summary>The last one that can raise the <see cref="Version"/>.</summary>
        public Task Operation { get; set; } = Task.CompletedTask;

        /// <summary>The highest that the activation has loaded or written itself; null while it is unknown.</summary>
        public long? Version { get; private set; }

        public async Task FollowAsync<T>(Task operation, IGrainState<T> value)
        {
            await operation.ConfigureAwait(false);
            if (VersionOf(value.ETag) is { } version)
                Version = Math.Max(Version ?? 0, version);
        }
    }
}
