using System.Text.Json;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Data;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Rpc;

namespace Orleans.Replication.Providers.StateRules.Feeds;

/// <inheritdoc cref="IFeedRows"/>
internal sealed class FeedRows(IReplicationHost host, RuleSurvey survey, FeedReader reader, IDeclaredStates declared, IServiceProvider services)
    : IFeedRows
{
    public async Task<DataReply> WriteAsync(ChangesRequest request, DataMap map, Stream destination, CancellationToken cancellationToken)
    {
        var feeds = survey.FeedsOf(host.GetGroup(ReplicationGroups.Default));
        if (!feeds.Exists(feed => feed.Name == request.Feed))
        {
            var names = string.Join(", ", feeds.Select(feed => feed.Name).DefaultIfEmpty("none"));
            throw new ArgumentException($"There is no feed '{request.Feed}'. Silos declare one with AddStateFeed. The feeds are: {names}.");
        }

        var page = await reader.ReadAsync(request.Feed, request.Cursor, request.Waits, cancellationToken).ConfigureAwait(false);
        var named = new StateTable { GrainType = page.Source.GrainType.ToString(), StateName = page.Source.StateName };
        var table = new StateTables(map, declared, services).Open(named)
            ?? throw new RpcException(FailureKind.Rejected, $"Feed '{request.Feed}' has the {page.Source}. {named.Problem}");
        await WriteLinesAsync(table, page, destination, cancellationToken).ConfigureAwait(false);
        return new() { Entries = page.Changes.Count, Changes = new() { Cursor = page.Cursor, StartsOver = page.StartsOver, IsAtEnd = page.IsAtEnd } };
    }

    private async Task WriteLinesAsync(ReadableTable table, StoredChanges page, Stream destination, CancellationToken cancellationToken)
    {
        var rows = StateRows.Open(table.Source, table.StateType, services);
        var decode = table.OpenDecoder(services);
        var lines = new RowBuffer(destination);
        using var json = new Utf8JsonWriter(lines, RowFormat.WriterOptions);
        foreach (var (grain, record) in page.Changes)
        {
            var state = await rows.DecodeAsync(decode, grain, record, cancellationToken).ConfigureAwait(false);
            if (state is null)
                rows.WriteDeletion(json, grain);
            else
                rows.WriteRow(json, grain, state);
            await lines.EndRowAsync(json, cancellationToken).ConfigureAwait(false);
        }

        await lines.FlushAsync(cancellationToken).ConfigureAwait(false);
    }
}
