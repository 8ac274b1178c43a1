using Orleans.Replication.Data;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Providers.StateRules.Expiry;

/// <summary>
/// The <see cref="ExpiryClock"/> of each rule, by the <see cref="StateSource.Key"/>. A command is the new record, or only
/// the format for a deletion. Each expects the version of the record that it replaces.
/// </summary>
internal sealed class ExpiryTable() : ProviderTable<bool>(TableName), IPipelinedTable, IExpiringStates
{
    public const string TableName = "expiry";

    public static Command Replace(StateSource source, ExpiryClock next) =>
        new(TableName, source.Key, next.Encode(), next.Version);

    public static Command Remove(StateSource source, long version) =>
        new(TableName, source.Key, new[] { FieldWriter.Format }, version);

    public static StateSource SourceOf(ReadOnlySpan<byte> key)
    {
        var reader = FieldReader.Key(key);
        return StateSource.Read(ref reader);
    }

    /// <summary>Reads the record of a rule, linearizably; null if the group has none.</summary>
    public static async Task<ExpiryClock?> FindAsync(
        IGroupClient group, StateSource source, CancellationToken cancellationToken)
    {
        // Unlike a single read, a scan also reaches a shard on another silo.
        var page = await group.ScanAsync(new(TableName, [RecordRange.Key(source.Key)]), cancellationToken).FirstAsync(
            cancellationToken)
            .ConfigureAwait(false);
        return page.Records is [var record] ? ExpiryClock.Decode(new(record.Value, record.Version)) : null;
    }

    /// <remarks>The clock of a rule decides, because the leader's own build may not declare the rule.</remarks>
    public bool Expires(ReadOnlySpan<byte> state, IOtherTables tables)
    {
        foreach (var (key, _) in tables.Open(TableName).Scan(ReadOnlyMemory<byte>.Empty))
        {
            var source = SourceOf(key.Span);
            if (source.Layout.Table == IStatesTable.TableName && source.IsState(state))
                return true;
        }

        return false;
    }

    /// <returns>True for a deletion.</returns>
    protected override bool Decode(ref FieldReader payload) => payload.Rest().IsEmpty;

    protected override bool Validate(in bool command, FieldReader key) => StateSource.Read(ref key) is not null && key.IsEnd;

    /// <remarks>Expiry frees space, so its clock must go on.</remarks>
    protected override bool RunsOnFullDisk(in bool command) => true;

    protected override CommandOutcome Apply(in bool command, in CommandContext context, IStateTransaction state)
    {
        if (command)
            state.Delete(context.Key);
        else
            state.Put(context.Key, context.Payload.Span);
        return CommandOutcome.Ok();
    }
}
