using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Cli;

/// <summary>Creates a <see cref="SetBackup"/>. Fetches each shard from its leader, or from another silo if that fails.</summary>
/// <param name="first">A client for the group <c>default</c> of any silo. That silo reports the shards, and the addresses of the other silos.</param>
/// <param name="request">The request for the backup of a shard.</param>
internal sealed class SetDownload(AdminClient first, AdminRequest request) : IAsyncDisposable
{
    private readonly Dictionary<string, AdminClient> _others = [];

    /// <summary>The silos that have failed. They are asked last, so that not every shard waits for them.</summary>
    private readonly HashSet<string> _failed = [];

    /// <summary>Creates the folder. It gets its name only when it is complete.</summary>
    /// <exception cref="AdminException">A shard could not be fetched. No folder was created.</exception>
    public async Task<List<RaftVerification>> RunAsync(string set, string folder, CancellationToken cancellationToken)
    {
        var cluster = (await first.AskAsync(new AdminRequest { Status = new StatusRequest() }, cancellationToken).ConfigureAwait(false)).Status;
        var map = (await first.AskAsync(new AdminRequest { Shards = new ShardsRequest() }, cancellationToken).ConfigureAwait(false)).Shards;
        var shards = map.Shards.Where(shard => shard.Name[..shard.Name.LastIndexOf('.')] == set).ToList();
        if (shards.Count == 0)
            throw new ArgumentException($"The silo has no shard set '{set}'. 'orleans-replication shards' shows all shards.");
        _failed.UnionWith(cluster.Groups[0].Members.Select(silo => silo.PeerId).Except(map.Silos));

        using var scratch = new ScratchSpace(Path.GetDirectoryName(Path.TrimEndingDirectorySeparator(Path.GetFullPath(folder))));
        var unfinished = scratch.Location;
        var fetched = new List<RaftVerification>();
        foreach (var shard in shards)
            fetched.Add(await FetchAsync(cluster, shard, SetBackup.FileOf(unfinished, shard.Name), cancellationToken).ConfigureAwait(false));
        var checksums = shards.ConvertAll(shard => SetBackup.ChecksumOf(SetBackup.FileOf(unfinished, shard.Name)));
        new SetBackup(SetBackup.FormatVersion, set, shards.Count, Math.Clamp(shards.Max(shard => shard.Silos.Count), 1, 5), checksums)
            .Write(unfinished);
        DurableFile.RenameFolder(unfinished, folder);
        return fetched;
    }

    public async ValueTask DisposeAsync()
    {
        foreach (var client in _others.Values)
            await client.DisposeAsync().ConfigureAwait(false);
    }

    private async Task<RaftVerification> FetchAsync(StatusReply cluster, ShardStatus shard, string file, CancellationToken cancellationToken)
    {
        // Silos without a replica are asked too, because a replica may have moved since the start of the backup.
        var silos = cluster.Groups[0].Members.OrderBy(silo => (!shard.Silos.Contains(silo.PeerId), _failed.Contains(silo.PeerId), silo.PeerId != shard.Leader)).ToList();
        List<string> lines = [$"No backup was created, because no silo has sent shard '{shard.Name}' (state '{shard.State}')."];
        foreach (var silo in silos)
        {
            try
            {
                var client = silo.PeerId == cluster.PeerId ? first : await ConnectAsync(silo, cancellationToken).ConfigureAwait(false);
                var verified = await BackupCommand.FetchAsync(client, request, shard.Name, file, cancellationToken).ConfigureAwait(false);
                if (verified.Backup!.Index > 0)
                    return verified;
                HeldFiles.Delete(file);
                lines.Add($"{silo.PeerId}: Its replica has not received the data yet.");
            }
            catch (AdminException error)
            {
                _failed.Add(silo.PeerId);
                lines.Add($"{silo.PeerId}: {error.Message}");
                if (_others.Remove(silo.PeerId, out var broken))
                    await broken.DisposeAsync().ConfigureAwait(false);
            }
        }

        throw new AdminException(ExitCodes.Unavailable, string.Join(Environment.NewLine, lines));
    }

    private async Task<AdminClient> ConnectAsync(MemberStatus silo, CancellationToken cancellationToken)
    {
        if (_others.TryGetValue(silo.PeerId, out var client))
            return client;
        return _others[silo.PeerId] = await first.ConnectToAsync(silo, cancellationToken).ConfigureAwait(false);
    }
}
