namespace Orleans.Replication.Providers.StateRules.Triggers;

/// <summary>What a call has achieved. The metric has these names in lower case.</summary>
internal enum TriggerOutcome
{
    /// <summary>The state is no longer due. A commit or the clock causes the next call.</summary>
    Done,

    /// <summary>The state has changed, and is still due. The next call follows after a pause.</summary>
    Again,

    /// <summary>The call has returned, and the stored state is the same. The next sweep makes the next call.</summary>
    Unchanged,

    /// <summary>The call has thrown, and the state is still due. The next sweep makes the next call.</summary>
    Failed,
}

/// <summary>What the leader knows of a state at one moment.</summary>
/// <param name="Entry">Null if the state does not wait for a call.</param>
/// <param name="Hash">Changes with the stored bytes of the state.</param>
internal readonly record struct ObservedState(TriggerEntry? Entry, ulong Hash);

/// <summary>Decides when a grain is called again, from its state before and after a call.</summary>
/// <param name="DueSince">For <see cref="TriggerOutcome.Again"/>: the timestamp since which each call has left the state due.</param>
internal readonly record struct NextCall(TriggerOutcome Outcome, long? DueSince = null)
{
    /// <param name="dueSince">The <see cref="DueSince"/> of the previous call; the present timestamp if there is none.</param>
    public static NextCall After(ObservedState before, ObservedState after, bool hasFailed, DateTimeOffset now, long dueSince)
    {
        if (after.Entry is not { } entry || entry.Due > now)
            return new(TriggerOutcome.Done);
        if (hasFailed)
            return new(TriggerOutcome.Failed);
        if (after == before)
            return new(TriggerOutcome.Unchanged);

        // A new entry with the same time shows that the condition had ended, as in a busy outbox. That is progress.
        var hadEnded = before.Entry is { } former && former.Due == entry.Due && former.Version != entry.Version;
        return new(TriggerOutcome.Again, hadEnded ? null : dueSince);
    }
}
