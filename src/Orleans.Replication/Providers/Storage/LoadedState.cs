using System.Runtime.CompilerServices;
using Orleans.Replication.Providers.Storage.FailedWrites;
using Orleans.Replication.Providers.Storage.Migrations;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Storage;

/// <summary>
/// What the providers know about one state object in a grain's memory: its failed write, and its change that the caller can cancel.
/// An object that has had neither has no instance. Thread-safe.
/// </summary>
internal sealed class LoadedState<T>(IGrainState<T> value)
{
    /// <summary>Orleans creates the state objects, so they cannot have a field for this.</summary>
    private static readonly ConditionalWeakTable<IGrainState<T>, LoadedState<T>> All = [];

    // The lock guards the fields below it, and each Change.
    private readonly Lock _lock = new();
    private FailedWrite? _failure;

    /// <summary>The last change that can be cancelled, until its caller has seen it succeed.</summary>
    private Change? _change;

    public static LoadedState<T>? Find(IGrainState<T> value) => All.TryGetValue(value, out var loaded) ? loaded : null;

    public static LoadedState<T> Of(IGrainState<T> value) => All.GetOrAdd(value, static one => new(one));

    /// <summary>
    /// Call it before each read and change. A caller that has cancelled a change may use the object for another record. That record
    /// must not get the etag of the change.
    /// </summary>
    public void OnAccess(RaftGrainStorage provider, StateId state)
    {
        lock (_lock)
        {
            if (_change is not { Caller.IsCancellationRequested: true } change || (change.Provider == provider && change.State == state))
                return;
            _change = null;
            change.IsWithdrawn = true;
            if (change.NewETag is null || value.ETag != change.NewETag)
                return;
            value.ETag = change.FormerETag;
            value.RecordExists = change.HasExisted;
        }
    }

    /// <summary>Call it before the change starts. A caller that stops waiting by itself can go on before the change notices.</summary>
    public Change BeginChange(RaftGrainStorage provider, StateId state, CancellationToken caller)
    {
        lock (_lock)
            return _change = new(provider, state, caller);
    }

    /// <summary>Gives the object the etag of a stored change, also if the caller has cancelled.</summary>
    /// <param name="sentETag">The etag that the change has expected.</param>
    public void OnStored(Change change, string? sentETag, string? newETag, bool exists)
    {
        lock (_lock)
        {
            // The caller may also have set an etag itself, or through a provider of another kind.
            if (change.IsWithdrawn || (change.Caller.IsCancellationRequested && value.ETag != sentETag))
                return;
            change.FormerETag = value.ETag;
            change.HasExisted = value.RecordExists;
            change.NewETag = newETag;
            value.ETag = newETag;
            value.RecordExists = exists;
        }
    }

    /// <summary>Call it when the caller gets the success of a read, a write or a clear.</summary>
    /// <param name="change">Null for a read, and for a change that cannot be cancelled.</param>
    public void OnSuccess(Change? change)
    {
        lock (_lock)
        {
            if (_change == change)
                _change = null;
            _failure?.End();
            _failure = null;
        }
    }

    /// <summary>All failures until the next success share one result.</summary>
    public FailedWrite OnFailure(GrainId grain)
    {
        lock (_lock)
            return _failure ??= new(grain, etag => value.ETag = etag);
    }

    /// <summary>A write or a clear that its caller can cancel. The provider and the state identify its record.</summary>
    internal sealed class Change(RaftGrainStorage provider, StateId state, CancellationToken caller)
    {
        public RaftGrainStorage Provider => provider;

        public StateId State => state;

        public CancellationToken Caller => caller;

        public bool IsWithdrawn { get; set; }

        public string? NewETag { get; set; }

        public string? FormerETag { get; set; }

        public bool HasExisted { get; set; }
    }
}
