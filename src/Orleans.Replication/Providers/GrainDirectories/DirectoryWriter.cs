using System.Collections.Concurrent;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Groups;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Providers.GrainDirectories;

/// <summary>
/// Proposes the commands of a silo's directories, and lets them wait for room in the group's queue. Orleans activates
/// and deactivates any number of grains at once. Each waiting command belongs to such a grain, or to a cleanup step.
/// </summary>
internal sealed class DirectoryWriter(
    ShutdownLimit shutdown, IOptions<RaftReplicationOptions> options, PatientWriter patient, [SiloClock] TimeProvider time)
{
    /// <summary>
    /// Each commit resumes the grains of its commands at once, on the thread pool. With thousands of them, the replica
    /// and the renewal of the lease would wait there for seconds.
    /// </summary>
    private const int MaxAtOnce = 512;

    /// <summary>The free places for commands, by the name of the group. A group without a leader delays no other.</summary>
    private readonly ConcurrentDictionary<string, SemaphoreSlim> _places = [];

    /// <summary>A quarter of the queue. The rest stays free for the lease, and for the writes of the grains.</summary>
    private int MaxCommands => Math.Clamp(options.Value.MaxQueuedProposals / 4, 1, MaxAtOnce);

    /// <summary>Proposes a command, and waits until it is applied.</summary>
    /// <exception cref="ReplicationBusyException">There was no room in time. Nothing was written.</exception>
    public async Task<CommandResult> ProposeAsync(IGroupClient group, Command command, CancellationToken cancellationToken)
    {
        var began = time.GetTimestamp();
        var places = _places.GetOrAdd(group.Name, static (_, count) => new SemaphoreSlim(count), MaxCommands);
        if (!await places.WaitAsync(0, cancellationToken).ConfigureAwait(false))
            await WaitForPlaceAsync(group, places, cancellationToken).ConfigureAwait(false);
        try
        {
            return await shutdown.LimitAsync(
                group, (patient, command, began),
                static (client, call, token) => call.patient.ProposeAsync(client, call.command, call.began, token),
                cancellationToken).ConfigureAwait(false);
        }
        finally
        {
            places.Release();
        }
    }

    private async Task WaitForPlaceAsync(IGroupClient group, SemaphoreSlim places, CancellationToken cancellationToken)
    {
        using var timeout = new CancellationTokenSource(patient.MaxWait, time);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(timeout.Token, cancellationToken);
        try
        {
            await places.WaitAsync(either.Token).ConfigureAwait(false);
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            throw new ReplicationBusyException(
                $"The grain directory has waited {patient.MaxWait} for its earlier writes to group '{group.Name}'. "
                + "Nothing was written. Retry later.");
        }
    }
}
