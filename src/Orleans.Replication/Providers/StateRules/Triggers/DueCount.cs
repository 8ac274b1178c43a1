using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Groups;
using Orleans.Replication.Providers.StateRules.Indexes;

namespace Orleans.Replication.Providers.StateRules.Triggers;

/// <summary>Counts the due states of a trigger, for one answer to the tool or the dashboard. Thread-safe.</summary>
/// <param name="groups">The number of groups with the states. They share the limit.</param>
internal sealed class DueCount(IndexHeader index, int groups, VersionTimes versions, DateTimeOffset now)
{
    private const int MaxCounted = 100_000;

    private readonly Lock _lock = new();

    /// <summary>It is complete only if each group has answered without a gap.</summary>
    public DueStates Result { get; } = new();

    /// <summary>Reads the due entries of one group, and adds them to the result.</summary>
    public async Task<IndexPart> ReadAsync(IGroupClient group, CancellationToken cancellationToken)
    {
        var limit = MaxCounted / Math.Max(groups, 1);
        var due = TriggerEntries.RangeOf(index.Keys, DateTimeOffset.MinValue, now);
        var part = await IndexPart.ReadAsync(group, index, due with { MaxRecords = limit }, cancellationToken).ConfigureAwait(false);
        var later = index.Keys.Entries([], end: null) with { First = due.End!.Value, MaxRecords = 1 };
        var hasLater = (await IndexPart.ReadAsync(group, index, later, cancellationToken).ConfigureAwait(false)).Positions.Count > 0;
        var since = FindSince(group.Name, part)?.UtcTicks;
        lock (_lock)
        {
            Result.Count += part.Positions.Count;
            Result.IsCapped |= part.Positions.Count == limit;
            Result.HasLater |= hasLater;
            if (since is { } ticks && (Result.SinceTicks == 0 || ticks < Result.SinceTicks))
                Result.SinceTicks = ticks;
        }

        return part;
    }

    private DateTimeOffset? FindSince(string group, IndexPart part)
    {
        if (part.Positions is not [var first, ..])
            return null;
        var due = TriggerEntries.DueAt(first);
        return due == StateTrigger.AtOnce ? now - versions.AgeOf(group, part.OldestVersion) : due;
    }
}
