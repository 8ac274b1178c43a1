using System.Text;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;
using Orleans.Replication.Tables;

namespace Orleans.Replication.Groups.Catalog;

/// <summary>The records of a provider in a group: all of them, or those of one state of a grain type.</summary>
internal sealed class DataRange
{
    /// <summary>The number of records of a grain type in which <see cref="HasRecords"/> looks for a state name.</summary>
    private const int MaxSampled = 64;

    private readonly IReadOnlyList<string> _tables;
    private readonly byte[] _prefix;
    private readonly byte[] _grainType;
    private readonly byte[] _stateName;

    private DataRange(IReadOnlyList<string> tables, byte[] prefix, string grainType, string stateName) =>
        (_tables, _prefix, _grainType, _stateName) = (tables, prefix, Encoding.UTF8.GetBytes(grainType), Encoding.UTF8.GetBytes(stateName));

    /// <summary>For a stream provider: the starts of its keys. They are among those of the collections.</summary>
    private byte[][]? Queues { get; init; }

    private bool SparesQueues { get; init; }

    public string Table => _tables[0];

    /// <inheritdoc cref="TablesOf"/>
    public IReadOnlyList<string> Tables => _tables;

    /// <summary>The start of all keys of the provider, in each of its tables.</summary>
    public ReadOnlyMemory<byte> Prefix => _prefix;

    /// <summary>The records in which a state of a grain type is searched; null for a generic type, whose keys are apart.</summary>
    public (byte[] Prefix, int Records)? Sample =>
        _grainType.Contains((byte)'`') ? null : (_grainType.Length == 0 ? _prefix : PrefixOf(_grainType), MaxSampled);

    /// <summary>Returns the range of a provider; null for a provider whose records only describe the running cluster.</summary>
    /// <param name="provider">The provider's name in the catalog.</param>
    /// <param name="grainType">Empty for all grains.</param>
    /// <param name="stateName">Empty for all states of the grain.</param>
    /// <param name="sparesQueues">True for replicated states without the logs of streams.</param>
    public static DataRange? Of(string provider, string grainType = "", string stateName = "", bool sparesQueues = false)
    {
        if (DataNames.Split(provider) is (DataNames.Streams, var streams))
            return new([ICollectionsTable.TableName], [], "", "") { Queues = QueueKeys.PrefixesOf(streams) };
        return TablesOf(provider) is [_, ..] tables
            ? new(tables, DataKinds.Of(provider)!.PrefixOf(provider), grainType, stateName) { SparesQueues = sparesQueues }
            : null;
    }

    /// <summary>All tables of a provider that can move. Fences and moves cover each of them.</summary>
    public static IReadOnlyList<string> TablesOf(string provider) =>
    [
        .. DataKinds.All.Where(kind => kind.CanMove && kind.CatalogKind == DataNames.KindOf(provider))
            .Select(kind => kind.Table).Distinct(),
    ];

    /// <summary>True for a provider whose keys continue with a grain.</summary>
    public static bool HasGrains(string provider) => DataKinds.Of(provider) is { SortsByGrain: true } kind
        && kind.Kind == kind.CatalogKind && DataNames.Split(provider).Name.Length > 0;

    /// <summary>Returns the names in the catalog of all named providers that have records in a group.</summary>
    public static IEnumerable<string> ProvidersIn(RaftGroup replica) =>
        from kind in DataKinds.All
        where kind is { CanMove: true, Scope: DataScope.Provider } && replica.Tables.Any(table => table.Name == kind.Table)
        from name in FieldsAfter([], replica.GetReader(kind.Table))
        select DataNames.Of(kind.CatalogKind, Encoding.UTF8.GetString(name));

    /// <summary>True if a key of any table is in this range.</summary>
    /// <param name="isScan">True for the first key of a scan. It counts as one of the collections, also if it is in a log of streams.</param>
    public bool Contains(string table, ReadOnlySpan<byte> key, bool isScan = false) => _tables.Contains(table) && Contains(key)
        && (isScan ? Queues is null : !(SparesQueues && QueueKeys.Contains(table, key)));

    /// <summary>True if a key of the table is in this range. A key that ends too early is not.</summary>
    public bool Contains(ReadOnlySpan<byte> key)
    {
        foreach (var prefix in Queues ?? [])
        {
            if (key.StartsWith(prefix))
                return true;
        }

        if (Queues is not null || !key.StartsWith(_prefix))
            return false;
        if (_grainType.Length == 0)
            return true;
        try
        {
            var reader = FieldReader.Key(key[_prefix.Length..]);
            if (reader.IsEnd || !DataNames.WithoutArguments(reader.Span()).SequenceEqual(_grainType))
                return false;
            reader.Skip();
            return _stateName.Length == 0 || reader.Span().SequenceEqual(_stateName);
        }
        catch (UnreadableStateException)
        {
            return false;
        }
    }

    /// <summary>Looks for a record in this range. The cost does not depend on the number of grains.</summary>
    /// <returns>Null if the grain type has many records, and the first ones are of other states.</returns>
    public bool? HasRecords(IStateReader table)
    {
        bool? answer = false;
        foreach (var prefix in _grainType.Length == 0 ? Queues ?? [_prefix] : PrefixesOfType(table))
        {
            var seen = 0;
            if (table.Scan(prefix).Take(MaxSampled).Any(row => ++seen > 0 && Contains(row.Key.Span)))
                return true;
            if (seen == MaxSampled)
                answer = null;
        }

        return answer;
    }

    /// <summary>Keys sort by the length of the grain type. So a generic type needs one seek for each type in the table.</summary>
    private IEnumerable<byte[]> PrefixesOfType(IStateReader table)
    {
        if (!_grainType.Contains((byte)'`'))
        {
            yield return PrefixOf(_grainType);
            yield break;
        }

        foreach (var type in FieldsAfter(_prefix, table).Where(type => DataNames.WithoutArguments(type).SequenceEqual(_grainType)))
            yield return PrefixOf(type);
    }

    /// <summary>Returns the different values of the field after a prefix, with one seek for each.</summary>
    public static IEnumerable<byte[]> FieldsAfter(byte[] prefix, IStateReader table)
    {
        for (var first = prefix; table.ScanRange(first, null).Select(row => row.Key.ToArray()).FirstOrDefault() is { } key;)
        {
            if (!key.AsSpan().StartsWith(prefix))
                yield break;
            var field = FieldReader.Key(key.AsSpan(prefix.Length)).Span().ToArray();
            yield return field;

            // A length or a kind follows. Neither starts with three such bytes.
            first = FieldWriter.Key().Rest(prefix).Bytes(field).Rest([byte.MaxValue, byte.MaxValue, byte.MaxValue]).ToArray();
        }
    }

    private byte[] PrefixOf(byte[] grainType) => FieldWriter.Key().Rest(_prefix).Bytes(grainType).ToArray();
}
