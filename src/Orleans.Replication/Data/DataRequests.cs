using Google.Protobuf;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Cluster.Administration;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Rpc;

namespace Orleans.Replication.Data;

/// <summary>Answers <c>orleans-replication state</c>, <c>usage</c>, <c>sql</c>, <c>changes</c>, <c>export</c> and <c>import</c>.</summary>
internal sealed partial class DataRequests(
    StateListing listing, DataRoutes routes, IUniqueKeys keys, [SiloClock] TimeProvider time, ILoggerFactory loggers,
    IServiceProvider services) : IDataRequests
{
    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.Data).WithPrintableText();

    /// <summary>Imports take half of the cores at most. The others are for the application's calls, and for the compiler of .NET.</summary>
    private readonly WorkSlots _decoding = new(Math.Max(1, Environment.ProcessorCount / 2), time);

    public async Task<DataReply> AnswerAsync(
        RpcCall<AdminResponse> call, DataRequest request, CancellationToken cancellationToken)
    {
        var answer = new PatientAnswer(call, TimeSpan.FromMilliseconds(request.PatienceMilliseconds));
        var reply = await answer.WaitAsync(RunAsync(call, request, answer, cancellationToken)).ConfigureAwait(false);
        if (request.Read is not null || request.Rows is not null || request.Changes is not null || reply.DeleteAll is not null)
            call.Summary = Count(reply.DeleteAll?.Providers.Sum(provider => provider.Entries) ?? reply.Entries);
        else if (request.Revert is { Deletes: true })
            call.Summary = $"{reply.Verdicts.Count(verdict => verdict == RevertVerdict.Unchanged)} deleted";
        return reply;
    }

    private static string Count(long entries) => entries == 1 ? "1 entry" : $"{entries} entries";

    private async Task<DataReply> RunAsync(
        RpcCall<AdminResponse> call, DataRequest request, PatientAnswer answer, CancellationToken cancellationToken)
    {
        // Work that never waits must not keep the caller from receiving signs of life.
        await Task.Yield();
        if (request.Usage is not null)
            return new()
            {
                Usage = await services.GetRequiredService<DataUsage>().MeasureAsync(cancellationToken).ConfigureAwait(false),
            };
        var reader = await listing.OpenAsync(cancellationToken).ConfigureAwait(false);
        if (request.Tables is not null || request.Rows is not null || request.Changes is not null)
            return await ReadTablesAsync(request, reader.Map, answer, cancellationToken).ConfigureAwait(false);
        var cluster = services.GetRequiredService<IReplicationHost>().GetGroup(ReplicationGroups.Default);
        var writer = new EntryWriter(reader, routes, cluster.Settings.MaxCommandBytes, time);
        call.MayHaveChanged = request is { Read: null, Decode: null, Revert: null or { Deletes: true }, RevertMembers: null or { Writes: true } };
        switch (request.KindCase)
        {
            case DataRequest.KindOneofCase.Read or DataRequest.KindOneofCase.Decode:
                var read = request.Read ?? request.Decode!;
                var destination = new ChunkStream(answer.SendAsync);
                await using (destination.ConfigureAwait(false))
                {
                    var export = new EntryExport(reader, services);
                    if (request.Read is not null)
                        LogRead(call.Peer, read.Form);
                    var writing = request.Read is null
                        ? export.DecodeAsync(read, destination, cancellationToken)
                        : export.WriteAsync(read, destination, cancellationToken);
                    var entries = await writing.ConfigureAwait(false);
                    return new() { Entries = entries, UncertainRows = export.UncertainRows, Advice = export.Advice };
                }

            case DataRequest.KindOneofCase.Import or DataRequest.KindOneofCase.ImportUnchanged:
                var import = request.Import ?? request.ImportUnchanged;
                if (import is { FromBackup: true, Writes: true, FirstLine: 1 })
                    LogRevert(call.Peer, "puts back");
                var (imported, planned) = await ImportAsync(call, import, reader, writer, cancellationToken).ConfigureAwait(false);
                await SendKeysAsync(planned).ConfigureAwait(false);
                return imported;
            case DataRequest.KindOneofCase.Revert:
                if (request.Revert!.Deletes)
                    LogRevert(call.Peer, "deletes");
                var verdicts = await new EntryRevert(reader, routes, writer, services).RunAsync(request.Revert, cancellationToken)
                    .ConfigureAwait(false);
                var places = request.Revert.Entries.Select(entry => reader.Map.PlaceOf(ChangedEntry.Of(entry).Id));
                await SendKeysAsync(places.Select(place => new PlannedChange(place, Head: null))).ConfigureAwait(false);
                return verdicts;
            case DataRequest.KindOneofCase.RevertMembers:
                if (request.RevertMembers!.Writes)
                    LogRevert(call.Peer, "changes members of");
                var members = new MemberRevert(request.RevertMembers, reader, writer.MaxBytes, services);
                var merged = await members.RunAsync(StoreAsync, cancellationToken).ConfigureAwait(false);
                await SendKeysAsync(members.Planned).ConfigureAwait(false);
                return merged;
            case DataRequest.KindOneofCase.Raise:
                await new ImportClock(reader.Map, routes, writer, time).RaiseAsync(request.Raise, cancellationToken).ConfigureAwait(false);
                if (request.Raise.CheckedTimeTicks == 0)
                    LogImport(call.Peer, request.Raise.Groups);
                return new();
            case DataRequest.KindOneofCase.Delete:
                return await DeleteAsync(call.Peer, request.Delete, reader, writer, cancellationToken).ConfigureAwait(false);
            case DataRequest.KindOneofCase.DeleteAll:
                call.MayHaveChanged = request.DeleteAll.Deletes;
                if (request.DeleteAll.Deletes)
                    LogDeleteAll(call.Peer, request.DeleteAll);
                return await new TypeDeletion(reader.Map, routes, writer, services)
                    .RunAsync(request.DeleteAll, answer.SendProgressAsync, cancellationToken).ConfigureAwait(false);
            default:
                throw new RpcException(FailureKind.Invalid, "This silo's version does not know the request. Update the silo.");
        }

        async Task<DataReply> StoreAsync(ImportRequest lines) =>
            (await ImportAsync(call, lines, reader, writer, cancellationToken).ConfigureAwait(false)).Reply;

        Task SendKeysAsync(IEnumerable<PlannedChange> changes) =>
            request.ListsKeys ? ListKeysAsync([.. changes], reader, answer, cancellationToken) : Task.CompletedTask;
    }

    private async Task<DataReply> ReadTablesAsync(DataRequest request, DataMap map, PatientAnswer answer, CancellationToken cancellationToken)
    {
        var declared = services.GetRequiredService<IDeclaredStates>();
        if (request.Tables is { } tables)
            return new() { Tables = { new StateTables(map, declared, services).List(tables.WithColumns) } };
        var destination = new ChunkStream(answer.SendAsync);
        await using var closing = destination.ConfigureAwait(false);
        if (request.Changes is { } changes)
            return await services.GetRequiredService<IFeedRows>().WriteAsync(changes, map, destination, cancellationToken).ConfigureAwait(false);
        return await new TableExport(map, routes, declared, services).WriteAsync(request.Rows, destination, cancellationToken)
            .ConfigureAwait(false);
    }

    private async Task ListKeysAsync(
        List<PlannedChange> changes, EntryReader reader, PatientAnswer answer, CancellationToken cancellationToken)
    {
        using var bytes = new MemoryStream();
        foreach (var use in await keys.ListAsync(changes, reader, cancellationToken).ConfigureAwait(false))
            use.WriteDelimitedTo(bytes);
        var destination = new ChunkStream(answer.SendAsync);
        await using (destination.ConfigureAwait(false))
            await destination.WriteAsync(bytes.GetBuffer().AsMemory(0, (int)bytes.Length), cancellationToken).ConfigureAwait(false);
    }

    private async Task<List<DecodedEntry>> DecodeAsync(LineDecoder decoder, CancellationToken cancellationToken)
    {
        using var slot = await _decoding.TakeAsync(cancellationToken).ConfigureAwait(false);
        return await decoder.DecodeAsync(cancellationToken).ConfigureAwait(false);
    }

    /// <returns>The reply, and after a check also the changes that the import would make.</returns>
    private async Task<(DataReply Reply, IEnumerable<PlannedChange> Planned)> ImportAsync(
        RpcCall<AdminResponse> call, ImportRequest request, EntryReader reader, EntryWriter writer,
        CancellationToken cancellationToken)
    {
        var decoder = new LineDecoder(reader.Map, request, writer.MaxBytes, services);
        var entries = await DecodeAsync(decoder, cancellationToken).ConfigureAwait(false);
        if (entries is [var first, ..])
            call.Summary = entries.Count == 1 ? $"{first.Id}" : $"{Count(entries.Count)}, from {first.Id} to {entries[^1].Id}";
        var moves = new RunningMigrations(reader.Map, services);
        await moves.PrepareChangeAsync(entries.Select(entry => entry.Id), cancellationToken).ConfigureAwait(false);

        // The tool checks a whole file before it writes. A later row may be one that this import has brought.
        if (!request.Writes || request.HasEtag)
            await new ShownEntries(reader, services).PlaceAsync(entries.Select(entry => entry.Id), cancellationToken)
                .ConfigureAwait(false);
        foreach (var same in entries.GroupBy(entry => entry.Place.Layout))
            await same.Key.PrepareLoadAsync(same, request.Writes, services, cancellationToken).ConfigureAwait(false);
        var context = new ImportContext(request, reader, writer, new(moves, routes, services), services);
        var running = request.IfUnchanged ? ConditionalImport.RunAsync(context, entries, cancellationToken)
            : request.HasEtag ? EntryPut.RunAsync(context, entries, cancellationToken)
            : EntryImport.RunAsync(context, entries, cancellationToken);
        var (imported, accepted) = await running.ConfigureAwait(false);
        var whole = accepted.FindAll(entry => entry.Head is not null);
        if (request.Writes && whole.Count < entries.Count)
            call.Summary = $"{whole.Count} written of {call.Summary}";
        imported.Ambiguous = decoder.Ambiguous;
        var reply = new DataReply { Import = imported, MayBeActive = context.Changes.MayBeActive };
        if (!request.Writes && entries.Find(entry => entry.IsUntyped) is { } untyped)
            reply.Advice = NameAdvice.For(reader.Map, untyped.Id);
        if (request is { Writes: true, HasEtag: true } && entries is [{ Head: not null } put])
        {
            LogChanged(call.Peer, "replaced", put.Id);
            reply.Changed = put.Id.ToString();
        }

        return (reply, whole.Select(entry => new PlannedChange(entry.Place, entry.Head)));
    }

    private async Task<DataReply> DeleteAsync(
        string peer, DeleteRequest request, EntryReader reader, EntryWriter writer, CancellationToken cancellationToken)
    {
        var grain = GrainKeys.Of(request.ExactGrain) ?? reader.Map.ParseGrain(request.Grain);

        // The records of a kind that no longer has a provider can be deleted.
        foreach (var provider in reader.Map.Catalog.Entries)
        {
            if (DataKinds.Of(provider.Name)?.FindReservation(grain) is { } reason)
                throw new ArgumentException(reason);
        }

        var filter = new StateFilter
        {
            Provider = request.Provider.Length > 0 ? request.Provider : null,
            Name = request.HasName ? request.Name : null,
        };
        var moves = new RunningMigrations(reader.Map, services);
        await moves.PrepareReadAsync(filter, grain, cancellationToken).ConfigureAwait(false);
        await new ShownEntries(reader, services).PlaceAsync(filter, grain, cancellationToken).ConfigureAwait(false);
        var found = await reader.ReadAsync(filter, grain, withValues: false, cancellationToken)
            .Where(record => record.Part is null).ToListAsync(cancellationToken).ConfigureAwait(false);

        // The name of replicated states also selects their collections.
        if (found.FindAll(one => request.Provider == one.Entry.Provider || request.Provider == one.Layout.Kind) is [var exact])
            found = [exact];
        if (found is not [var (entry, layout, _, head)])
        {
            var all = string.Join(", and ", found.Take(10).Select(one => one.Entry));
            throw found.Count == 0
                ? new RpcException(
                    FailureKind.Rejected,
                    $"{grain} has no such state. Nothing was deleted. {NameAdvice.For(reader.Map, filter, grain)}".TrimEnd())
                : new RpcException(FailureKind.Invalid, $"The grain has {all}. Add the name, or --provider.");
        }

        var changes = new EntryChanges(moves, routes, services);
        var deletion = Deletion.Of(entry, layout, reader.Map.Find(entry.Provider)!.GroupOf(grain), head).AsByGrain(services);
        if (await changes.PlanAsync([deletion], cancellationToken).ConfigureAwait(false) is not [_] planned)
        {
            throw new RpcException(
                FailureKind.Rejected, $"{entry} is cleared. Its record stays, because another store may still have the state.");
        }

        if (head.Version != request.Etag || await changes.DeleteAsync(
            ChangeCause.Deletion, planned, stays => writer.DeleteAsync(planned, stays, cancellationToken), cancellationToken)
            .ConfigureAwait(false) is [])
        {
            var now = await writer.FindAsync(deletion.Place, cancellationToken).ConfigureAwait(false);
            throw EntryPut.Conflict(entry, now?.Version ?? 0, request.Etag);
        }

        LogChanged(peer, "deleted", entry);
        return new() { Changed = entry.ToString(), MayBeActive = changes.MayBeActive };
    }

    [LoggerMessage(Level = LogLevel.Information, Message = "{Peer} reads stored data: {Form}.")]
    private partial void LogRead(string peer, DataForm form);

    [LoggerMessage(Level = LogLevel.Warning, Message = "{Peer} imports data into {Groups}.")]
    private partial void LogImport(string peer, IEnumerable<string> groups);

    [LoggerMessage(Level = LogLevel.Warning, Message = "{Peer} deletes all entries that match {Filter}.")]
    private partial void LogDeleteAll(string peer, DeleteAllRequest filter);

    [LoggerMessage(Level = LogLevel.Warning, Message = "{Peer} {Change} entries, to revert them to a backup.")]
    private partial void LogRevert(string peer, string change);

    [LoggerMessage(Level = LogLevel.Warning, Message = "{Peer} has {Change} {Entry}.")]
    private partial void LogChanged(string peer, string change, EntryId entry);

    /// <summary>
    /// Sends the chunks of an answer, and empty ones while there are none. So the caller's time limit measures silence.
    /// </summary>
    private sealed class PatientAnswer(RpcCall<AdminResponse> call, TimeSpan patience)
    {
        private static readonly TimeSpan MinInterval = TimeSpan.FromMilliseconds(100);

        private readonly Lock _lock = new();
        private Task _sending = Task.CompletedTask;

        public ValueTask SendAsync(AdminResponse response)
        {
            lock (_lock)
                return new(_sending = SendAfterAsync(_sending, response));
        }

        public ValueTask SendProgressAsync(long done) =>
            SendAsync(new() { Chunk = ByteString.CopyFromUtf8(FormattableString.Invariant($"{done}\n")) });

        public async Task<DataReply> WaitAsync(Task<DataReply> work)
        {
            while (true)
            {
                await ((Task)work.WaitAsync(patience / 3 > MinInterval ? patience / 3 : MinInterval))
                    .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                if (work.IsCompleted)
                    return await work.ConfigureAwait(false);

                // If the caller is gone, the work is cancelled too.
                await SendAsync(new() { Chunk = ByteString.Empty }).AsTask()
                    .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
        }

        private async Task SendAfterAsync(Task before, AdminResponse response)
        {
            await before.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            await call.SendAsync(response).ConfigureAwait(false);
        }
    }
}
