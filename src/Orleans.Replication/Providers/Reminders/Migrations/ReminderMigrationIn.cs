using System.Globalization;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Metadata;
using Orleans.Replication.Cluster.Migrations;
using Orleans.Replication.Cluster.Sites;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.ProviderSupport;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Reminders.Migrations;

/// <summary>
/// Copies the reminders of another table. Each reminder is written together with a receipt: the same record under another service
/// id. A reminder with a receipt is not copied again, so a removed one does not come back.
/// </summary>
internal sealed class ReminderMigrationIn(IServiceProvider services, OtherReminderTable old, MoveInOptions options)
    : Migration(services, MigrationMark.In(services.GetRequiredService<DataRoutes>(), DataNames.Reminders), options), IMigrationIn, IDisposable
{
    /// <summary>
    /// A setting that stays after the move collects at most this many receipts of reminders that were never copied.
    /// </summary>
    public const int MaxRemovals = 1000;

    private const int BatchRows = 500;

    /// <summary>How long a call on a silo without a replica waits for the copy.</summary>
    private static readonly TimeSpan RemoteWait = TimeSpan.FromSeconds(20);

    /// <summary>The receipt of a reminder that was removed here, but never copied.</summary>
    private static readonly byte[] Removed = ReminderRecord.Encode(DateTime.UnixEpoch, ReminderReceipts.NeverCopied);

    private static readonly RowKind States = new(
        "The old store may have states too, but no storage provider moves in",
        "If it has states, add a MoveStatesFrom… call for each provider.");

    private static readonly RowKind SecondProvider = new(
        "The silo has another reminder provider, which grains use now or after the move",
        "Replace its line with UseRaftReminderService. Add the old provider only inside MoveRemindersFrom.");

    private readonly string _service = services.GetRequiredService<IOptions<ClusterOptions>>().Value.ServiceId;
    private readonly GrainRecords _records = new(services, ReminderMigrations.RouteOf(services), ReminderStateTable.TableName);
    private readonly bool _mayLoad = services.GetRequiredService<IServiceProviderIsService>().IsService(typeof(IReplicationHost));
    private readonly RaftReminderTable _receipts = ReminderMigrations.TableOf(services, ReminderReceipts.ServiceOf(services));
    private readonly string _receiptService = ReminderReceipts.ServiceOf(services);
    private volatile bool _mayBeCorrected = true;

    public override string Store { get; } = MigrationMark.StoreOf(options.ServiceId, options.StoreName ?? "");

    /// <summary>True if the silo has a reminder table beside the Raft table and those of moves.</summary>
    public bool HasSecondProvider { get; init; }

    public ForgottenClears Clears => field ??= new(Routes, Mark, deletes: true);

    /// <summary>Gives a reminder a receipt before it is removed. A corrected move then reports its row as a conflict.</summary>
    public async Task NoteRemovalAsync(GrainId grain, string name, CancellationToken cancellationToken)
    {
        var key = new GrainKey(grain, ReminderStateTable.Key(_receiptService, grain, name));
        if (await _records.FindAsync(key, cancellationToken).ConfigureAwait(false) is not null)
            return;

        // A removal must work on a full disk.
        var command = new Command(ReminderStateTable.TableName, key.Key, Removed, 0) { AddsNoData = true };
        await _records.Route.For(grain).ProposeAsync(command, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>
    /// True until all is copied. Also true while an empty store waits for its acceptance: this silo may have a corrected address
    /// or service id, which the mark does not show.
    /// </summary>
    public async ValueTask<bool> NeedsOldStoreAsync(CancellationToken cancellationToken)
    {
        if (!IsCopied)
            return true;
        if (!_mayBeCorrected || !_mayLoad || Mark.IsUnchecked || MigrationMark.Out(Routes, DataNames.Reminders).Exists)
            return false;
        var progress = await MigrationTable.ReadAsync(Routes, Mark.Name, cancellationToken).ConfigureAwait(false);
        return _mayBeCorrected = progress.Undecided().Any(rows => rows.Kind == RowKind.Empty.Text);
    }

    /// <summary>Copies some reminders now.</summary>
    /// <exception cref="ReplicationException">They are not known to be copied.</exception>
    public async Task ReadThroughAsync(Func<IReminderTable, Task<ReminderTableData>> read, CancellationToken cancellationToken)
    {
        await BeginAsync(cancellationToken).ConfigureAwait(false);
        for (var began = Time.GetTimestamp(); !_mayLoad && !IsCopied;)
        {
            if (Time.GetElapsedTime(began) >= RemoteWait)
                throw new ReplicationUnavailableException("This silo has no replica, so it has to wait until all reminders are copied.");
            await Task.Delay(RemoteWait / 100, Time, cancellationToken).ConfigureAwait(false);
        }

        if (await NeedsOldStoreAsync(cancellationToken).ConfigureAwait(false))
            await CopyAsync(await ReadOldAsync(read, cancellationToken).ConfigureAwait(false), new(), new(), cancellationToken)
                .ConfigureAwait(false);
    }

    public Task FetchAsync(GrainId grain, string? name, CancellationToken cancellationToken) =>
        ReadThroughAsync(table => table.ReadRows(grain), cancellationToken);

    public async Task<RowCensus> RehearseAsync(CancellationToken cancellationToken)
    {
        var types = Services.GetRequiredService<GrainTypeResolver>();
        var classes = Services.GetRequiredService<GrainClasses>().All.ToLookup(types.GetGrainType);
        var census = new RowCensus();
        foreach (var (begin, end) in Enumerable.Range(0, OtherReminderTable.Slices).Select(OtherReminderTable.RangeOf))
        {
            var rows = await ReadOldAsync(table => table.ReadRows(begin, end), cancellationToken).ConfigureAwait(false);
            Judge(rows, type => classes[type].FirstOrDefault()?.ToString(), census);
        }

        return JudgeStore(census);
    }

    public override async Task RunAsync(MigrationPass pass, CancellationToken cancellationToken)
    {
        // The old store may be the target now. Its changes must not come back.
        if (Mark.IsCopied && MigrationMark.Out(Routes, DataNames.Reminders).Exists)
        {
            var all = (await _receipts.ReadRows(0, 0, cancellationToken).ConfigureAwait(false)).Reminders;
            pass.Rows = all.Count(IsOfCopy);
            await LimitReceiptsAsync(all.Count - pass.Rows, cancellationToken).ConfigureAwait(false);
            return;
        }

        var (census, manifests) = (new RowCensus(), Services.GetRequiredService<IClusterManifestProvider>());
        var removals = 0L;
        for (var slice = pass.Cursor.Length == 0 ? 0 : int.Parse(pass.Cursor, CultureInfo.InvariantCulture);
            slice < OtherReminderTable.Slices; slice++)
        {
            var (begin, end) = OtherReminderTable.RangeOf(slice);
            var receipts = await _receipts.ReadRows(begin, end, cancellationToken).ConfigureAwait(false);
            removals += receipts.Reminders.Count(receipt => !IsOfCopy(receipt));
            var rows = await ReadOldAsync(table => table.ReadRows(begin, end), cancellationToken).ConfigureAwait(false);
            await RepeatAsync(() => CopyAsync(rows, census, pass, cancellationToken), Time, cancellationToken).ConfigureAwait(false);
            Judge(rows, type => manifests.Current.AllGrainManifests.Any(silo => silo.Grains.ContainsKey(type)) ? type.ToString() : null, census);
            foreach (var vanished in receipts.Reminders.Where(IsOfCopy).ExceptBy(rows.Select(ReminderId.Of), ReminderId.Of))
                await ReportVanishedAsync(vanished, pass, cancellationToken).ConfigureAwait(false);
            await pass.AdvanceAsync(rows.Count, (slice + 1).ToString(CultureInfo.InvariantCulture), cancellationToken).ConfigureAwait(false);
        }

        // The copy does not wait for an acceptance, because silos without a replica have no reminders until it ends.
        await Mark.SetCopiedAsync(Store, KeyFormat, cancellationToken).ConfigureAwait(false);
        if (pass.IsFirst)
            return;
        var isDecided = await JudgeStore(census).SaveAsync(Routes, Mark.Name, Store, cancellationToken).ConfigureAwait(false);
        await MigrationTable.ChangeAsync(Routes, Mark.Name, progress => progress.IsReviewed = true, cancellationToken).ConfigureAwait(false);
        if (isDecided && pass is { WasEqual: true, IsClean: true } && !census.HasHeldRows)
            await LimitReceiptsAsync(removals, cancellationToken).ConfigureAwait(false);
    }

    public void Dispose() => old.Dispose();

    /// <summary>A reminder has its whole grain id, so it is placed if the grain's class exists.</summary>
    private static void Judge(IEnumerable<ReminderEntry> rows, Func<GrainType, string?> classOf, RowCensus census)
    {
        const string Remedy = "Start a silo that has the class, with its former grain type.";
        foreach (var row in rows)
        {
            var type = new GrainType(DataNames.WithoutArguments(row.GrainId.Type.AsSpan()).ToArray());
            if (classOf(type) is { } grainClass)
                census.Place(grainClass);
            else
                census.List(new($"No silo has a grain class with the type '{type}'", Remedy), ReminderId.Of(row).ToString());
        }
    }

    private static GrainKey KeyOf(string service, ReminderEntry entry) =>
        new(entry.GrainId, ReminderStateTable.Key(service, entry.GrainId, entry.ReminderName));

    private static bool IsOfCopy(ReminderEntry receipt) => receipt.Period != ReminderReceipts.NeverCopied;

    private static bool Has(StateRecord? record, ReadOnlyMemory<byte> value) => record is { } found && found.Value.Span.SequenceEqual(value.Span);

    private Task LimitReceiptsAsync(long removals, CancellationToken cancellationToken) =>
        removals > MaxRemovals ? new ReminderReceipts(Services).SweepAsync(cancellationToken) : Task.CompletedTask;

    /// <summary>Adds the findings that concern the whole store. A reminder table does not show the states beside it.</summary>
    private RowCensus JudgeStore(RowCensus census)
    {
        var moves = Services.GetServices<Migration>().Select(move => move.Mark.Name).ToList();
        var storages = Services.GetServices<ProviderClaim>().Where(provider => DataNames.KindOf(provider.Name) == DataNames.Storage)
            .Select(provider => MigrationMark.In(Routes, provider.Name)).ToList();
        census.ListIfEmpty();
        if (storages.Count > 0 && !storages.Exists(mark => mark.Exists || moves.Contains(mark.Name)))
            census.List(States, example: null, rows: 0);
        if (HasSecondProvider)
            census.List(SecondProvider, example: null, rows: 0);
        return census;
    }

    private async Task<IList<ReminderEntry>> ReadOldAsync(Func<IReminderTable, Task<ReminderTableData>> read, CancellationToken cancellationToken)
    {
        try
        {
            return (await old.UseAsync(read, cancellationToken).ConfigureAwait(false))?.Reminders ?? [];
        }
        catch (Exception error) when (!cancellationToken.IsCancellationRequested)
        {
            throw new ReplicationUnavailableException($"The old store of the reminders has not answered: {error.Message}", error);
        }
    }

    private async Task CopyAsync(IEnumerable<ReminderEntry> rows, RowCensus census, MigrationPass pass, CancellationToken cancellationToken)
    {
        foreach (var batch in rows.DistinctBy(ReminderId.Of).Chunk(BatchRows))
        {
            while (!await TryCopyAsync(batch, census, pass, cancellationToken).ConfigureAwait(false))
                cancellationToken.ThrowIfCancellationRequested();
        }
    }

    /// <returns>False if another silo has changed one of the reminders meanwhile.</returns>
    private async Task<bool> TryCopyAsync(ReminderEntry[] rows, RowCensus census, MigrationPass pass, CancellationToken cancellationToken)
    {
        // Both records of a reminder are in one group, so they are read from one snapshot.
        List<GrainKey> keys = [.. rows.SelectMany(row => new[] { KeyOf(_receiptService, row), KeyOf(_service, row) })];
        var stored = await _records.FindAsync(keys, cancellationToken).ConfigureAwait(false);
        List<(GrainId, LoadedRecord[])> units = [];
        List<ReminderId> copied = [], conflicts = [], held = [];
        bool? holds = null;
        for (var i = 0; i < rows.Length; i++)
        {
            var (receipt, own, value) = (stored[2 * i], stored[(2 * i) + 1], ReminderRecord.Encode(rows[i].StartAt, rows[i].Period));
            if (Has(receipt, value))
                continue;
            var nextReceipt = new LoadedRecord(keys[2 * i].Key, value, 0, receipt?.Version ?? 0);
            if (receipt is null && own is null && (holds ??= await Clears.HoldsAsync(Store, cancellationToken).ConfigureAwait(false)))
            {
                held.Add(ReminderId.Of(rows[i]));
            }
            else if (receipt is { } before ? Has(own, before.Value) : own is null)
            {
                units.Add((rows[i].GrainId, [nextReceipt, new(keys[(2 * i) + 1].Key, value, 0, own?.Version ?? 0)]));
                copied.Add(ReminderId.Of(rows[i]));
            }
            else if (Has(own, value) || pass.Accepts)
            {
                units.Add((rows[i].GrainId, [nextReceipt]));
            }
            else
            {
                conflicts.Add(ReminderId.Of(rows[i]));
            }
        }

        try
        {
            await _records.LoadAsync(units, LoadFlags.None, cancellationToken).ConfigureAwait(false);
        }
        catch (LoadRejectedException)
        {
            return false;
        }

        held.ForEach(reminder => census.List(RowKind.Held, reminder.ToString()));
        copied.ForEach(reminder => pass.AddChanged(reminder.ToString));
        conflicts.ForEach(reminder => pass.AddConflict(reminder.ToString(), "was changed in both stores"));
        return true;
    }

    /// <summary>A removal is never copied: the old store may have lost its data, or may have been emptied on purpose.</summary>
    private async Task ReportVanishedAsync(ReminderEntry receipt, MigrationPass pass, CancellationToken cancellationToken)
    {
        if (await _records.FindAsync(KeyOf(_service, receipt), cancellationToken).ConfigureAwait(false) is null)
            return;
        if (pass.Accepts)
            await _receipts.RemoveRow(receipt.GrainId, receipt.ReminderName, receipt.ETag!, cancellationToken).ConfigureAwait(false);
        else
            pass.AddConflict(ReminderId.Of(receipt).ToString(), "was removed in the old store after it was copied");
    }
}
