using System.Threading.Channels;
using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Raft.Proposals;

/// <summary>
/// The commands that wait for the leader's loop, in the order of their arrival. The loop sees a command when its records, and
/// those of all earlier commands, are in memory. Normally that is at once. Any thread may write; one reads.
/// </summary>
/// <param name="prefetch">Null to read nothing ahead.</param>
/// <param name="onReady">Called for each command that the loop can now see. Must not block.</param>
internal sealed class PrefetchQueue(CommandPrefetch? prefetch, Action onReady) : ChannelReader<IProposal>
{
    private readonly Lock _gate = new();

    // Each command passes these three in turn. The owner limits their total size.
    private readonly Queue<IProposal> _arrived = [];
    private readonly Queue<(IProposal Proposal, Task Done, int Records)> _reading = [];
    private readonly Channel<(IProposal Proposal, int Records)> _ready =
        Channel.CreateUnbounded<(IProposal, int)>(new() { SingleReader = true });

    /// <summary>
    /// The records of the commands in the last two queues. Their limit keeps a backlog from overrunning the cache.
    /// </summary>
    private int _recordsAhead;
    private bool _isClosed;

    /// <returns>False if the queue is closed.</returns>
    public bool TryWrite(IProposal proposal)
    {
        lock (_gate)
        {
            if (_isClosed)
                return false;
            _arrived.Enqueue(proposal);
            Advance();
            return true;
        }
    }

    /// <summary>Accepts no more commands. All waiting ones can be read at once.</summary>
    public void Close()
    {
        lock (_gate)
        {
            _isClosed = true;
            foreach (var proposal in _reading.Select(item => item.Proposal).Concat(_arrived))
                _ready.Writer.TryWrite((proposal, 0));
            _reading.Clear();
            _arrived.Clear();
            _ready.Writer.TryComplete();
        }
    }

    public override bool TryRead(out IProposal item)
    {
        var isFound = _ready.Reader.TryRead(out var first);
        if (first.Records > 0)
            Continue(usedRecords: first.Records);
        item = first.Proposal;
        return isFound;
    }

    public override bool TryPeek(out IProposal item)
    {
        var isFound = _ready.Reader.TryPeek(out var first);
        item = first.Proposal;
        return isFound;
    }

    public override ValueTask<bool> WaitToReadAsync(CancellationToken cancellationToken = default) =>
        _ready.Reader.WaitToReadAsync(cancellationToken);

    private void Continue(int usedRecords)
    {
        lock (_gate)
        {
            _recordsAhead -= usedRecords;
            Advance();
        }
    }

    private void Advance()
    {
        while (_recordsAhead < (prefetch?.MaxRecords ?? 1) && _arrived.TryDequeue(out var next))
        {
            var (done, records) = prefetch?.Start(next.Encoded) ?? (Task.CompletedTask, 0);
            _recordsAhead += records;
            _reading.Enqueue((next, done, records));
            if (!done.IsCompleted)
                done.ConfigureAwait(false).GetAwaiter().UnsafeOnCompleted(() => Continue(usedRecords: 0));
        }

        while (_reading.TryPeek(out var first) && first.Done.IsCompleted)
        {
            _reading.Dequeue();
            _ready.Writer.TryWrite((first.Proposal, first.Records));
            onReady();
        }
    }
}
