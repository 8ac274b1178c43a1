using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Cluster.Moves;

/// <summary>The groups and the tables of a move.</summary>
/// <param name="name">The name of the data in the catalog.</param>
/// <param name="move">The move, in any phase.</param>
internal sealed class MoveLayout(string name, DataMove move)
{
    public string Name => name;

    /// <inheritdoc cref="DataMove.Id"/>
    public long Id => move.Id;

    public IReadOnlyList<string> Sources { get; } = ShardSets.GroupsOf(move.From, move.FromCount);

    public IReadOnlyList<string> Targets { get; } = ShardSets.GroupsOf(move.To, move.ToCount);

    public IReadOnlyList<MovedTable> Tables { get; } =
    [
        .. from table in DataRange.TablesOf(name)
           from range in move.OwnsPlace && table == ICollectionsTable.TableName
               ? [new(default, QueueKeys.Prefix), new(StateKeys.EndOfPrefix(QueueKeys.Prefix), null)]
               : (RecordRange[])[RecordRange.Prefix(DataRange.Of(name)!.Prefix)]
           select new MovedTable(table, range),
    ];

    /// <summary>The starts of the moved keys in the whole state of a group. The logs of streams may be among them.</summary>
    public IEnumerable<byte[]> Prefixes =>
        DataRange.TablesOf(name).Select(table => (byte[])[.. StateKeys.Table(table), .. DataRange.Of(name)!.Prefix.Span]);

    /// <summary>True if a group has any record of the data, also behind a fence.</summary>
    /// <exception cref="ReplicationException">The group has not answered.</exception>
    public async Task<bool> IsInAsync(IGroupClient group, CancellationToken cancellationToken)
    {
        foreach (var table in Tables)
        {
            await foreach (var page in group.ScanAsync(table.ScanKeys(after: null, maxRecords: 1), cancellationToken).ConfigureAwait(false))
            {
                if (page.Records.Count > 0)
                    return true;
            }
        }

        return false;
    }
}

/// <summary>A range of one table that a move copies.</summary>
internal sealed class MovedTable(string name, RecordRange range)
{
    private readonly DataKind _owners = DataKinds.OfTable(name) ?? throw new InvalidOperationException($"Table '{name}' has no owners.");

    public string Name => name;

    public RecordRange Range => range;

    /// <summary>The start of the keys of the table in the whole state of a group.</summary>
    public byte[] Prefix { get; } = StateKeys.Table(name);

    /// <summary>True if a key of the whole state of a group is in the <see cref="Range"/>.</summary>
    public bool Contains(byte[] key) => key.AsSpan().StartsWith(Prefix) && range.Contains(RecordRange.Key(key.AsMemory(Prefix.Length)));

    /// <summary>Returns the position of a record's group among the groups of a place.</summary>
    public int ShardOf(ReadOnlySpan<byte> key, int groups) =>
        groups > 1 && _owners.FindOwner(key) is { } owner ? ShardKey.GetShard(owner.Grain, groups) : 0;

    /// <summary>Returns the part of the <see cref="Range"/> after a key; all of it for null.</summary>
    public RecordRange After(ReadOnlyMemory<byte>? key) => key is { } last ? Range with { First = (byte[])[.. last.Span, 0] } : Range;

    /// <summary>Returns a scan of the keys and versions.</summary>
    public RecordScan ScanKeys(ReadOnlyMemory<byte>? after, int maxRecords) =>
        new(name, [After(after) with { MaxRecords = maxRecords }]) { ValuesAfter = RecordScan.NoValues, PastFences = true };
}
