using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Time;

namespace Orleans.Replication.Groups;

/// <summary>
/// Repeats a command while the group refuses it as busy. It serves writes that have no caller who could retry. Another
/// command can overtake the repeated one, so the command needs a condition of its own.
/// </summary>
internal sealed class PatientWriter(
    ShutdownLimit shutdown, IOptions<RaftReplicationOptions> options, IOptions<SiloMessagingOptions> messaging,
    [SiloClock] TimeProvider time)
{
    private static readonly Backoff Pauses = new(TimeSpan.FromMilliseconds(20), TimeSpan.FromMilliseconds(500));

    /// <summary>The time limit of a call, but at least the time that a command may wait in the queue itself.</summary>
    public TimeSpan MaxWait
    {
        get
        {
            var ticks = Math.Max(messaging.Value.ResponseTimeout.Ticks, options.Value.ProposalTimeout.Ticks);
            return TimeSpan.FromTicks(Math.Min(ticks, TimeSpan.TicksPerDay));
        }
    }

    /// <summary>
    /// Proposes the write of a grain. It waits for room only while the silo stops: thousands of grains may then save at
    /// once, and a refused save is lost.
    /// </summary>
    public ValueTask<CommandResult> SaveAsync(IGroupClient group, Command command, CancellationToken cancellationToken) =>
        shutdown.IsStopping
            ? ProposeAsync(group, command, time.GetTimestamp(), cancellationToken)
            : group.ProposeAsync(command, cancellationToken);

    /// <summary>Proposes a command, for up to <see cref="MaxWait"/> from the timestamp <paramref name="began"/>.</summary>
    /// <exception cref="ReplicationBusyException">There was no room in time. Nothing was written.</exception>
    public async ValueTask<CommandResult> ProposeAsync(
        IGroupClient group, Command command, long began, CancellationToken cancellationToken)
    {
        var pause = Pauses.First;
        while (true)
        {
            try
            {
                return await group.ProposeAsync(command, cancellationToken).ConfigureAwait(false);
            }
            catch (ReplicationBusyException) when (time.GetElapsedTime(began) + pause < MaxWait)
            {
                await Task.Delay(pause, time, cancellationToken).ConfigureAwait(false);
                pause = Pauses.After(pause);
            }
        }
    }
}
