using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Serialization.TypeNames;
using Orleans.Runtime;

namespace Orleans.Replication.Data;

/// <summary>Writes the lines of <c>state list</c>, <c>state get</c> and <c>export</c>, from a cluster or from a backup.</summary>
/// <param name="services">The silo's services; null in the tool.</param>
internal sealed class EntryExport(EntryReader reader, IServiceProvider? services)
{
    private readonly StateTypes _types = new(reader.Map, services);
    private readonly ShownEntries _shown = new(reader, services);

    /// <inheritdoc cref="ShownEntries.UncertainRows"/>
    public long UncertainRows => _shown.UncertainRows;

    /// <summary>The <see cref="NameAdvice"/> for the last request, if that has found no entry.</summary>
    public string Advice { get; private set; } = "";

    private DateTimeOffset Now => (services?.GetService<TimeProvider>() ?? TimeProvider.System).GetUtcNow();

    /// <returns>The number of entries.</returns>
    /// <exception cref="ArgumentException">The request has an unknown provider, or an invalid grain id.</exception>
    public async Task<long> WriteAsync(ReadDataRequest request, Stream destination, CancellationToken cancellationToken)
    {
        var filter = new StateFilter
        {
            Provider = request.Provider.Length > 0 ? request.Provider : null,
            GrainType = request.GrainType.Length > 0 ? GrainType.Create(request.GrainType) : default(GrainType?),
            KeyPrefix = request.KeyPrefix,
            Name = request.HasName ? request.Name : null,
        };
        var grain = request.Form == DataForm.Get
            ? GrainKeys.Of(request.ExactGrain) ?? reader.Map.ParseGrain(request.Grain)
            : default(GrainId?);
        await new RunningMigrations(reader.Map, services).PrepareReadAsync(filter, grain, cancellationToken).ConfigureAwait(false);
        if (grain is { } one && services is not null)
            await TryPlaceAsync(filter, one, cancellationToken).ConfigureAwait(false);
        using var lines = new LineWriter(destination);
        if (request.Form == DataForm.Export)
            await lines.WriteAsync(await StartAsync(cancellationToken).ConfigureAwait(false), cancellationToken)
                .ConfigureAwait(false);
        var entries = request.Form is DataForm.List or DataForm.Count
            ? await ListAsync(filter, request, lines, cancellationToken).ConfigureAwait(false)
            : await WriteValuesAsync(ReadValuesAsync(filter, grain, cancellationToken), lines, etag: null, cancellationToken)
                .ConfigureAwait(false);
        if (request.Form == DataForm.Export)
        {
            await reader.CountTokensAsync(Now, cancellationToken).ConfigureAwait(false);
            await lines.WriteAsync(new EndLine(entries, reader.Counter, reader.Time), cancellationToken).ConfigureAwait(false);
        }

        await lines.FlushAsync(cancellationToken).ConfigureAwait(false);
        Advice = entries == 0 ? NameAdvice.For(reader.Map, filter, grain) : "";
        return entries;
    }

    /// <summary>Writes the lines of one entry, if it exists.</summary>
    /// <param name="etag">Replaces the etag in its last line, unless it is null.</param>
    public Task WriteAsync(EntryId entry, long? etag, LineWriter lines, CancellationToken cancellationToken) =>
        WriteValuesAsync(reader.ReadAsync(entry, cancellationToken), lines, etag, cancellationToken);

    /// <summary>Writes the lines of records that were read with their values.</summary>
    public Task WriteAsync(IAsyncEnumerable<EntryRecord> records, LineWriter lines, CancellationToken cancellationToken) =>
        WriteValuesAsync(records, lines, etag: null, cancellationToken);

    /// <summary>Writes the lines of a request again. Adds the JSON of the values that only a silo can read.</summary>
    /// <returns>The number of lines.</returns>
    public async Task<long> DecodeAsync(ReadDataRequest request, Stream destination, CancellationToken cancellationToken)
    {
        using var lines = new LineWriter(destination);
        var count = 0L;
        foreach (var line in DataLine.ParseAll(request.Lines.Memory))
        {
            var shown = line is RecordLine { Json.IsEmpty: true, Bytes: { } value } record
                && RecordLayout.Of(record.Id.Provider) is { } layout && layout.ValueStart(record.Part, default) >= 0
                ? Show(record, layout, value)
                : line;
            await lines.WriteAsync(shown, cancellationToken).ConfigureAwait(false);
            count++;
        }

        await lines.FlushAsync(cancellationToken).ConfigureAwait(false);
        return count;
    }

    private async Task TryPlaceAsync(StateFilter filter, GrainId grain, CancellationToken cancellationToken)
    {
        try
        {
            await _shown.PlaceAsync(filter, grain, cancellationToken).ConfigureAwait(false);
        }
        catch (ReplicationDiskFullException)
        {
            // The row is shown instead.
        }
    }

