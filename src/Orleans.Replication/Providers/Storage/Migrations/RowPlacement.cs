using Orleans.Replication.Cluster.Migrations;
using Orleans.Replication.Groups.Catalog;

namespace Orleans.Replication.Providers.Storage.Migrations;

/// <summary>What becomes of a row. Without readers and without a fault, another row or another move has its data.</summary>
/// <param name="Readers">The states of this provider that take the row.</param>
/// <param name="Fault">Why the operator must see the row.</param>
internal sealed record RowVerdict(IReadOnlyList<RowReader> Readers, RowKind? Fault = null, string? Detail = null)
{
    public static RowVerdict Spare { get; } = new([]);

    /// <summary>True if the row's grain reads from another provider, which does not get the row.</summary>
    public bool IsStranded { get; init; }

    /// <summary>The state that takes the row, if only one is possible.</summary>
    public StateId? Owner => Readers is [{ IsExact: true } only] ? only.State : null;

    public void AddTo(RowCensus census, byte[] key)
    {
        if (Fault is not null)
            census.List(Fault, Detail is null ? OldRow.Describe(key) : $"{OldRow.Describe(key)} ({Detail})");
        foreach (var grainClass in Readers.Select(reader => reader.Mapping.Class).Distinct())
            census.Place(grainClass);
    }
}

