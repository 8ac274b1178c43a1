using System.Runtime.CompilerServices;
using Orleans.Replication.Providers.Storage.Migrations;

namespace Orleans.Replication.Providers.Storage;

/// <summary>
/// Gives a state object its new etag when a change ends, also if the caller has cancelled. But such a caller may use the
/// object for another record meanwhile. That record must not get the etag. Thread-safe.
/// </summary>
/// <param name="provider">With <paramref name="state"/>, it identifies the record of the change.</param>
/// <param name="caller">The caller's token.</param>
internal sealed class ETagUpdate<T>(RaftGrainStorage provider, StateId state, IGrainState<T> value, CancellationToken caller)
{
    /// <summary>
    /// The last change of each object, in any provider, until its caller has seen it succeed. Otherwise an entry ends with
    /// its object, or when it is replaced or withdrawn.
    /// </summary>
    private static readonly ConditionalWeakTable<IGrainState<T>, ETagUpdate<T>> Last = [];

    // The lock guards the fields below it.
    private readonly Lock _lock = new();
    private bool _isWithdrawn;
    private string? _newETag;
    private string? _formerETag;
    private bool _hasExisted;

    /// <summary>Call it before each read and change. Withdraws a cancelled change of another record from the object.</summary>
    public static void OnAccess(RaftGrainStorage provider, StateId state, IGrainState<T> value)
    {
        if (Last.TryGetValue(value, out var update) && update.IsCancelledForOther(provider, state))
            update.Withdraw();
    }

    /// <summary>Call it before the change starts. A caller that stops waiting by itself can go on before the change notices.</summary>
    public void Begin() => Last.AddOrUpdate(value, this);

    /// <summary>Call it when the caller gets the success of the change.</summary>
    public void End()
    {
        if (Last.TryGetValue(value, out var last) && last == this)
            Last.Remove(value);
    }

    /// <param name="sentETag">The etag that the change has expected.</param>
    public void Apply(string? sentETag, string? newETag, bool exists)
    {
        lock (_lock)
        {
            // The caller may also have set an etag itself, or through a provider of another kind.
            if (_isWithdrawn || (caller.IsCancellationRequested && value.ETag != sentETag))
                return;
            _formerETag = value.ETag;
            _hasExisted = value.RecordExists;
            _newETag = newETag;
            value.ETag = newETag;
            value.RecordExists = exists;
        }
    }

    private bool IsCancelledForOther(RaftGrainStorage otherProvider, StateId otherState) =>
        caller.IsCancellationRequested && (provider != otherProvider || state != otherState);

    private void Withdraw()
    {
        End();
        lock (_lock)
        {
            _isWithdrawn = true;
            if (_newETag is null || value.ETag != _newETag)
                return;
            value.ETag = _formerETag;
            value.RecordExists = _hasExisted;
        }
    }
}
