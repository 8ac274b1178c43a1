using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Internals;
using Orleans.Replication.Raft;
using Orleans.Runtime;

namespace Orleans.Replication.ProviderSupport;

/// <summary>Reads the record of a grain's state, linearizably.</summary>
internal delegate ValueTask<StateRecord?> StateFinder(GrainId grain, string stateName, CancellationToken cancellationToken);

/// <summary>
/// Remembers the states that an activation has loaded at its start, to tell whether another one has written them since.
/// The list is a component of the activation, and ends with it. Only a silo with Raft streams has this service.
/// </summary>
internal sealed class LoadedStates(IGrainContextAccessor contexts, LocalActivations activations, InternalParts parts)
{
    private readonly bool _hasParts = parts.Has(LocalActivations.Parts);

    /// <summary>
    /// True if a stored state is newer than the activation's, or was so when the grain read it again.
    /// Call it in a turn of that activation.
    /// </summary>
    public static async Task<bool> IsOutdatedAsync(IGrainContext activation)
    {
        for (var state = activation.GetComponent<Loaded>(); state is not null; state = state.Next)
        {
            if (state.HasReadNewer)
                return true;

            // An own write that is under way, or has failed, may have changed the record too.
            if (state.Operation is not { IsCompletedSuccessfully: true } last)
                continue;
            var stored = await state.Find(activation.GrainId, state.Name, CancellationToken.None).ConfigureAwait(true);
            var held = 0L;
            var isKnown = state.Operation == last && (state.ETag is not { } etag || VersionETag.TryParse(etag, out held));
            if (isKnown && stored?.Version > held)
                return true;
        }

        return false;
    }

    /// <summary>
    /// Runs a read. One after the start makes the state current, but the grain has resumed only what it found at its start.
    /// </summary>
    public async Task ReadAsync<T>(StateFinder find, GrainId grain, string name, IGrainState<T> value, Func<Task> read)
    {
        var state = ActivationOf(grain) is { } activation && !activations.IsStarting(activation)
            ? Find(activation, find, name)
            : null;
        var (before, wasIdle) = (state?.ETag, state?.Operation?.IsCompleted == true);
        var operation = read();
        Note(find, grain, name, value, operation);
        await operation.ConfigureAwait(false);
        if (wasIdle && state?.Operation == operation && value.RecordExists && value.ETag != before)
            state.HasReadNewer = true;
    }

    /// <summary>Notes a read, a write or a clear that has just begun. Only those of the grain itself count.</summary>
    public void Note<T>(StateFinder find, GrainId grain, string name, IGrainState<T> value, Task operation)
    {
        if (ActivationOf(grain) is not { } activation)
            return;
        var first = activation.GetComponent<Loaded>();
        var state = Find(activation, find, name);
        if (state is Loaded<T> known)
            (known.Value, known.Operation) = (value, operation);
        else if (state is not null)
            state.Operation = null;
        else if (activations.IsStarting(activation))
            activation.SetComponent<Loaded>(new Loaded<T>(find, name, first) { Value = value, Operation = operation });
    }

    private static Loaded? Find(IGrainContext activation, StateFinder find, string name)
    {
        var state = activation.GetComponent<Loaded>();
        while (state is not null && (state.Name != name || state.Find != find))
            state = state.Next;
        return state;
    }

    private IGrainContext? ActivationOf(GrainId grain) =>
        _hasParts && contexts.GrainContext is { GrainInstance: IGrain } current && current.GrainId == grain ? current : null;

    private abstract class Loaded(StateFinder find, string name, Loaded? next)
    {
        public StateFinder Find => find;

        public string Name => name;

        public Loaded? Next => next;

        /// <summary>The one that began last; null if it has used another type, so that the etag is unknown.</summary>
        public Task? Operation { get; set; }

        public bool HasReadNewer { get; set; }

        public abstract string? ETag { get; }
    }

    private sealed class Loaded<T>(StateFinder find, string name, Loaded? next) : Loaded(find, name, next)
    {
        public required IGrainState<T> Value { get; set; }

        public override string? ETag => Value.ETag;
    }
}
