namespace Orleans.Replication.Groups.Tables;

/// <summary>The table of journals, as its watchers see it. The provider of the journals runs its commands.</summary>
internal interface IJournalTable
{
    /// <summary>The table's name.</summary>
    const string TableName = "journals";

    /// <summary>Reports every change on this replica.</summary>
    JournalFeed Feed { get; }

    /// <summary>
    /// The index of the last command that this replica has applied, or whose change it is reporting now. To miss no change,
    /// first collect from <see cref="Feed"/>, then read this index: each change is either collected, or not after this index.
    /// </summary>
    long LastCommand { get; }
}
