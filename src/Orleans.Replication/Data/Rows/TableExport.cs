using System.Text.Json;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Groups;
using Orleans.Replication.Network.Rpc;

namespace Orleans.Replication.Data;

/// <summary>Writes the rows of one table for <c>orleans-replication sql</c>, in constant memory. Lives for one request.</summary>
/// <param name="services">The silo's services.</param>
internal sealed class TableExport(DataMap map, DataRoutes routes, IDeclaredStates declared, IServiceProvider services)
{
    private readonly HashSet<(string Group, long Counter)> _moments = [];

    /// <summary>Writes a line for each state that was acknowledged before the call, and is not cleared.</summary>
    /// <exception cref="RpcException">The table or one of its states cannot be read. The rows so far are incomplete.</exception>
    public async Task<DataReply> WriteAsync(RowsRequest request, Stream destination, CancellationToken cancellationToken)
    {
        var named = new StateTable { GrainType = request.GrainType, StateName = request.StateName };
        var table = new StateTables(map, declared, services).Open(named) ?? throw new RpcException(FailureKind.Rejected, named.Problem);
        if (declared.KeysOf(table.Source.GrainType).FindPrefixProblem(request.KeyPrefix) is { } problem && request.KeyPrefix.Length > 0)
            throw new ArgumentException($"No key of '{request.GrainType}' can start with --prefix. {problem}");
        var filter = new StateFilter
        {
            Provider = table.Provider.Name,
            GrainType = table.Source.GrainType,
            Name = request.StateName,
            KeyPrefix = request.KeyPrefix,
        };
        var reader = new EntryReader(map, ScanAsync).Of(table.Provider);
        await new RunningMigrations(reader.Map, services).PrepareReadAsync(filter, grain: null, cancellationToken).ConfigureAwait(false);

        var shown = new ShownEntries(reader, services);
        var records = shown.ReadAsync(filter, grain: null, withValues: true, cancellationToken);
        var reply = await WriteAsync(table, records, destination, cancellationToken).ConfigureAwait(false);
        reply.UncertainRows = shown.UncertainRows;
        reply.Rows.Moments.AddRange(_moments.Select(moment => new GroupMoment { Group = moment.Group, Counter = moment.Counter }));
        return reply;
    }

    private async Task<DataReply> WriteAsync(
        ReadableTable table, IAsyncEnumerable<EntryRecord> records, Stream destination, CancellationToken cancellationToken)
    {
        var rows = StateRows.Open(table.Source, table.StateType, services);
        var columns = rows.CreateColumns();
        var decode = table.OpenDecoder(services);
        var reply = new DataReply { Rows = new() };
        var lines = new RowBuffer(destination);
        using var json = new Utf8JsonWriter(lines, RowFormat.WriterOptions with { SkipValidation = true });
        await foreach (var (entry, layout, _, record) in records.ConfigureAwait(false))
        {
            if (layout.IsCleared(record.Value))
                continue;
            var state = await rows.DecodeAsync(decode, entry.Grain, record, cancellationToken).ConfigureAwait(false);
            rows.WriteRow(json, entry.Grain, state, columns);
            reply.Entries++;
            reply.Rows.LongestRowBytes = Math.Max(reply.Rows.LongestRowBytes, json.BytesCommitted + json.BytesPending);
            await lines.EndRowAsync(json, cancellationToken).ConfigureAwait(false);
        }

        await lines.FlushAsync(cancellationToken).ConfigureAwait(false);
        reply.Rows.Columns.AddRange(columns);
        return reply;
    }

    /// <summary>Notes which state of its group each page is from.</summary>
    private IAsyncEnumerable<RecordPage> ScanAsync(string group, RecordScan scan, CancellationToken cancellationToken) =>
        routes.ClientOf(group).ScanAsync(scan, cancellationToken).Select(page =>
        {
            // Two states of a group already show that the rows are not of one moment.
            if (_moments.Count(moment => moment.Group == group) < 2)
                _moments.Add((group, page.Counter));
            return page;
        });
}
