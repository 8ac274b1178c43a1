namespace Orleans.Replication.Raft.Proposals;

/// <summary>
/// Measures how many waiting commands the group can finish in half of their time limit. Without this limit, the commands at
/// the end of a slow queue would wait only to fail.
/// </summary>
/// <remarks>
/// There is a limit only while commands take long because they wait for each other. A slow disk or an election alone also
/// delays commands, but a shorter queue would not help them.
/// </remarks>
internal sealed class QueuePace(TimeSpan timeout, TimeProvider time)
{
    /// <summary>A command that has not waited for space sees two entries at most: the one under way, and its own.</summary>
    private const int EntriesWithoutBacklog = 2;

    private const int MinCommands = 16;

    private long _lastIndex;
    private volatile int _entries;
    private volatile int _maxCommands = int.MaxValue;

    /// <summary>The number of commands that may wait.</summary>
    public int MaxCommands => _maxCommands;

    /// <summary>Returns the place of a new command.</summary>
    /// <param name="waiting">The number of waiting commands, including the new one.</param>
    /// <param name="now">The time, in ticks of the clock.</param>
    public Place Enter(long waiting, long now)
    {
        // The queue was empty, so the last measurement may be old.
        if (waiting == 1)
            _maxCommands = int.MaxValue;
        return new Place((int)waiting, _entries, now);
    }

    /// <summary>Called when a command has its result, on the thread that applies log entries.</summary>
    /// <param name="place">The place of the command.</param>
    /// <param name="index">A number that is the same for all commands of one log entry.</param>
    public void OnApplied(in Place place, long index)
    {
        if (index == _lastIndex)
            return;
        _lastIndex = index;
        var hasWaited = unchecked(++_entries - place.Entries) > EntriesWithoutBacklog;
        var latency = time.GetElapsedTime(place.Since);
        _maxCommands = hasWaited && latency > timeout / 4
            ? (int)Math.Max(place.Waiting * (timeout / 2 / latency), MinCommands)
            : int.MaxValue;
    }

    /// <summary>The state of the queue when a command entered it.</summary>
    internal readonly record struct Place(int Waiting, int Entries, long Since);
}
