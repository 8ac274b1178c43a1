using Google.Protobuf;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Groups;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Cluster.Administration;

/// <summary>Knows the records that keep the keys of deleted states for a while. They are in a higher layer.</summary>
internal interface IDeletedKeys
{
    /// <summary>Removes those records that the replica has now.</summary>
    /// <exception cref="IOException">Some of them must stay for now.</exception>
    Task PurgeAsync(RaftGroup group, CancellationToken cancellationToken);
}

/// <summary>
/// Removes deleted and replaced values from the files of all silos. It takes one silo at a time, so that the others keep their speed.
/// </summary>
internal sealed class ClusterCompaction(
    ILocalReplicas host, ISiloTransport transport, IDeletedKeys keys, KnownSets sets, IOptions<RaftReplicationOptions> options,
    [SiloClock] TimeProvider time)
{
    /// <summary>A merge can take hours, so the caller receives empty responses meanwhile.</summary>
    private static readonly TimeSpan SignOfLife = TimeSpan.FromSeconds(1);

    private static readonly TimeSpan MaxSilence = TimeSpan.FromSeconds(60);

    public async Task<CompactReply> AnswerAsync(RpcCall<AdminResponse> call, CompactRequest request, CancellationToken cancellationToken)
    {
        var compacting = CompactAsync(request, cancellationToken);
        while (await Task.WhenAny(compacting, Task.Delay(SignOfLife, time, CancellationToken.None)).ConfigureAwait(false) != compacting)
            await call.SendAsync(new AdminResponse { Chunk = ByteString.Empty }).ConfigureAwait(false);
        return await compacting.ConfigureAwait(false);
    }

    private async Task<CompactReply> CompactAsync(CompactRequest request, CancellationToken cancellationToken)
    {
        List<string> others = request.OnlyHere ? []
            : [.. host.GetGroup(ReplicationGroups.Default).GetStatus().Members.Select(silo => silo.Id).Where(id => id != host.PeerId)];
        if (request.OnlyPrepares || !request.OnlyHere)
        {
            var preparing = new CompactRequest { Group = request.Group, OnlyHere = true, OnlyPrepares = true };
            await Task.WhenAll([
                .. GroupsOf(request.Group).Select(group => ReleaseResultsAsync(group, cancellationToken)),
                .. others.Select(silo => AskAsync(silo, preparing, cancellationToken))]).ConfigureAwait(false);
        }

        if (request.OnlyPrepares)
            return new CompactReply();
        var reply = new CompactReply { Silos = { await CompactHereAsync(request.Group, cancellationToken).ConfigureAwait(false) } };
        var merging = new CompactRequest { Group = request.Group, OnlyHere = true };
        foreach (var silo in others)
            reply.Silos.Add(await AskAsync(silo, merging, cancellationToken).ConfigureAwait(false));
        return reply;
    }

    private List<RaftGroup> GroupsOf(string name) =>
        [.. host.Groups.Where(group => name.Length == 0 || group.Name == name || group.Replica?.Options.Set == name)];

    /// <summary>
    /// A group stores the results of a silo's last writes for a retry, and they may contain a removed value. The next command of
    /// that silo deletes them (SAFETY 7). So this sends one that changes nothing.
    /// </summary>
    private static async Task ReleaseResultsAsync(RaftGroup group, CancellationToken cancellationToken)
    {
        try
        {
            await group.ProposeAsync(HoldTable.End("compaction"), cancellationToken).ConfigureAwait(false);
        }
        catch (RaftException)
        {
            // The space must return without a leader too. The second round reports a group that has none.
        }
    }

    private async Task<SiloCompaction> CompactHereAsync(string name, CancellationToken cancellationToken)
    {
        var result = new SiloCompaction { Silo = host.PeerId };
        var groups = GroupsOf(name);
        await Task.WhenAll(groups.Select(group => TryAsync(() => CatchUpAsync(group, cancellationToken)))).ConfigureAwait(false);
        foreach (var merge in groups.ConvertAll(group => MergeAsync(group, cancellationToken)))
            await TryAsync(() => CountAsync(merge)).ConfigureAwait(false);

        // All groups share the log, and "default" never leaves a silo.
        if (groups.Count > 0)
            await TryAsync(() => host.GetGroup(ReplicationGroups.Default).PurgeLogAsync(cancellationToken)).ConfigureAwait(false);
        if (DescribeCopies(name) is { } copies)
            result.Problem = $"{result.Problem} {copies}".TrimStart();
        return result;

        async Task CountAsync(Task<(long Before, long After)> merge)
        {
            var (before, after) = await merge.ConfigureAwait(false);
            result.Groups++;
            result.BytesBefore += before;
            result.BytesAfter += after;
        }

        async Task TryAsync(Func<Task> step)
        {
            try
            {
                await step().ConfigureAwait(false);
            }
            catch (Exception error) when (error is RaftException or IOException)
            {
                result.Problem = error.Message;
            }
        }
    }

    private string? DescribeCopies(string name)
    {
        // The folder of a shard can exist for a moment without its replica.
        var copies = FormerCopies.Find(options.Value.DataDirectory, name, group => host.Find(group) is not null || sets.IsShard(group));
        return copies.Count == 0
            ? null
            : $"These former copies may still have deleted values: {string.Join(", ", copies.Select(copy => $"'{copy}'"))}. "
                + "A running backup deletes its own. Delete the others if you no longer need them. Then repeat the command.";
    }

    /// <summary>A replica that lags behind a deletion would keep the value. A feed would keep the key.</summary>
    private async Task CatchUpAsync(RaftGroup group, CancellationToken cancellationToken)
    {
        var isShard = group.Replica?.Options.Set is not null;
        try
        {
            await group.ReadBarrierAsync(cancellationToken).ConfigureAwait(false);
            await keys.PurgeAsync(group, cancellationToken).ConfigureAwait(false);
        }
        catch (RaftException error)
        {
            if (!HasMoved(group, isShard))
                throw new IOException($"The replica of group '{group.Name}' may lack recent deletions. {error.Message}", error);
        }
    }

    private bool HasMoved(RaftGroup group, bool isShard) => host.Find(group.Name) != group || (isShard && group.HasLeft);

    private async Task<(long Before, long After)> MergeAsync(RaftGroup group, CancellationToken cancellationToken)
    {
        var isShard = group.Replica?.Options.Set is not null;
        try
        {
            return await group.CompactAsync(cancellationToken).ConfigureAwait(false);
        }
        catch (GroupUnavailableException) when (HasMoved(group, isShard))
        {
            // The shard has moved to another silo. The deletion of the replica gives all its space back.
            return default;
        }
    }

    private async Task<SiloCompaction> AskAsync(string silo, CompactRequest part, CancellationToken cancellationToken)
    {
        using var silence = new CancellationTokenSource(MaxSilence, time);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(silence.Token, cancellationToken);
        try
        {
            var request = new AdminRequest { Compact = part };
            var response = await transport.SendToSiloAsync(silo, request, () => silence.CancelAfter(MaxSilence), either.Token)
                .ConfigureAwait(false);
            return response.Compact?.Silos.FirstOrDefault() ?? new() { Silo = silo, Problem = response.Failure?.Message ?? "Unknown answer." };
        }
        catch (Exception error) when (error is IOException or InvalidDataException or ObjectDisposedException or OperationCanceledException)
        {
            cancellationToken.ThrowIfCancellationRequested();
            return new() { Silo = silo, Problem = $"It does not answer: {error.Message}" };
        }
    }
}
