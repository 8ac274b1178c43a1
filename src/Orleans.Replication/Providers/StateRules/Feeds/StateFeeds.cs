using Orleans.Replication.Data;
using Orleans.Replication.Groups;
using Orleans.Replication.Raft;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.StateRules.Feeds;

/// <inheritdoc cref="IStateFeeds"/>
internal sealed class StateFeeds(FeedReader reader, IServiceProvider services) : IStateFeeds
{
    public async Task<FeedPage<TState>> ReadAsync<TState>(
        StateFeed<TState> feed, string? cursor, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(feed);
        var page = await reader.ReadAsync(feed.Name, cursor, waits: true, cancellationToken).ConfigureAwait(false);
        var source = page.Source;
        if (source.GrainType.ToString() != feed.GrainType || source.StateName != feed.StateName)
        {
            throw new ReplicationConfigurationException(
                $"The cluster's feed '{feed.Name}' is for the {source}. This process expects '{feed.StateName}' of '{feed.GrainType}'. "
                + "Correct these names, or give a changed feed a new name.");
        }

        var decode = source.Layout.OpenDecoder<TState>(source, services);
        var changes = new List<FeedChange<TState>>(page.Changes.Count);
        foreach (var (grain, record) in page.Changes)
        {
            var state = await DecodeAsync(decode, feed.Name, grain, record, cancellationToken).ConfigureAwait(false);
            changes.Add(state is null ? new(grain, default, IsDeleted: true) : new(grain, (TState)state, IsDeleted: false));
        }

        return new(changes, page.Cursor, page.StartsOver, page.IsAtEnd);
    }

    /// <returns>Null for a deleted or cleared state.</returns>
    /// <exception cref="InvalidDataException">The state cannot be read.</exception>
    public static async ValueTask<object?> DecodeAsync(
        StateDecoder decode, string feed, GrainId grain, ScannedRecord record, CancellationToken cancellationToken)
    {
        try
        {
            return record.Version == 0
                ? null
                : await decode(grain, record.Key, new StateRecord(record.Value, record.Version), cancellationToken).ConfigureAwait(false);
        }
        catch (Exception error) when (error is not (OperationCanceledException or OutOfMemoryException or ReplicationUnavailableException))
        {
            throw new InvalidDataException(
                $"Feed '{feed}' stops at the state of {grain}. Correct the class that reads it, or repair or delete the state. {error.Message}",
                error);
        }
    }
}