    private async Task<StartLine> StartAsync(CancellationToken cancellationToken)
    {
        var start = new StartLine(reader.Map.Service, Now)
        {
            Source = services?.GetService<DataRoutes>()?.ClientOf(ReplicationGroups.Default).Incarnation,
        };

        // The backup of another group has neither a catalog nor the names.
        if (reader.Map.Service is null)
            return start;
        var scan = EntryReader.WithoutValues(TypeNameTable.TableName, [RecordRange.Prefix(default)]);
        return start with
        {
            Classes = await reader.ScanAsync(ReplicationGroups.Default, scan, cancellationToken)
                .Select(record => TypeNameTable.ReadKey(record.Key.Span)).Where(pair => !ShapeNameStore.IsNote(pair))
                .ToListAsync(cancellationToken).ConfigureAwait(false),
        };
    }

    private async Task<long> ListAsync(
        StateFilter filter, ReadDataRequest request, LineWriter lines, CancellationToken cancellationToken)
    {
        if (request.Form == DataForm.Count)
            return await _shown.ReadAsync(filter, null, withValues: false, cancellationToken)
                .Where(found => DataKinds.FindReservation(found.Entry.Grain) is null)
                .LongCountAsync(cancellationToken).ConfigureAwait(false);
        var entries = 0L;
        await foreach (var state in _shown.ListAsync(filter, cancellationToken).ConfigureAwait(false))
        {
            await lines.WriteAsync(RecordLine.Of(state), cancellationToken).ConfigureAwait(false);
            if (++entries == request.Limit)
                break;
        }

        return entries;
    }

    /// <remarks>An import would refuse the entries of reserved grains.</remarks>
    private IAsyncEnumerable<EntryRecord> ReadValuesAsync(
        StateFilter filter, GrainId? grain, CancellationToken cancellationToken) =>
        _shown.ReadAsync(filter, grain, withValues: true, cancellationToken)
            .Where(found => grain is not null || DataKinds.FindReservation(found.Entry.Grain) is null);

    /// <summary>A head is read first and written last. So an import never sees an entry before all its parts.</summary>
    private async Task<long> WriteValuesAsync(
        IAsyncEnumerable<EntryRecord> records, LineWriter lines, long? etag, CancellationToken cancellationToken)
    {
        var (head, parts, entries) = (default(EntryRecord?), 0L, 0L);
        await foreach (var found in records.WithCancellation(cancellationToken).ConfigureAwait(false))
        {
            if (found.Part is not null)
            {
                var key = found.Layout.ShowKey(head!.Value.Record.Value, found.Part);
                await lines.WriteAsync(WithValue(new(found.Entry) { Part = found.Part, Key = key }, found), cancellationToken)
                    .ConfigureAwait(false);
                parts++;
                continue;
            }

            if (head is { } complete)
                await lines.WriteAsync(HeadLine(complete, parts, etag), cancellationToken).ConfigureAwait(false);
            (head, parts, entries) = (found, 0, entries + 1);
        }

        if (head is { } last)
            await lines.WriteAsync(HeadLine(last, parts, etag), cancellationToken).ConfigureAwait(false);
        return entries;
    }

    private RecordLine HeadLine(in EntryRecord head, long parts, long? etag)
    {
        var line = new RecordLine(head.Entry)
        {
            ETag = etag ?? head.Record.Version,
            Parts = head.Layout.HasParts ? parts : null,
        };
        return head.Layout.IsCleared(head.Record.Value) ? line with { IsCleared = true }
            : head.Layout.CreateHead(parts) is not null ? line
            : WithValue(line, head);
    }

    private RecordLine WithValue(RecordLine line, in EntryRecord found)
    {
        var record = found.Part is null ? found.Layout.AsExported(found.Record.Value) : found.Record.Value;
        var start = Math.Min(found.Layout.ValueStart(found.Part, record), record.Length);
        if (start < 0)
            return line with { Bytes = record };
        var frame = record.Span[..start].SequenceEqual(found.Layout.Frame) ? default(ReadOnlyMemory<byte>?) : record[..start];
        return Show(line with { Frame = frame }, found.Layout, record[start..]);
    }

    private RecordLine Show(RecordLine line, RecordLayout layout, ReadOnlyMemory<byte> value)
    {
        var format = _types.FormatOf(layout, line.Id);
        var (json, fidelity) = format.Show(value);
        line = line with
        {
            Json = json,
            IsPartial = fidelity == Fidelity.Partial && !json.IsEmpty,
            Bytes = fidelity == Fidelity.Exact ? default(ReadOnlyMemory<byte>?) : value,
        };
        return line is { Json.IsEmpty: false } or { Key.IsEmpty: false }
            ? line with { Check = LineCheck.Of(line) }
            : line;
    }
}