/// <summary>
/// Decides whether a row of an old store is where its grain will read it. The rehearsal, both directions of a move and
/// the guard against empty grains all ask this class. It uses no store.
/// </summary>
/// <param name="provider">The name in the catalog of the provider that gets the rows.</param>
/// <param name="states">The states that grain classes declare, and those of <c>MapState</c>.</param>
/// <param name="isNeighbor">True for another provider that moves in from the same store.</param>
internal sealed class RowPlacement(
    string provider, string format, IEnumerable<StateMapping> states, IStateDeclarations declarations,
    PayloadCheck payloads, Func<string, bool> isNeighbor)
{
    private const string DirectUse = "If your code opens these states without an attribute, name them with MapState.";

    private readonly ILookup<string, StateMapping> _states = states
        .OrderBy(state => state.Class, StringComparer.Ordinal).ToLookup(state => OldKeys.GroupOf(format, state));

    public string Format => format;

    /// <summary>Returns the states, in any provider, whose key fits a row.</summary>
    public List<RowReader> ReadersOf(byte[] key) => ReadersOf(format, key);

    /// <summary>True if another class or state name of this provider fits the row of a state.</summary>
    public bool HasRival(byte[] key, StateId owner) => ReadersOf(key).Exists(reader => reader.State != owner
        && declarations.PlaceOf(reader.Mapping, reader.State.Grain) == provider
        && (reader.IsExact || !DataNames.WithoutArguments(owner.Grain.Type.AsSpan()).SequenceEqual(reader.State.Grain.Type.AsSpan())));

    /// <summary>Returns the keys under which the same row may be stored too (<see cref="OldKeys.Mistaken"/>).</summary>
    public IEnumerable<byte[]> TwinsOf(byte[] key) => format == OldKeys.AdoNet
        ? OldKeys.TwinOf(key) is { } twin ? [twin] : []
        : ReadersOf(OldKeys.Opposite(format), key).Select(reader => OldKeys.Of(format, reader.State))
            .Concat(ReadersOf(key).Select(reader => OldKeys.Mistaken(format, reader.State)!));

    /// <summary>True if a key looks like one that a grain misses because of the key format or the hasher.</summary>
    public bool IsMistaken(byte[] key) => format switch
    {
        OldKeys.AdoNet => OldKeys.TwinOf(key)?.Length < key.Length,
        OldKeys.RedisByGrain => ReadersOf(OldKeys.Redis, key).Count > 0,
        _ => ReadersOf(key).Count == 0 && ReadersOf(OldKeys.RedisByGrain, key).Count > 0,
    };

    /// <param name="payload">Null to judge only the key.</param>
    /// <param name="twin">Another key of the same row. Then only one of the two counts, unless both have a grain.</param>
    public async ValueTask<RowVerdict> JudgeAsync(byte[] key, byte[]? payload, byte[]? twin, CancellationToken cancellationToken)
    {
        var verdict = await JudgeAsync(key, payload, cancellationToken).ConfigureAwait(false);
        if (twin is null || verdict.Readers.Any(reader => reader.IsExact))
            return verdict;
        var other = await JudgeAsync(twin, payload, cancellationToken).ConfigureAwait(false);
        return Rank(other, twin) > Rank(verdict, key) ? RowVerdict.Spare : verdict;

        int Rank(RowVerdict one, byte[] of) =>
            (one.Readers.Any(reader => reader.IsExact) ? 4 : one.Fault is null ? 2 : 0) + (IsMistaken(of) ? 0 : 1);
    }

    public async ValueTask<RowVerdict> JudgeAsync(byte[] key, byte[]? payload, CancellationToken cancellationToken)
    {
        if (format != OldKeys.AdoNet && IsMistaken(key))
            return new([], OtherFormat(OldKeys.GroupOf(format, key)));
        List<(RowReader Reader, string? Place, string? Error)> all = [];
        foreach (var reader in ReadersOf(key))
        {
            var place = declarations.PlaceOf(reader.Mapping, reader.State.Grain);
            var type = declarations.TypeOf(place, reader.State);
            all.Add((reader, place, await payloads.FindErrorAsync(type, payload, cancellationToken).ConfigureAwait(false)));
        }

        // Several classes can fit one key. The row belongs to those that can read it.
        var likely = all.Exists(one => one.Error is null) ? all.FindAll(one => one.Error is null) : all;
        return likely.FindAll(one => one.Place == provider) switch
        {
            [{ Error: null }, ..] own => new([.. own.Select(one => one.Reader).DistinctBy(reader => reader.State)]),
            [var first, ..] => new([], Unreadable(first.Reader.Mapping), first.Error),
            _ when likely.Count == 0 => new([], WithoutClass(OldKeys.GroupOf(format, key))),
            _ when likely.Exists(one => one.Place is not null && isNeighbor(one.Place)) => RowVerdict.Spare,
            _ => new([], Stranded(likely[0].Reader.Mapping, likely[0].Place)) { IsStranded = true },
        };
    }

    private static RowKind Unreadable(StateMapping state) => new(
        $"{state.Class} cannot deserialize its state '{state.StateName}'",
        "Use the old program's state classes, serializer settings and log-consistency provider. Until then, these grains fail.");

    private static RowKind Stranded(StateMapping state, string? place)
    {
        const string Permit = "If the next start asks for CatalogChanges, add them.";
        return DataNames.Split(place ?? DataNames.Outside) switch
        {
            (DataNames.Journals, _) => new(
                $"Orleans has kept the journal of {state.Class} in grain storage, but the grain reads from '{place}'",
                $"Give this class its former log-consistency provider instead of AddRaftLogConsistencyProvider. {Permit}"),
            (DataNames.Transactions, _) => new(
                $"Orleans has kept the transactional state '{state.StateName}' of {state.Class} in grain storage, "
                + $"but the grain reads from '{place}'",
                $"Remove that AddRaftTransactionalStateStorage, so that Orleans uses grain storage again. {Permit}"),
            (DataNames.Storage, var name) => new(
                $"{state.Class} reads its state '{state.StateName}' from '{place}', which does not move in from this store",
                $"Add a MoveStatesFrom… call for '{name}', with the same store."),
            _ => new(
                $"{state.Class} does not read its state '{state.StateName}' from a Raft provider",
                "Add its provider with AddRaftGrainStorage, and a MoveStatesFrom… call for it."),
        };
    }

    private RowKind WithoutClass(string group) => new(
        format == OldKeys.AdoNet
            ? $"No silo has a grain class with the state '{group}' and such a key"
            : $"No silo has a grain class with the type '{group}' and a state",
        $"Start a silo that has the class, with its former grain type and state name. {DirectUse}");

    private RowKind OtherFormat(string type) => format == OldKeys.Redis
        ? new(
            $"Keys of the grain type '{type}' have no state name that its class declares",
            "If the old provider had UseGetRedisKeyIgnoringGrainType, or is of Orleans 7.1, call that method in "
            + $"MoveStatesFromRedis. If the state was renamed, use its former name. {DirectUse}")
        : new(
            $"Keys of the grain type '{type}' end with a state name, but the move expects none",
            "Remove UseGetRedisKeyIgnoringGrainType from MoveStatesFromRedis, unless the old provider had it.");

    private List<RowReader> ReadersOf(string keyFormat, byte[] key) =>
        [.. _states[OldKeys.GroupOf(keyFormat, key)].Select(state => OldKeys.Fit(keyFormat, key, state)).OfType<RowReader>()];
}
