using Orleans.Configuration;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Transport;

namespace Orleans.Replication.Cluster.Discovery;

/// <summary>
/// Decides whether a silo without data may found a cluster, and explains a refusal. Each call reads the data folder, because the
/// <see cref="FoundingPermit"/> can arrive while the silo waits.
/// </summary>
internal static class FoundingGate
{
    /// <summary>Returns why the silo only joins an existing cluster; null if it may found one, and if it is a member of one.</summary>
    /// <param name="options">The silo's options.</param>
    /// <param name="isAlone">True if the silo has no other silos to wait for, so that its start fails.</param>
    public static string? FindReasonToWait(RaftReplicationOptions options, bool isAlone = false)
    {
        // In this order, because the silo becomes a member before it deletes the permit.
        var permit = new FoundingPermit(options.DataDirectory);
        if (permit.IsGiven || permit.IsMember)
            return null;
        if (SetAsideFolder.FindAll(options.DataDirectory) is [.., var former])
        {
            return $"This silo has left a cluster, so it founds no other one. Its former files are in '{former.FullName}'. If that "
                + "cluster is lost, see docs/repair/set-aside.md.";
        }

        return options.RequireExistingCluster ? Explain(options, isAlone, permit.HasExpired) : null;
    }

    private static string Explain(RaftReplicationOptions options, bool isAlone, bool hasExpired)
    {
        var folder = Path.GetFullPath(options.DataDirectory);
        var onFolder = $"orleans-replication init --data {(folder.All(IsPlain) ? folder : $"\"{folder}\"")}";
        var command = isAlone ? $"run this command, and start the silo again: {onFolder}"
            : options.Discovery is [var name, ..] ? $"start all silos, and run this once: orleans-replication init --at {Show(name)}"
            : $"run this for each silo: {onFolder}";
        var restores = !string.IsNullOrWhiteSpace(options.RestoreFrom);
        var loss = restores
            ? "If data exists that is newer than the backup, bring back its folders, and do not run 'init'."
            : "After a loss of data, bring back the data folders or restore a backup (docs/repair/restore.md), and do not run 'init'.";
        var first = restores
            ? $"To found a cluster from the backup in {nameof(options.RestoreFrom)}"
            : "At the first start of a new cluster";
        var expired = hasExpired ? " The permission in that folder is older than a day, so it has expired." : "";

        // The command comes last, because some log formats join the lines.
        return $"This silo has no data in '{folder}', and founds no cluster without a permission "
            + $"({nameof(options.RequireExistingCluster)}).{expired}\n{loss}\n{first}, {command}";
    }

    private static string Show(string name)
    {
        var (host, port) = SiloName.Parse(name);
        return host.Contains(':', StringComparison.Ordinal) ? $"[{host}]:{port}" : $"{host}:{port}";
    }

    private static bool IsPlain(char character) => char.IsAsciiLetterOrDigit(character) || character is '/' or '-' or '_' or '.';
}
