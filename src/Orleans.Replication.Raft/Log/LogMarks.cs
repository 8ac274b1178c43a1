namespace Orleans.Replication.Raft.Log;

/// <summary>
/// Saves that a new member has begun to vote, and to acknowledge entries. It must do so before its first answer, or it
/// would take a lost log for a new one (SAFETY 10). A failure is final for this log, like a failed flush (SAFETY 9).
/// </summary>
internal sealed class LogMarks(Action? beginVote, Action? beginLog)
{
    private readonly Lock _saving = new();
    private volatile Action? _beginVote = beginVote;
    private volatile Action? _beginLog = beginLog;
    private volatile Exception? _failure;

    public bool HasVoteBegun => _beginVote is null;

    public bool HasLogBegun => _beginLog is null;

    /// <summary>Returns when the marks are on disk, also if another thread is saving them.</summary>
    /// <param name="hasEntries">False if only a vote is acknowledged.</param>
    public void Save(bool hasEntries)
    {
        if (HasVoteBegun && (HasLogBegun || !hasEntries) && _failure is null)
            return;
        lock (_saving)
        {
            RequireNoFailure();
            try
            {
                _beginVote?.Invoke();
                _beginVote = null;
                if (!hasEntries)
                    return;
                _beginLog?.Invoke();
                _beginLog = null;
            }
            catch (Exception error)
            {
                _failure = error;
                throw;
            }
        }
    }

    /// <exception cref="IOException">A mark could not be saved.</exception>
    public void RequireNoFailure()
    {
        if (_failure is { } failure)
            throw new IOException($"The log accepts no more writes. {failure.Message}", failure);
    }
}
