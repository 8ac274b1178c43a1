using Google.Protobuf;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.Messages;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Groups.Access;

/// <summary>
/// Reads ranges of a table's records from this silo's replica, linearizably and from one snapshot. Never holds more than one response in memory.
/// </summary>
/// <remarks>The replica keeps the snapshot until the scan ends. The RPC host ends the scan of a caller that stops reading.</remarks>
internal static class AccessScans
{
    /// <summary>Maximum bytes of a row, without its key and its value.</summary>
    private const int RowOverheadBytes = 32;

    /// <summary>Reads the ranges, and sends the records.</summary>
    /// <param name="group">The group. This silo has a replica of it.</param>
    /// <param name="request">The table and the ranges.</param>
    /// <param name="isMember">True if the caller is a member of the cluster. It may scan every table.</param>
    /// <param name="send">Sends a response.</param>
    /// <param name="cancellationToken">Canceled when the caller has disconnected.</param>
    public static async ValueTask RunAsync(
        RaftGroup group, ScanRequest request, bool isMember, Func<AccessResponse, ValueTask> send, CancellationToken cancellationToken)
    {
        if (request.Ranges.Count > AccessProtocol.MaxRanges)
            throw new ArgumentException($"A scan can read at most {AccessProtocol.MaxRanges} ranges, not {request.Ranges.Count}.");
        if (request.Paged is null || !(isMember || request.Table == States.IStatesTable.TableName))
            IRemoteTable.Require(group, request.Table);
        if (request.Paged is { } paged)
        {
            var scan = new RecordScan(request.Table, [.. request.Ranges.Select(Decode)])
            {
                ValuesAfter = paged.ValuesAfter,
                SmallBytes = paged.SmallBytes,
                WaitSeconds = paged.WaitSeconds,
                PastFences = paged.PastFences && isMember,
                Subject = paged.SubjectTable.Length > 0
                    ? new(paged.SubjectProvider, paged.SubjectTable, paged.SubjectKey.Memory)
                    : null,
            };
            await foreach (var page in scan.RunAsync(group, cancellationToken).ConfigureAwait(false))
                await send(new AccessResponse { Scan = Encode(page) }).ConfigureAwait(false);
            return;
        }

        await group.ReadBarrierAsync(cancellationToken).ConfigureAwait(false);
        using var snapshot = ReplacedRecords.Open(group, request.Table);
        await SendAsync(request.Ranges.SelectMany(range => Read(snapshot, range)), send).ConfigureAwait(false);
    }

    /// <summary>Reads the reply to a <see cref="RecordScan"/>.</summary>
    public static RecordPage Decode(ScanReply reply) => new(
        [.. reply.Rows.Select(row => new ScannedRecord(row.Key.Memory, row.Version, row.Value.Memory, row.Length))],
        reply.Counter,
        new DateTimeOffset(reply.TimeTicks, TimeSpan.Zero),
        reply.Last)
    {
        HistoryStart = reply.HistoryStart,
        Counts = [.. reply.Counts.Select(count => new RecordCount(count.Section.Memory, count.Rows))],
    };

    private static RecordRange Decode(KeyRange range) => new(
        range.First.Memory, range.HasEnd ? range.End.Memory : default(ReadOnlyMemory<byte>?),
            (int)Math.Min(range.MaxRecords, int.MaxValue))
    {
        IsDescending = range.Descending,
        Counting = range.Counting is { } counting ? new((int)Math.Min(counting.SkippedBytes, int.MaxValue), counting.Separator.Memory) : null,
    };

    private static ScanReply Encode(RecordPage page)
    {
        var reply = new ScanReply { Counter = page.Counter, TimeTicks = page.Time.UtcTicks, Last = page.IsLast, HistoryStart = page.HistoryStart };
        foreach (var (key, version, value, length) in page.Records)
        {
            RequireFits(key.Length, value.Length);
            reply.Rows.Add(new Row
            {
                Key = UnsafeByteOperations.UnsafeWrap(key),
                Version = version,
                Value = UnsafeByteOperations.UnsafeWrap(value),
                Length = length,
            });
        }

        foreach (var (section, records) in page.Counts)
            reply.Counts.Add(new RowCount { Section = UnsafeByteOperations.UnsafeWrap(section), Rows = records });
        return reply;
    }

    private static void RequireFits(int keyBytes, int valueBytes)
    {
        if (keyBytes + valueBytes + RowOverheadBytes > AccessResponse.MaxBytes - AccessProtocol.RequestOverheadBytes)
        {
            throw new ArgumentException(
                $"The record has {valueBytes} bytes. Through another silo, a record of at most about {AccessResponse.MaxBytes} bytes can be read.");
        }
    }

    private static IEnumerable<Row> Read(IStateSnapshot snapshot, KeyRange range)
    {
        var rows = snapshot.ScanRange(range.First.Memory, range.HasEnd ? range.End.Memory : default(ReadOnlyMemory<byte>?));
        if (range.MaxRecords is > 0 and <= int.MaxValue)
            rows = rows.Take((int)range.MaxRecords);
        return rows.Select(row => new Row { Key = UnsafeByteOperations.UnsafeWrap(row.Key), Version = row.Value.Version, Value = UnsafeByteOperations.UnsafeWrap(row.Value.Value) });
    }

    private static async ValueTask SendAsync(IEnumerable<Row> rows, Func<AccessResponse, ValueTask> send)
    {
        var reply = new ScanReply();
        var bytes = 0;
        foreach (var row in rows)
        {
            var rowBytes = row.Key.Length + row.Value.Length + RowOverheadBytes;
            RequireFits(row.Key.Length, row.Value.Length);
            if (bytes > 0 && bytes + rowBytes > AccessProtocol.ScanResponseBytes)
            {
                await send(new AccessResponse { Scan = reply }).ConfigureAwait(false);
                (reply, bytes) = (new ScanReply(), 0);
            }

            reply.Rows.Add(row);
            bytes += rowBytes;
        }

        reply.Last = true;
        await send(new AccessResponse { Scan = reply }).ConfigureAwait(false);
    }
}
