using System.Collections.Concurrent;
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
/// Only a silo with Raft streams has this service.
/// </summary>
/// <remarks>
/// A wrapper of the storage may have left the grain's turn, and the components of an activation are safe only within it.
/// So the states are found by the grain's id: a silo has one activation of a grain.
/// </remarks>
internal sealed class LoadedStates(LocalActivations activations, InternalParts parts)
{
    private readonly bool _hasParts = parts.Has(LocalActivations.Parts);

    // The first of a list of states, which all belong to one activation. It is removed when that activation ends.
    private readonly ConcurrentDictionary<GrainId, Loaded> _states = new();
    private readonly Lock _listChange = new();

    /// <summary>
    /// True if a stored version comes neither from the activation's start nor from its own successful writes.
    /// Call it in a turn of that activation.
    /// </summary>
    public async Task<bool> IsOutdatedAsync(IGrainContext activation)
    {
        for (var state = StatesOf(activation); state is not null; state = state.Next)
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
        if (!_hasParts || activations.Find(grain) is not { GrainInstance: IGrain } activation
            || Find(StatesOf(activation), find, name) is not null || !activations.IsStarting(activation))
            return read;
        var state = GetOrAdd(activation, find, name);
        if (state.Next is null)
            activation.Deactivated.ContinueWith(_ => Forget(activation), TaskScheduler.Default).Ignore();
        return state.Operation = state.FollowAsync(read, value);
    }

    /// <summary>Notes a write or a clear that has just begun.</summary>
    /// <param name="etag">The etag that the value had before.</param>
    public Task NoteChange<T>(StateFinder find, GrainId grain, string name, IGrainState<T> value, string? etag, Task change)
    {
        // With a higher etag, the grain has read the version of another writer, and builds on it.
        if (Find(_states.GetValueOrDefault(grain), find, name) is not { } state || VersionOf(etag) > state.Version)
            return change;
        return state.Operation = state.FollowAsync(change, value);
    }

    private static long? VersionOf(string? etag) => etag is null ? 0 : VersionETag.TryParse(etag, out var known) ? known : null;

    private static Loaded? Find(Loaded? first, StateFinder find, string name)
    {
        var state = first;
        while (state is not null && (state.Name != name || state.Find != find))
            state = state.Next;
        return state;
    }

    private Loaded? StatesOf(IGrainContext activation) =>
        _states.TryGetValue(activation.GrainId, out var first) && ReferenceEquals(first.Activation, activation) ? first : null;

    private Loaded GetOrAdd(IGrainContext activation, StateFinder find, string name)
    {
        lock (_listChange)
        {
            var first = StatesOf(activation);
            if (Find(first, find, name) is { } known)
                return known;
            var added = new Loaded(activation, find, name, first);
            _states[activation.GrainId] = added;
            return added;
        }
    }

    private void Forget(IGrainContext activation)
    {
        lock (_listChange)
        {
            // The entry may already belong to a successor.
            if (StatesOf(activation) is not null)
                _states.TryRemove(activation.GrainId, out _);
        }
    }

    private sealed class Loaded(IGrainContext activation, StateFinder find, string name, Loaded? next)
    {
        public IGrainContext Activation => activation;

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
