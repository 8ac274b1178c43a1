using Orleans.Runtime;

namespace Orleans.Replication.Cluster.Migrations;

/// <summary>What a <see cref="Migration"/> from another store offers beside its passes.</summary>
internal interface IMigrationIn
{
    MigrationMark Mark { get; }

    ForgottenClears Clears { get; }

    /// <summary>Reads and judges all rows of the old store. Uses no group.</summary>
    Task<RowCensus> RehearseAsync(CancellationToken cancellationToken);

    /// <summary>Brings an entry here, as a read of its grain would.</summary>
    /// <param name="name">Null for all entries of the grain.</param>
    Task FetchAsync(GrainId grain, string? name, CancellationToken cancellationToken);
}

/// <summary>What a <see cref="Migration"/> to another store offers beside its passes.</summary>
internal interface IMigrationOut
{
    /// <summary>Makes the target follow a change that an operator has made.</summary>
    /// <exception cref="ReplicationOutcomeUnknownException">The target lacks the change.</exception>
    Task FollowAsync(GrainId grain, string name, CancellationToken cancellationToken);
}

/// <summary>Keeps a later move in from undoing an operator's deletion. A keyed service, by the provider's name in the catalog.</summary>
internal interface IRemovalNotes
{
    /// <summary>Tells whether a deletion must leave a record, because another store may still have the entry.</summary>
    /// <returns>Null if that holds while the provider has a move in or out.</returns>
    Task<bool>? NeedsTombstoneAsync(GrainId grain, string name, CancellationToken cancellationToken) => null;

    /// <summary>Runs before the record of an entry is deleted.</summary>
    Task NoteRemovalAsync(GrainId grain, string name, CancellationToken cancellationToken);

    /// <summary>
    /// Runs after an entry may have been cleared. If it was, removes the copies of its value that a move in has left.
    /// </summary>
    Task DropCopiesAsync(GrainId grain, string name, CancellationToken cancellationToken) => Task.CompletedTask;
}

/// <summary>Checks the stored rows of a finished move in. Needs neither the old store nor its setting.</summary>
internal interface IRowReviews
{
    /// <summary>Starts the check in the background, unless it runs.</summary>
    /// <returns>False if this silo cannot check this move.</returns>
    bool Start(MigrationMark mark);
}
