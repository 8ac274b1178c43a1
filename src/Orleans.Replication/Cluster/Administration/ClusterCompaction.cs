using Google.Protobuf;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Cluster.Administration;

/// <summary>Merges the files of the replicas on all silos, one silo at a time, so that the others keep their speed.</summary>
internal sealed class ClusterCompaction(ILocalReplicas host, ISiloTransport transport, [SiloClock] TimeProvider time)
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
        var reply = new CompactReply { Silos = { await CompactHereAsync(request.Group, cancellationToken).ConfigureAwait(false) } };
        var others = request.OnlyHere ? [] : host.GetGroup(ReplicationGroups.Default).GetStatus().Members;
        foreach (var silo in others.Where(silo => silo.Id != host.PeerId))
            reply.Silos.Add(await AskAsync(silo.Id, request.Group, cancellationToken).ConfigureAwait(false));
        return reply;
    }

    private async Task<SiloCompaction> CompactHereAsync(string name, CancellationToken cancellationToken)
    {
        var result = new SiloCompaction { Silo = host.PeerId };
        var groups = host.Groups.Where(group => name.Length == 0 || group.Name == name || group.Replica?.Options.Set == name);
        foreach (var merge in groups.Select(group => MergeAsync(group, cancellationToken)).ToList())
        {
            try
            {
                var (before, after) = await merge.ConfigureAwait(false);
                (result.Groups, result.BytesBefore, result.BytesAfter) = (result.Groups + 1, result.BytesBefore + before, result.BytesAfter + after);
            }
            catch (Exception error) when (error is RaftException or IOException)
            {
                result.Problem = error.Message;
            }
        }

        return result;
    }

    private async Task<(long Before, long After)> MergeAsync(RaftGroup group, CancellationToken cancellationToken)
    {
        var isShard = group.Replica?.Options.Set is not null;
        try
        {
            return await group.CompactAsync(cancellationToken).ConfigureAwait(false);
        }
        catch (GroupUnavailableException) when (host.Find(group.Name) != group || (isShard && group.HasLeft))
        {
            // The shard has moved to another silo. The deletion of the replica gives all its space back.
            return default;
        }
    }

    private async Task<SiloCompaction> AskAsync(string silo, string group, CancellationToken cancellationToken)
    {
        using var silence = new CancellationTokenSource(MaxSilence, time);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(silence.Token, cancellationToken);
        try
        {
            var request = new AdminRequest { Compact = new() { Group = group, OnlyHere = true } };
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
