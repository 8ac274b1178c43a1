using System.Collections.Immutable;

namespace Orleans.Replication.Groups.Access;

/// <summary>
/// Orders the writes of this process to one group with its reads and watches, when different replicas may serve them.
/// With a single replica, this order needs no help.
/// </summary>
internal sealed class OwnChanges
{
    private long _last;
    private ImmutableList<Task> _starting = [];

    /// <summary>A replica with this version has all acknowledged writes of this process.</summary>
    public GroupVersion Last => new(Volatile.Read(ref _last));

    /// <summary>Completes when the watches that are starting now know their first version, or have failed.</summary>
    public Task WatchesStarted => Volatile.Read(ref _starting) is { IsEmpty: false } starting
        ? Task.WhenAll(starting)
        : Task.CompletedTask;

    /// <summary>Records a version that includes an acknowledged write.</summary>
    public void Add(GroupVersion version)
    {
        long known;
        while ((known = Volatile.Read(ref _last)) < version.Number
            && Interlocked.CompareExchange(ref _last, version.Number, known) != known)
        {
            // Another caller has set the version meanwhile.
        }
    }

    /// <summary>Delays later writes until the result is disposed, so that they cannot overtake a watch of new changes.</summary>
    public IDisposable BeginWatch()
    {
        var start = new WatchStart(this);
        ImmutableInterlocked.Update(ref _starting, static (all, added) => all.Add(added), start.Task);
        return start;
    }

    private sealed class WatchStart(OwnChanges own)
        : TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously), IDisposable
    {
        public void Dispose()
        {
            ImmutableInterlocked.Update(ref own._starting, static (all, ended) => all.Remove(ended), Task);
            TrySetResult();
        }
    }
}
