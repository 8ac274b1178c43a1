using System.Text.RegularExpressions;
using Orleans.Configuration;
using Orleans.Replication.Model;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Cluster.Backups.Restores;

/// <summary>
/// A <see cref="RaftReplicationOptions.RestoreFrom"/> that names a backup in the silo's store: its
/// <see cref="IBackupStore.Location"/>, followed by the name of the backup.
/// </summary>
internal static partial class BackupAddress
{
    /// <remarks>A signature marks an address whose start is mistyped. As a path, it would be logged.</remarks>
    public static bool Is(string setting) =>
        (setting.Contains("://", StringComparison.Ordinal) || Signature().IsMatch(setting)) && !Path.Exists(setting);

    /// <exception cref="ReplicationConfigurationException">The address may have a secret, which logs would show.</exception>
    public static void Validate(string address)
    {
        if (address.AsSpan().ContainsAny('?', '@'))
        {
            throw new ReplicationConfigurationException(
                $"{nameof(RaftReplicationOptions)}.{nameof(RaftReplicationOptions.RestoreFrom)} has a query or a user. Write "
                + "only the address of the backup. The silo uses the credentials of its backup store.");
        }
    }

    /// <summary>Copies the backup into a file.</summary>
    /// <exception cref="ReplicationConfigurationException">The address is not in the store.</exception>
    public static async Task FetchAsync(
        string address, IBackupStore? store, string path, CancellationToken cancellationToken)
    {
        if (store is null)
        {
            throw new ReplicationConfigurationException(
                "Write a path of this machine, or give the silo its store, with AddRaftS3Backups() or AddRaftAzureBackups().");
        }

        var (place, name) = ($"{store.Location.TrimEnd('/')}/", address[(address.LastIndexOf('/') + 1)..]);
        if (name.Length == 0 || Uri.UnescapeDataString(place + name) != Uri.UnescapeDataString(address))
        {
            throw new ReplicationConfigurationException(
                $"The store of this silo has only addresses such as {place}NAME. Copy the backup there, or write a path.");
        }

        PrivateFile.CreateFolder(Path.GetDirectoryName(Path.GetFullPath(path))!);
        var file = PrivateFile.Create(path);
        await using (file.ConfigureAwait(false))
            await store.ReadAsync(name, file, cancellationToken).ConfigureAwait(false);
    }

    [GeneratedRegex("[?&](sig|X-Amz-Signature)=")]
    private static partial Regex Signature();
}
