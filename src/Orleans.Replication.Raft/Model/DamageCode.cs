namespace Orleans.Replication.Raft.Model;

/// <summary>The reason for a quarantine. The names are stored in its folder, and must not change.</summary>
internal enum DamageCode
{
    /// <summary>
    /// A check of the files cannot disprove it. A diverged state and an older copy of the folder have right checksums, and the
    /// damaged part of a log may have been overwritten since.
    /// </summary>
    Other,

    /// <summary>A file of the database could not be read, or was missing.</summary>
    StateFiles,

    /// <summary>The file <c>members</c> was missing.</summary>
    MembersMissing,
}
