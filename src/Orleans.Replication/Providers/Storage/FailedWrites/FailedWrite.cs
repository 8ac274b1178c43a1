using Orleans.Runtime;

namespace Orleans.Replication.Providers.Storage.FailedWrites;

/// <summary>Notes that a state in a grain's memory may have a change that is not stored. Thread-safe.</summary>
/// <param name="setETag">Sets the etag of that state.</param>
internal sealed class FailedWrite(GrainId grain, Action<string> setETag)
{
    /// <summary>The etag of a state that must not be saved. No record has it, and a read replaces it.</summary>
    public const string ForbiddenETag = "unsaved";

    private volatile bool _isOver;
    private volatile Func<Task<bool>>? _isRefused;

    public GrainId Grain => grain;

    /// <summary>True once a read or a change of the state has succeeded.</summary>
    public bool IsOver => _isOver;

    public void End() => _isOver = true;

    /// <param name="isRefused">Checks whether the present value would get the same refusal.</param>
    public void NoteRefusal(Func<Task<bool>> isRefused) => _isRefused = isRefused;

    /// <summary>True if the state has a value that is refused for good. Call it in a turn of the grain.</summary>
    public Task<bool> HasRefusedValueAsync() => _isRefused?.Invoke() ?? Task.FromResult(false);

    public void ForbidSaves() => setETag(ForbiddenETag);
}
