using Orleans.Replication.Data;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Providers.StateRules.Indexes;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Providers.StateRules.Feeds;

/// <summary>
/// The feeds of a group (SAFETY 45). Each state has one entry, at the index of its last change (<see cref="FeedKeys"/>).
/// A write decodes nothing, so a leader keeps a feed also if its own build does not declare it.
/// </summary>
/// <param name="time">The application's clock, not the silo's, so that a test can advance it.</param>
internal sealed class FeedTable(DeclaredRules own, TimeProvider time) : DerivedTable(TableName)
{
    public const string TableName = "feeds";

    /// <summary>Stands for the <see cref="IndexHeader.Codec"/>. The space keeps the id of a feed apart from those of indexes.</summary>
    public const string Codec = "state feed";

    /// <summary>The most deletions that one step removes.</summary>
    public const int MaxSwept = 512;

    private const string CacheKey = "kept";

    /// <summary>Creates the step that removes some of the deletions up to an index.</summary>
    public static Command Sweep(IndexHeader header, long through) =>
        ToCommand(TableName, header, StepKind.Sweep, FieldWriter.Key().Int64(through).ToArray()) with { ExpectedVersion = null };

    /// <summary>Returns the deletions up to an index, the oldest first.</summary>
    public static IEnumerable<KeyValuePair<ReadOnlyMemory<byte>, StateRecord>> DeletionsIn(IStateReader table, FeedKeys keys, long through)
    {
        // A step can end among the deletions of one index. Starting there skips the records that earlier steps have deleted.
        var swept = table.TryGet(keys.Swept, out var record) ? FieldReader.Record(record.Value).Int64() : 0;
        var range = keys.Deletions(swept - 1, through);
        return table.ScanRange(range.First, range.End);
    }

    public override void Follow(IAccompaniedCommand command)
    {
        foreach (var (header, keys) in KeptIn(command))
        {
            if (header.Source.Layout.Table == command.Table)
                Follow(command, header, keys);
        }
    }

    public override ValueTask<string?> FindForbiddenAsync(RaftGroup group, Command command, CancellationToken cancellationToken) =>
        new("change a feed");

    protected override void Create(IndexHeader header, IStateTransaction table)
    {
        base.Create(header, table);
        BeginEpoch(new(header), table);
    }

    protected override CommandOutcome Run(IndexHeader header, in Step step, in CommandContext context, IStateTransaction table) =>
        (step.Kind, header.Phase) switch
        {
            (StepKind.Fill, IndexPhase.Building) => Fill(header, step, context, table),
            (StepKind.Sweep, _) => Sweep(new FeedKeys(header), FieldReader.Key(step.Data.Span).Int64(), BudgetOf(context), table),
            _ => CommandOutcome.Rejected(),
        };

    /// <summary>Returns the feeds that writes must keep. They are read once, so other states pay nothing.</summary>
    private static (IndexHeader Header, FeedKeys Keys)[] KeptIn(IAccompaniedCommand command)
    {
        if (!command.Cache.TryGetValue(CacheKey, out var kept))
        {
            command.Cache[CacheKey] = kept = IndexHeader.AllIn(command.Open())
                .Where(header => header.Phase != IndexPhase.Dropped).Select(header => (header, new FeedKeys(header))).ToArray();
        }

        return ((IndexHeader, FeedKeys)[])kept;
    }

    private static void BeginEpoch(FeedKeys keys, IStateTransaction table) =>
        table.Put(keys.Epoch, FieldWriter.Record().Guid(Guid.NewGuid()).ToArray());

    /// <summary>False for a missing record, and for that of a cleared state. Reads no large value.</summary>
    private static bool HasState(StateSource source, in StateRecord record) =>
        record.Version != 0 && (record.Pieces.Length != source.Layout.Tombstone.Length || !source.Layout.IsCleared(record.Value));

