using System.Threading.Channels;
using Orleans.Replication.Raft.Runtime;

namespace Orleans.Replication.Providers.StateRules.Triggers;

/// <summary>
/// Limits the calls of one trigger that run at once. Repeated calls get at most half of the slots, so failing grains leave
/// room for new work. Thread-safe.
/// </summary>
/// <remarks>A call may outlast its silo. Unlike a semaphore, a channel needs no disposal, so the call can still free its slot.</remarks>
internal sealed class TriggerSlots(int count)
{
    private readonly Channel<bool> _taken = Channel.CreateBounded<bool>(count);
    private readonly Channel<bool> _takenByRepeats = Channel.CreateBounded<bool>(Math.Max(count / 2, 1));

    public async ValueTask TakeAsync(bool isRepeat, CancellationToken cancellationToken)
    {
        if (isRepeat)
            await _takenByRepeats.Writer.WriteAsync(true, cancellationToken).ConfigureAwait(false);
        try
        {
            await _taken.Writer.WriteAsync(true, cancellationToken).ConfigureAwait(false);
        }
        catch (OperationCanceledException) when (isRepeat)
        {
            FreeIn(_takenByRepeats);
            throw;
        }
    }

    public void Free(bool isRepeat)
    {
        FreeIn(_taken);
        if (isRepeat)
            FreeIn(_takenByRepeats);
    }

    private static void FreeIn(Channel<bool> taken)
    {
        var wasTaken = taken.Reader.TryRead(out _);
        Invariant.Holds(wasTaken, "Only a taken slot is freed.");
    }
}
