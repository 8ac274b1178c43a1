using System.Collections.Concurrent;
using Orleans.Journaling;

namespace Orleans.Replication.Journaling;

/// <summary>
/// Makes a listing wait for the shards of durable jobs that this process is creating. Orleans creates such a journal, reads
/// it, and only then notes that it is open. If its periodic search finds the journal in between, it opens a second copy and
/// runs that one. The jobs that it adds to the first copy then do not run before a restart.
/// </summary>
/// <remarks>An entry ends with the first write of its journal, or at a time limit.</remarks>
internal sealed class NewJobShards(TimeProvider time)
{
    private const string Prefix = "jobs/shards/";

    /// <summary>Ends the wait for a creation that has failed.</summary>
    private static readonly TimeSpan TimeToOpen = TimeSpan.FromMinutes(1);

    /// <summary>Ends the wait for a shard that gets no job. Orleans needs no further request after its read.</summary>
    private static readonly TimeSpan TimeAfterRead = TimeSpan.FromSeconds(2);

    private readonly ConcurrentDictionary<string, TaskCompletionSource> _opening = new(StringComparer.Ordinal);

    /// <summary>Call this before the request, because a listing may find the journal before the answer arrives.</summary>
    public void OnCreating(JournalId id)
    {
        if (id.Value.StartsWith(Prefix, StringComparison.Ordinal)
            && _opening.TryAdd(id.Value, new(TaskCreationOptions.RunContinuationsAsynchronously)))
        {
            _ = EndAfterAsync(id, TimeToOpen);
        }
    }

    public void OnRead(JournalId id) => _ = EndAfterAsync(id, TimeAfterRead);

    public void End(JournalId id)
    {
        if (_opening.TryRemove(id.Value, out var opened))
            opened.SetResult();
    }

    public Task WaitAsync(string id, CancellationToken cancellationToken) =>
        _opening.TryGetValue(id, out var opened) ? opened.Task.WaitAsync(cancellationToken) : Task.CompletedTask;

    private async Task EndAfterAsync(JournalId id, TimeSpan limit)
    {
        if (!_opening.TryGetValue(id.Value, out var opened))
            return;
        await opened.Task.WaitAsync(limit, time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        End(id);
    }
}