    /// <remarks>An entry that a write has made has the same key, so the order of both does not matter.</remarks>
    private static CommandOutcome Fill(IndexHeader header, in Step step, in CommandContext context, IStateTransaction table)
    {
        var source = header.Source;
        var keys = new FeedKeys(header);
        var states = context.OtherTables!.Open(source.Layout.Table);
        var budget = BudgetOf(context);
        var done = 0;
        for (; done < step.Records.Count && budget > 0; done++)
        {
            var key = step.Records[done].Span;
            if (!source.IsState(key) || !states.TryGet(key, out var record) || !HasState(source, record))
                continue;
            var entry = keys.State(record.Version, source.GrainKeyOf(key));
            ((TableTransaction)table).PutUnread(entry, []);
            budget -= entry.Length + ChangeBytes;
        }

        Advance(header, step, done, table);
        return CommandOutcome.Ok();
    }

    private static CommandOutcome Sweep(FeedKeys keys, long through, int budget, IStateTransaction table)
    {
        var swept = 0L;
        foreach (var (entry, _) in DeletionsIn(table, keys, through).Take(MaxSwept).ToList())
        {
            table.Delete(entry.Span);
            table.Delete(keys.DeletionOf(keys.GrainKeyOf(entry.Span)));
            swept = keys.IndexOf(entry.Span);
            budget -= 2 * (entry.Length + ChangeBytes);
            if (budget <= 0)
                break;
        }

        if (swept == 0)
            return CommandOutcome.Ok();
        var record = FieldWriter.Record().Int64(swept).ToArray();
        table.Put(keys.Swept, record);
        return CommandOutcome.Ok(record);
    }

    private void Follow(IAccompaniedCommand command, IndexHeader header, FeedKeys keys)
    {
        var source = header.Source;
        var isOutOfOrder = false;
        foreach (var key in command.ChangedKeys)
        {
            var isState = source.IsState(key.Span);
            if (!isState && !source.IsRow(key.Span))
                continue;
            command.Records.TryGet(key.Span, out var record);
            if (isState ? command.IsTooLarge : MayBecomeState(header, key.Span, record))
            {
                Drop(header, command.Open(), command.Cache);
                return;
            }

            if (!isState)
                continue;
            MoveEntry(command, source, keys, key.Span, record);
            isOutOfOrder |= command.IsOfMove || (record.Version != 0 && record.Version != command.Index);
        }

        // A move keeps old versions, and leaves no deletions. Cursors could pass both.
        if (isOutOfOrder)
            BeginEpoch(keys, command.Open());
    }

    /// <summary>True for a row of a former store that a grain may still take as its state. Only a new build can wait for that.</summary>
    private bool MayBecomeState(IndexHeader header, ReadOnlySpan<byte> key, in StateRecord row) =>
        row.Version != 0 && (own.FindFeed(header.Id) is not { } declared || declared.State.Access.DescribeWaiting(key, row) is not null);

    /// <summary>Replaces the entry of a state that the command has written or deleted.</summary>
    /// <param name="record">The record after the command; version 0 if it was deleted.</param>
    private void MoveEntry(IAccompaniedCommand command, StateSource source, FeedKeys keys, ReadOnlySpan<byte> key, in StateRecord record)
    {
        var table = (TableTransaction)command.Open();
        var grainKey = source.GrainKeyOf(key);
        var before = command.Before(key);

        // The command knows only the version of a record that it has deleted. A longer value proves that there was a state.
        var hadState = before.Version != 0 && before.Pieces.Length > source.Layout.Tombstone.Length;
        var deletedAt = hadState ? 0 : table.VersionOf(keys.DeletionOf(grainKey));
        var hadEntry = before.Version != 0 && deletedAt == 0;
        if (hadEntry)
            table.DeleteUnread(keys.State(before.Version, grainKey));
        if (HasState(source, record))
        {
            table.PutUnread(keys.State(record.Version, grainKey), []);
            if (deletedAt == 0)
                return;
            table.Delete(keys.Deletion(deletedAt, grainKey));
            table.Delete(keys.DeletionOf(grainKey));
        }
        else if (hadEntry && !command.IsOfMove)
        {
            table.Put(keys.Deletion(command.Index, grainKey), FieldWriter.Record().Time(time.GetUtcNow().UtcDateTime).ToArray());
            table.PutUnread(keys.DeletionOf(grainKey), []);
        }
    }
}
