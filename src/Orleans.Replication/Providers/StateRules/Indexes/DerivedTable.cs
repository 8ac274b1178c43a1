using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Providers.StateRules.Indexes;

/// <summary>
/// A table whose records the leader derives from states, in the command or the load that changes a state. Each index or feed in
/// it has an <see cref="IndexHeader"/>. Its own commands are the steps that create, build and erase one.
/// </summary>
internal abstract class DerivedTable(string name) : ProviderTable<DerivedTable.Step>(name), ICompanionTable, IRestrictedTable, ISpaceUser
{
    /// <summary>An upper limit for what a change needs in the log, beside its key and its value.</summary>
    protected const int ChangeBytes = 48;

    private const int MaxErased = 1024;

    /// <summary>The numbers are sent between silos.</summary>
    internal enum StepKind : byte
    {
        /// <summary>The data is the header. In place of records, an index can have its <see cref="SelectorCode"/>.</summary>
        Create = 1,

        /// <summary>Adds some records. The data is the key at which the build continues; empty after the last.</summary>
        Fill = 2,

        /// <summary>
        /// Indexes records again. The answer is the number of those that are done. With a reason as its data, it skips them.
        /// </summary>
        Retry = 3,

        Drop = 4,

        /// <summary>Deletes some records from the key in the data on, and at last the header. The answer is the next key.</summary>
        Erase = 5,

        /// <summary>Removes some deletions of a feed, up to the index in the data. The answer is empty if none is left.</summary>
        Sweep = 6,

        /// <summary>Stores the <see cref="SelectorCode"/> of the leader's build.</summary>
        Adopt = 7,
    }

    /// <summary>Creates a step. It has no effect if the header has changed since it was read.</summary>
    /// <param name="records">Keys in the table of the states. The step reads their current values.</param>
    public static Command ToCommand(
        string table, IndexHeader header, StepKind kind, ReadOnlySpan<byte> data = default, IEnumerable<byte[]>? records = null)
    {
        var writer = FieldWriter.Record().Byte((byte)kind).Bytes(data);
        foreach (var key in records ?? [])
            writer.Bytes(key);
        return new(table, header.Keys.Header, writer.ToArray(), header.Version);
    }

    public bool Accompanies(string table) => DataKinds.OfTable(table)?.Kind is DataNames.Storage or DataNames.States;

    public abstract void Follow(IAccompaniedCommand command);

    public virtual IEnumerable<byte[]>? RecordsOf(ReadOnlySpan<byte> key) => null;

    public abstract ValueTask<string?> FindForbiddenAsync(RaftGroup group, Command command, CancellationToken cancellationToken);

    public override void NameRecords(ReadOnlySpan<byte> key, ReadOnlyMemory<byte> payload, INeededRecords needed)
    {
        // The leader has just read the states of a build's step.
        if (Read(key, payload) is not { Kind: not (StepKind.Fill or StepKind.Create), Records: [_, ..] records }
            || !needed.TryGet(key, out var stored))
            return;
        var header = IndexHeader.Decode(key, stored.Value, stored.Version);
        var states = needed.Of(header.Source.Layout.Table);
        foreach (var record in records)
            states.Add(record.Span);
    }

    protected static int BudgetOf(in CommandContext context) => Math.Min(context.MaxCommandBytes ?? int.MaxValue, 512 << 10) / 2;

    /// <remarks>The cache is only emptied. It could not be corrected if the command were undone later.</remarks>
    protected static void Drop(IndexHeader header, IStateTransaction table, IDictionary<string, object> cache)
    {
        table.Put(header.Keys.Header, (header with { Phase = IndexPhase.Dropped, Next = default }).Encode());
        cache.Clear();
    }

    /// <summary>Stores where the build continues after the first <paramref name="done"/> records of a step.</summary>
    protected static void Advance(IndexHeader header, in Step step, int done, IStateTransaction table)
    {
        var next = done < step.Records.Count ? step.Records[done] : step.Data;
        var phase = next.IsEmpty ? IndexPhase.Ready : IndexPhase.Building;
        table.Put(header.Keys.Header, (header with { Phase = phase, Done = header.Done + done, Next = next }).Encode());
    }

    protected override Step Decode(ref FieldReader payload)
    {
        var step = new Step((StepKind)payload.Byte(), payload.Bytes(), []);
        while (!payload.IsEnd)
            step.Records.Add(payload.Bytes());
        return step;
    }

    protected override bool Validate(in Step command, FieldReader key) =>
        key.Byte() == 0 && !key.IsEnd && Enum.IsDefined(command.Kind);

    protected override bool RunsOnFullDisk(in Step command) => command.Kind is StepKind.Drop or StepKind.Erase or StepKind.Sweep;

    protected sealed override CommandOutcome Apply(in Step command, in CommandContext context, IStateTransaction state)
    {
        var header = state.TryGet(context.Key, out var stored) ? IndexHeader.Decode(context.Key, stored.Value, stored.Version) : null;
        switch (command.Kind, header?.Phase)
        {
            case (StepKind.Create, null):
                var created = IndexHeader.Decode(context.Key, command.Data, 0);
                Create(created, state);
                if (command.Records is [var selector])
                    state.Put(created.Keys.Selector, selector.Span);
                context.Cache.Clear();
                return CommandOutcome.Ok();
            case (StepKind.Drop, not null):
                Drop(header!, state, context.Cache);
                return CommandOutcome.Ok();
            case (StepKind.Erase, IndexPhase.Dropped):
                return CommandOutcome.Ok(Erase(header!, command.Data, BudgetOf(context), state));
            case (_, IndexPhase.Building or IndexPhase.Ready):
                return Run(header!, command, context, state);
            default:
                return CommandOutcome.Rejected();
        }
    }

    protected virtual void Create(IndexHeader header, IStateTransaction table) => table.Put(header.Keys.Header, header.Encode());

    /// <summary>Runs one of the other steps, for a header that is not dropped.</summary>
    protected abstract CommandOutcome Run(IndexHeader header, in Step step, in CommandContext context, IStateTransaction table);

    /// <remarks>Nothing adds records after a drop, so none are left before the key of the last answer.</remarks>
    private static byte[] Erase(IndexHeader header, ReadOnlyMemory<byte> from, int budget, IStateTransaction table)
    {
        var all = RecordRange.Prefix(header.Keys.Records);
        var keys = table.ScanRange(from.IsEmpty ? all.First : from, all.End).Select(row => row.Key).Take(MaxErased).ToList();
        if (keys.Count == 0)
            table.Delete(header.Keys.Header);
        foreach (var key in keys)
        {
            table.Delete(key.Span);
            if ((budget -= key.Length + ChangeBytes) <= 0)
                return key.ToArray();
        }

        return keys is [.., var last] ? last.ToArray() : [];
    }

    /// <summary>A command: <c>format | kind | data | keys of records</c>. Its key is that of the header.</summary>
    internal readonly record struct Step(StepKind Kind, ReadOnlyMemory<byte> Data, List<ReadOnlyMemory<byte>> Records);
}
