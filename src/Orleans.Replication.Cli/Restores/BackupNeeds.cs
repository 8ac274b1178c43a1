using Orleans.Replication.Cluster.Migrations;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Backups;
using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Cli;

/// <summary>Finds the old stores that a cluster would still need after the restore of one backup.</summary>
internal sealed class BackupNeeds
{
    /// <summary>The moves in that were not complete when the backup was taken.</summary>
    public IReadOnlyList<string> Moves { get; private set; } = [];

    public static void Describe(Report people, IReadOnlyList<string> moves, string indent = "")
    {
        if (moves.Count == 0)
            return;
        people.Line(
            $"{indent}NEEDS THE OLD STORE: it is from before the end of {string.Join(", ", moves)}. "
            + "Start the restored silos with the setting of that move, and keep the old store until 'stores' shows it as "
            + "complete. Or use a later backup.");
    }

    /// <summary>Verifies the backup, and sets <see cref="Moves"/>.</summary>
    public Task<RaftVerification> VerifyAsync(
        string path, string? scratch, CancellationToken cancellationToken, bool takesPoint = false) =>
        BackupFile.VerifyAsync(path, scratch, Inspect, cancellationToken, takesPoint);

    /// <summary>Looks at an unpacked group. Only <c>default</c> knows of moves.</summary>
    public void Inspect(RaftVerification group, string folder)
    {
        if (group is not { IsWhole: true, Backup.Group: ReplicationGroups.Default }
            || !group.Records.ContainsKey(CatalogTable.TableName))
            return;
        using var state = PinnedState.Open(folder);
        Moves = OldStoreNeed.Find(
            CatalogTable.Read(state.Table(CatalogTable.TableName)),
            move => MigrationTable.Read(state.Table(MigrationTable.TableName), move));
    }
}
