using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Serialization.Contracts;

/// <summary>The content of the <see cref="ContractTable"/> at one version.</summary>
/// <param name="Version">The version of the last change; 0 before the first one.</param>
internal sealed record CatalogContracts(long Version, IReadOnlyDictionary<StateAddress, CatalogContract> States)
{
    public static readonly CatalogContracts Empty = new(0, new Dictionary<StateAddress, CatalogContract>());

    /// <summary>True if the table has the <see cref="ContractTable.ProductionNote"/>.</summary>
    public bool HasRunProduction { get; init; }
}

/// <summary>
/// The state contracts, in the group <c>default</c>: a <see cref="CatalogContract"/> for each state, and an empty header. Every
/// change writes the header, and expects the version from which it was planned. So of two builds that start at once, the
/// second one is compared with the first. <c>catalog forget</c> removes the records of a state.
/// </summary>
internal sealed class ContractTable() : ProviderTable<ContractTable.Change[]>(TableName), IRestrictedTable
{
    public const string TableName = "contracts";

    private static readonly byte[] HeaderKey = [0];
    private static readonly StateAddress Production = new("", "", "build/production");

    /// <summary>
    /// Notes that a production build has run in the cluster. It is never removed. Earlier releases take it for a state that they
    /// do not declare.
    /// </summary>
    public static Change ProductionNote { get; } = new(KeyOf(Production), new CatalogContract([0], [], default).Encode());

    /// <summary>Creates the command <c>format | count | (key | record)*</c>. An empty record is a removal.</summary>
    public static Command ToCommand(CatalogContracts planned, IReadOnlyList<Change> changes)
    {
        var payload = FieldWriter.Record().Count(changes.Count);
        foreach (var (key, record) in changes)
            payload.Bytes(key.Span).Bytes(record.Span);
        return new(TableName, HeaderKey, payload.ToArray(), planned.Version);
    }

    public static byte[] KeyOf(StateAddress state) =>
        FieldWriter.Key().Text(state.GrainType).Text(state.StateName).Text(state.Provider).ToKey();

    /// <summary>Reads the table linearizably.</summary>
    /// <exception cref="ReplicationException">The group has not answered.</exception>
    public static async Task<CatalogContracts> ReadAsync(IGroupClient group, CancellationToken cancellationToken)
    {
        List<(ReadOnlyMemory<byte>, long, ReadOnlyMemory<byte>)> rows = [];
        await foreach (var page in group.ScanAsync(new(TableName), cancellationToken).ConfigureAwait(false))
            rows.AddRange(page.Records.Select(record => (record.Key, record.Version, record.Value)));
        return Collect(rows);
    }

    /// <summary>Reads the table from the replica of this silo; empty without one that is in service.</summary>
    public static CatalogContracts ReadLocal(RaftGroup? replica)
    {
        try
        {
            using var table = replica?.OpenSnapshot(TableName);
            return table is null
                ? CatalogContracts.Empty
                : Collect(table.ScanRange(default, null).Select(row => (row.Key, row.Value.Version, row.Value.Value)));
        }
        catch (GroupUnavailableException)
        {
            return CatalogContracts.Empty;
        }
    }

    /// <remarks>A leader of an earlier release must never get such a command, so the table must have begun.</remarks>
    public ValueTask<string?> FindForbiddenAsync(RaftGroup group, Command command, CancellationToken cancellationToken) =>
        new(command.ExpectedVersion is not > 0 ? "change contracts that it has not read"
            : Array.Exists(Read(command.Key.Span, command.Payload), change => change.Record.IsEmpty) ? "remove a contract"
            : null);

    public override string Describe(in Command command) => "state contracts";

    protected override Change[] Decode(ref FieldReader payload)
    {
        var changes = new Change[payload.Count()];
        for (var i = 0; i < changes.Length; i++)
            changes[i] = new(payload.Bytes(), payload.Bytes());
        return changes;
    }

    protected override bool Validate(in Change[] command, FieldReader key) =>
        key.Byte() == HeaderKey[0] && key.IsEnd && Array.TrueForAll(command, change =>
            change.Key.Span.SequenceEqual(KeyOf(ReadKey(change.Key.Span)))
            && (change.Record.IsEmpty || CatalogContract.Decode(change.Record).Served.Count > 0));

    protected override CommandOutcome Apply(in Change[] command, in CommandContext context, IStateTransaction state)
    {
        foreach (var (key, record) in command)
        {
            if (record.IsEmpty)
                state.Delete(key.Span);
            else
                state.Put(key.Span, record.Span);
        }

        state.Put(context.Key, FieldWriter.Record().ToArray().AsSpan());
        return CommandOutcome.Ok();
    }

    /// <remarks>The build that frees the space must be noted too, or it could not return.</remarks>
    protected override bool RunsOnFullDisk(in Change[] command) => true;

    private static StateAddress ReadKey(ReadOnlySpan<byte> key)
    {
        var reader = FieldReader.Key(key);
        return new(reader.Text(), reader.Text(), reader.Text());
    }

    private static CatalogContracts Collect(IEnumerable<(ReadOnlyMemory<byte> Key, long Version, ReadOnlyMemory<byte> Value)> rows)
    {
        var version = 0L;
        var states = new Dictionary<StateAddress, CatalogContract>();
        foreach (var row in rows)
        {
            if (row.Key.Span.SequenceEqual(HeaderKey))
                version = row.Version;
            else
                states[ReadKey(row.Key.Span)] = CatalogContract.Decode(row.Value);
        }

        var hasRunProduction = states.Remove(Production);
        return new(version, states) { HasRunProduction = hasRunProduction };
    }

    /// <param name="Record">An encoded <see cref="CatalogContract"/>; empty to remove the key.</param>
    internal readonly record struct Change(ReadOnlyMemory<byte> Key, ReadOnlyMemory<byte> Record);
}
