using Orleans.Replication.Groups;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Providers.States.Batches;

/// <summary>An ordinary command of a state in its <see cref="OperationQueue"/>, and the result for its caller.</summary>
/// <param name="command">Its memory belongs to the caller again as soon as it has a result.</param>
/// <param name="began">The timestamp of the call.</param>
/// <param name="cancellationToken">The caller's token.</param>
internal sealed class QueuedChange(Command command, long began, CancellationToken cancellationToken)
    : TaskCompletionSource<CommandResult>(TaskCreationOptions.RunContinuationsAsynchronously)
{
    public Command Command { get; } = command;

    public long Began => began;

    public CancellationToken Cancelled => cancellationToken;

    public int Bytes => Command.Payload.Length;

    /// <summary>True for an operation. A write and a deletion only keep their place in the order.</summary>
    public bool FitsIntoBatch { get; } = command.Payload.Span is [FieldWriter.Format, (byte)StateCommandKind.Apply, ..];

    /// <summary>How many calls its batch has answered; 1 if it has run singly.</summary>
    public int BatchCalls { get; set; } = 1;

    /// <summary>True if it counts in the <see cref="BatchRoom"/>.</summary>
    public bool HasSpace { get; set; }
}

/// <summary>Sends queued changes, and gives each the result or the error that it would get as an ordinary command.</summary>
internal sealed class BatchSender(IGroupClient group, TimeProvider time)
{
    /// <summary>Sends operations as one command.</summary>
    /// <returns>The results of the first ones; null if nothing was written, but single commands may succeed.</returns>
    /// <exception cref="ReplicationException">The error is true for each of the operations.</exception>
    public async Task<List<CommandResult>?> TrySendBatchAsync(List<QueuedChange> changes)
    {
        var first = changes[0].Command;
        var payload = StateCommand.Begin(StateCommandKind.ApplyBatch, StateCommand.Parse(first.Payload).Origin.Span);
        foreach (var change in changes)
            payload.Bytes(StateCommand.Parse(change.Command.Payload).Body.Span);
        var batch = first with { Payload = payload.WrittenMemory, Waited = time.GetElapsedTime(changes[0].Began) };
        CommandResult answer;
        try
        {
            answer = await group.ProposeAsync(batch, CancellationToken.None).ConfigureAwait(false);
        }
        catch (Exception error) when (error is OperationRejectedException or ReplicationDiskFullException or ArgumentException)
        {
            // For example, a nearly full disk still takes the operations that free space.
            return null;
        }

        payload.Dispose();
        return answer.Status == CommandStatus.Ok ? BatchRun.ResultsIn(answer) : null;
    }

    /// <summary>Gives an operation its result from a batch.</summary>
    public void Complete(QueuedChange change, in CommandResult result, int batchCalls)
    {
        change.BatchCalls = batchCalls;
        if (result.Status == CommandStatus.Failed)
            change.TrySetException(RaftErrors.Translate(CommandFailedException.Of(group.Name, result.Payload, code: 0)));
        else
            change.TrySetResult(result);
    }

    /// <summary>Sends a change as an ordinary command. Its caller gets any error.</summary>
    public async Task SendAloneAsync(QueuedChange change)
    {
        try
        {
            var command = change.Command with { Waited = time.GetElapsedTime(change.Began) };
            change.TrySetResult(await group.ProposeAsync(command, change.Cancelled).ConfigureAwait(false));
        }
        catch (Exception error)
        {
            change.TrySetException(error);
        }
    }
}
