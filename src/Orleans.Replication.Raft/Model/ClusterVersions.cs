namespace Orleans.Replication.Raft.Model;

/// <summary>
/// The cluster versions. Each stands for a set of formats, tables and messages (docs/reference/formats.md). A member uses only
/// those of its group's version, so that older members can take part until the version has risen (SAFETY 15).
/// </summary>
internal static class ClusterVersions
{
    /// <summary>The version of folders, groups, tables and peers that state none.</summary>
    public const int Unstated = 2;

    /// <summary>
    /// The oldest version that this software speaks. An older peer is refused, and a group with an older version is raised to
    /// this one before its first command, unless an older release runs it. So no other code asks for a version up to this one.
    /// </summary>
    public const int Oldest = 9;

    /// <summary>The newest version that this software speaks.</summary>
    public const int Newest = 10;

    /// <summary>Reads a version from a message. Software of version 2 leaves the field empty.</summary>
    public static int Of(uint field) => (int)Math.Clamp(field, Unstated, int.MaxValue);

    /// <summary>Returns the reason to refuse a process; null if it speaks the version.</summary>
    /// <param name="process">The process, as the subject of a sentence.</param>
    /// <param name="speaks">The newest version that the process speaks.</param>
    /// <param name="version">The version of the cluster.</param>
    public static string? RefuseOlder(string process, int speaks, int version) => speaks switch
    {
        _ when speaks >= version => null,
        < Oldest => $"{process} has a release of Orleans.Replication before 0.9.0, which cannot work with this one. Update it. "
            + "To upgrade a cluster of such silos, take a backup, stop all silos, and start the new release on their data folders",
        _ => $"{process} speaks cluster versions up to {speaks}, but the cluster has risen to version {version}. "
            + "Update it to a newer release of Orleans.Replication, and keep its data",
    };

    /// <summary>Returns the reason why this software does not start in a cluster that an older release runs below the oldest version.</summary>
    /// <param name="older">The process with the older release.</param>
    public static string RefuseBesideOlder(string older) =>
        $"The cluster version is below {Oldest}, and {older} has an older release of Orleans.Replication. This release needs version "
        + $"{Oldest}, and that upgrade cannot be undone. Start release 0.9.0 here again, update the Orleans clients and give them the "
        + "GatewayToken, and run 'orleans-replication raise-version'. Then upgrade the silos one at a time.";
}

/// <summary>A table that is new, or has another layout of keys and records, since a version after <see cref="ClusterVersions.Oldest"/>.</summary>
internal interface IVersionedTable : IReplicatedTable
{
    /// <summary>The cluster version that introduced the layout. The leader refuses commands before this version.</summary>
    int Layout { get; }

    /// <summary>Returns the layout of any table.</summary>
    static int LayoutOf(IReplicatedTable table) => (table as IVersionedTable)?.Layout ?? ClusterVersions.Oldest;
}

/// <summary>A process of the cluster, and the versions that it speaks.</summary>
/// <param name="Name">The id of a member, or the name of another process.</param>
/// <param name="Speaks">The newest version that it speaks; null if it has not answered.</param>
/// <param name="Held">How long it has known that all processes speak this version.</param>
internal sealed record VersionReport(string Name, int? Speaks, TimeSpan Held = default);
