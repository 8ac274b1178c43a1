using System.Globalization;
using System.Text;
using Orleans.Replication.Cluster.Backups.Restores;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Backups;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Cli;

/// <summary>
/// Restores one silo's share of a <see cref="SetBackup"/>. The shares depend only on the backup and the list of silos, so all silos calculate the same ones. The shard map takes them over after the start.
/// All checks run before the first change. An interrupted restore can be repeated.
/// </summary>
/// <param name="folder">The backup.</param>
/// <param name="options">The settings. <see cref="RaftRestoreOptions.Voters"/> lists all silos.</param>
internal sealed class SetRestore(string folder, RaftRestoreOptions options)
{
    private readonly string _data = options.DataDirectory;
    private readonly List<string> _silos = [.. options.Voters.Order(StringComparer.Ordinal)];

    /// <exception cref="ArgumentException">An option is invalid.</exception>
    /// <exception cref="RaftStorageException">The backup is damaged, or the data folder cannot be used.</exception>
    public async Task<SetRestoreResult> RunAsync(CancellationToken cancellationToken)
    {
        if (!_silos.Contains(options.Member) || _silos.Distinct().Count() < _silos.Count)
            throw new ArgumentException($"--silos must list each silo once, including this one ({options.Member}).");
        if (options.Incarnation is { } name && !Incarnation.IsName(name))
            throw new ArgumentException($"'{name}' is not a valid incarnation. Use 1 to 64 letters, digits or '-'.");

        DataFolderVersion.RequireKnown(_data);

        // A running silo may have no shards, but it always locks the group 'default'.
        using var held = GroupFolder.Exists(_data, "default") ? HeldFolder.Take(_data, "default") : null;
        var (backup, cluster) = await VerifyAsync(cancellationToken).ConfigureAwait(false);
        if (held is not null && MembersFile.Read(held.Members) is { } owner && owner.Cluster != cluster)
            throw new RaftStorageException($"'{_data}' belongs to cluster '{owner.Cluster}', not to '{cluster}', and nothing was restored. To use this backup there, add --cluster {owner.Cluster}.");

        RequireNoOtherShards(backup);
        var incarnation = options.Incarnation ?? Incarnation.Of(Encoding.UTF8.GetBytes(string.Concat(backup.Checksums)), _silos);
        var shards = Enumerable.Range(0, backup.Count).Select(
            i => (Name: SetBackup.GroupOf(backup.Set, i), Voters: ClusterRestore.VotersOf(_silos, i, backup.Replicas))).ToList();
        var pending = shards.FindAll(shard => !IsDone(shard.Name, shard.Voters, cluster, incarnation));

        // A silo that was started before its restore may have received replicas of restored shards. Their groups count on them.
        pending.RemoveAll(shard => !shard.Voters.Contains(options.Member) && GroupRestore.ReadIncarnation(GroupFolder.PathOf(_data, shard.Name)) == incarnation);
        var completed = RestoredSet.Read(_data, backup.Set)?.Incarnations ?? [];
        if (pending.Count > 0 && completed.Contains(incarnation))
        {
            throw new RaftStorageException(
                $"The restore with the incarnation '{incarnation}' is already complete on this silo, and nothing was changed. To restore the backup again, add --incarnation with a new name on all silos.");
        }

        foreach (var shard in pending)
            GroupRestore.RequireRoom(GroupFolder.PathOf(_data, shard.Name), incarnation, options.ReplaceExisting);

        // The folders of shards that other silos get are moved aside too. Otherwise, the former groups could continue with them.
        new RestoredSet(backup.Count, IsComplete: false, completed).Write(_data, backup.Set);
        var movedTo = pending.Select(shard => GroupRestore.MakeRoom(GroupFolder.PathOf(_data, shard.Name), incarnation, options.ReplaceExisting)).OfType<string>().ToList();
        foreach (var (group, voters) in pending.Where(shard => shard.Voters.Contains(options.Member)))
        {
            var one = new RaftRestoreOptions { DataDirectory = _data, Member = options.Member, Voters = voters, Cluster = cluster, Incarnation = incarnation };
            await RaftBackup.RestoreAsync(SetBackup.FileOf(folder, group), one, cancellationToken).ConfigureAwait(false);
        }

        new RestoredSet(backup.Count, IsComplete: true, [.. completed.Union([incarnation])]).Write(_data, backup.Set);
        return new(backup.Set, incarnation, [.. shards.Where(shard => shard.Voters.Contains(options.Member)).Select(shard => shard.Name)], movedTo);
    }

    private async Task<(SetBackup Backup, string Cluster)> VerifyAsync(CancellationToken cancellationToken)
    {
        var files = await SetBackup.VerifyAsync(folder, _data, cancellationToken).ConfigureAwait(false);
        var problems = files.SelectMany(file => file.Result.Problems, (file, problem) => $"{Environment.NewLine}{file.What}: {problem}").ToList();
        return problems.Count == 0
            ? (SetBackup.Read(folder)!, options.Cluster ?? files[0].Result.Backup!.Cluster)
            : throw new RaftStorageException($"The backup '{folder}' is incomplete or damaged, and nothing was restored from it.{string.Concat(problems)}");
    }

    /// <summary>Refuses a backup with fewer shards than the set on this silo. Ignores restored folders that were never opened: they may come from a wrong backup.</summary>
    private void RequireNoOtherShards(SetBackup backup)
    {
        var groups = new DirectoryInfo(GroupFolder.GroupsIn(_data));
        var prefix = backup.Set + ".";
        foreach (var name in (groups.Exists ? groups.GetDirectories() : []).Select(group => group.Name).Where(name => name.StartsWith(prefix, StringComparison.Ordinal)))
        {
            if (int.TryParse(name.AsSpan(prefix.Length), CultureInfo.InvariantCulture, out var shard) && shard >= backup.Count
                && GroupFolder.FindRestored(_data, name) is not { IsUnopened: true })
            {
                throw new RaftStorageException(
                    $"The backup has only {backup.Count} shards, but this silo has shard '{name}'. Nothing was restored. Use a backup of the current set, or restore into empty data folders.");
            }
        }
    }

    /// <summary>True if an earlier run has restored the shard in the same way, and the replica has never taken part in its group.</summary>
    /// <remarks>A name from the operator does not identify the backup, so the folder could have other data.</remarks>
    private bool IsDone(string group, IReadOnlyList<string> voters, string cluster, string incarnation) =>
        options.Incarnation is null && GroupFolder.FindRestored(_data, group) is { IsUnopened: true } found
        && (found.Incarnation, found.Cluster, found.Member) == (incarnation, cluster, options.Member) && found.Voters.SequenceEqual(voters);
}

/// <summary>The result of a <see cref="SetRestore"/>.</summary>
/// <param name="Set">The name of the set.</param>
/// <param name="Incarnation">The new incarnation of all shards.</param>
/// <param name="Shards">This silo's share of the shards.</param>
/// <param name="MovedTo">The new paths of the previous shard folders.</param>
internal sealed record SetRestoreResult(string Set, string Incarnation, IReadOnlyList<string> Shards, IReadOnlyList<string> MovedTo);
