using System.IO.Hashing;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Metadata;
using Orleans.Replication.Cluster.Stores;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Storage.Moves;

/// <summary>Copies the states of an old store into a storage provider, and compares them.</summary>
internal sealed class StatesMoveIn : StoreMove
{
    private const int BatchRows = 500;
    private const int BatchBytes = 4 << 20;
    private const int SampledRows = 100;

    /// <summary>How many keys a comparison remembers. It asks the old store again for each other row.</summary>
    private const int MaxSeen = 2_000_000;

    private readonly string _provider;
    private readonly IOldStates _old;
    private readonly StateMoveInOptions _options;
    private readonly MovedRows _rows;
    private readonly MoveMark _out;
    private readonly IReadOnlyList<StateMapping> _mappings;

    private StatesMoveIn(IServiceProvider services, string name, IOldStates old, StateMoveInOptions options)
        : base(services, MoveMark.In(services.GetRequiredService<DataRoutes>(), DataNames.Of(DataNames.Storage, name)), options)
    {
        (_old, _options, _rows) = (old, options, StateMoves.RowsOf(services, name));
        _provider = DataNames.Of(DataNames.Storage, name);
        _out = MoveMark.Out(Routes, _provider);
        Store = MoveMark.StoreOf(old.ServiceId, options.StoreName ?? old.Address);
        var types = services.GetRequiredService<GrainTypeResolver>();
        _mappings = [.. options.Mappings.Select(mapping => new StateMapping(types.GetGrainType(mapping.Class), mapping.Class, mapping.StateName))];
        var own = services.GetRequiredService<IOptionsMonitor<RaftGrainStorageOptions>>().Get(name).GrainStorageSerializer;
        if (own.GetType() != old.Serializer.GetType())
        {
            throw new OrleansConfigurationException(
                $"The old store of '{name}' was written with {old.Serializer.GetType()}, but the provider would read it with {own.GetType()}. "
                + $"States are copied as bytes: set {nameof(RaftGrainStorageOptions)}.{nameof(RaftGrainStorageOptions.GrainStorageSerializer)} "
                + "to the old serializer.");
        }

        // A second store could not be told from the first one, and its states would read as empty.
        if (options.StoreName is null && old.Address.Length == 0)
        {
            throw new OrleansConfigurationException(
                $"The move into '{name}' cannot see the address of the old store. Set {nameof(MoveInOptions.StoreName)} to any text that "
                + "stands for this store.");
        }
    }

    public override string Store { get; }

    protected override string KeyFormat => _old.KeyFormat;

    /// <summary>The moves of other providers from the same store. They find the same rows.</summary>
    private IReadOnlyList<StatesMoveIn> Neighbors => field ??=
        [.. Services.GetServices<StoreMove>().OfType<StatesMoveIn>().Where(other => other != this && other.Store == Store)];

    /// <summary>Adds the setting to a silo.</summary>
    /// <param name="name">The name of the storage provider.</param>
    /// <param name="create">Creates the reader of the old store. It must not connect yet.</param>
    public static void Add(
        IServiceCollection services, string name, Action<StateMoveInOptions>? configure,
        Func<IServiceProvider, StateMoveInOptions, IOldStates> create)
    {
        var options = StoreMoveOptions.Create(configure);
        StoreMoves.Add(services, StateMoves.NameOf(DataNames.MoveIn, name), provider =>
            new StatesMoveIn(StateMoves.Require(provider, name), name, provider.GetRequiredKeyedService<IOldStates>(name), options));
        services.AddKeyedSingleton(name, (provider, _) => create(provider, options));
    }

    /// <summary>Copies one row now.</summary>
    /// <returns>False if the old store has no state there.</returns>
    /// <exception cref="ReplicationException">The old store has not answered, or the row cannot be stored.</exception>
    public async Task<bool> ReadThroughAsync(byte[] key, CancellationToken cancellationToken)
    {
        OldRow row;
        try
        {
            row = new(key, await _old.FindAsync(key, cancellationToken).ConfigureAwait(false));
        }
        catch (Exception error) when (!cancellationToken.IsCancellationRequested)
        {
            throw new ReplicationUnavailableException($"The state may still be in the old store, which has not answered: {error.Message}", error);
        }

        if (row.Payload is null)
            return false;
        if (_rows.Refuse(row) is { } reason)
            throw new ReplicationConfigurationException($"The state cannot be copied from the old store. {reason}");
        await _rows.AddAsync([row], Resolve, new MovePass(), cancellationToken).ConfigureAwait(false);
        return true;
    }

    public override async Task RunAsync(MovePass pass, CancellationToken cancellationToken)
    {
        RequireSameKeys();

        // New mappings also apply after the old store is gone.
        if (Mark.IsCopied)
            await ReviewAsync(seen: null, pass, cancellationToken).ConfigureAwait(false);

        // The old store may be the target now. Its changes must not come back.
        if (Mark.IsCopied && _out.Exists)
            return;
        HashSet<ulong> seen = [];
        List<OldRow> batch = [];
        var (bytes, limit) = (0L, Options.MaxRowsPerSecond is > 0 and < BatchRows and var rate ? rate : BatchRows);
        await foreach (var row in _old.ScanAsync(pass.Cursor, cancellationToken).ConfigureAwait(false))
        {
            if (IsOfNeighbor(row.Key))
                continue;
            if (batch.Count >= limit || bytes >= BatchBytes)
            {
                await CopyAsync(batch, row.Cursor, pass, cancellationToken).ConfigureAwait(false);
                (batch, bytes) = ([], 0);
            }

            if ((row.Problem ?? _rows.Refuse(row)) is { } problem)
                pass.AddProblem(OldRow.Describe(row.Key), problem);
            else
                batch.Add(row);
            bytes += row.Payload?.Length ?? 0;
            if (!pass.IsFirst && seen.Count < MaxSeen)
                seen.Add(XxHash3.HashToUInt64(row.Key));
        }

        await CopyAsync(batch, pass.Cursor, pass, cancellationToken).ConfigureAwait(false);
        if (pass.IsFirst)
            return;
        await ReviewAsync(seen, pass, cancellationToken).ConfigureAwait(false);
        if (pass.IsClean)
            await Mark.SetCopiedAsync(Store, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>With a wrong database, service id or hasher, every grain would start empty.</summary>
    protected override async Task CheckStoreAsync()
    {
        if (Mark.Exists)
            RequireSameKeys();
        var (rows, problem) = (0, (string?)null);
        await foreach (var row in _old.ScanAsync("", CancellationToken.None).ConfigureAwait(false))
        {
            if ((problem = row.Problem) is null)
                return;
            if (++rows == SampledRows)
                break;
        }

        if (problem is not null)
            throw new ReplicationConfigurationException($"'{Mark.Name}' has not begun: none of the first {rows} rows can be used. {problem}");
        if (!_options.AllowEmptyStore)
        {
            throw new ReplicationConfigurationException(
                $"'{Mark.Name}' has not begun: the old store has no state of the service '{_old.ServiceId}'. Check its address, and "
                + $"the option {nameof(MoveInOptions.ServiceId)}. If it is empty indeed, set {nameof(StateMoveInOptions.AllowEmptyStore)}.");
        }
    }

    /// <summary>The row of a state that its grain keeps in another provider waits. As a state here, it would be a stale twin.</summary>
    private StateId? Resolve(byte[] key) =>
        OldKeys.Resolve(_old.KeyFormat, key, _mappings) is { } state && !IsElsewhere(state) ? state : null;

    private bool IsElsewhere(StateId state) => Services.GetService<IStateDeclarations>()?.IsElsewhere(_provider, state) == true;

    /// <summary>True if the grain of a row keeps it in another provider, whose move copies it.</summary>
    private bool IsOfNeighbor(byte[] key) => Neighbors.Any(other =>
        other.KeyFormat == KeyFormat && other.Resolve(key) is { } state && IsElsewhere(state));

    /// <exception cref="ReplicationConfigurationException">The move has begun with another kind of store.</exception>
    public void RequireSameKeys()
    {
        if (Mark.KeyFormat != _old.KeyFormat)
        {
            throw new ReplicationConfigurationException(
                $"'{Mark.Name}' has begun with keys of the format '{Mark.KeyFormat}', but the setting of this silo has '{_old.KeyFormat}'. "
                + "Use the former setting.");
        }
    }

    private async Task CopyAsync(List<OldRow> batch, string next, MovePass pass, CancellationToken cancellationToken)
    {
        List<OldRow> rows = [.. batch.DistinctBy(row => new IdSpan(row.Key))];
        await RepeatAsync(() => _rows.AddAsync(rows, Resolve, pass, cancellationToken), cancellationToken).ConfigureAwait(false);
        await pass.AdvanceAsync(rows.Count, next, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Goes through the rows in the cluster: hands over those with a known state, and finds those that have vanished.</summary>
    /// <param name="seen">The hashes of keys that the old store has; null to not ask that store.</param>
    private async Task ReviewAsync(HashSet<ulong>? seen, MovePass pass, CancellationToken cancellationToken)
    {
        var (rows, waiting) = (0L, 0L);
        foreach (var group in _rows.Records.Route.All())
        {
            await foreach (var page in group.ScanAsync(new(GrainStorageTable.TableName, [_rows.AllRows]), cancellationToken).ConfigureAwait(false))
            {
                var stored = page.Records.Select(_rows.Decode).OfType<MovedRow>().ToList();
                var next = stored.ConvertAll(Assign);
                var changed = next.Where((row, i) => !ReferenceEquals(row, stored[i])).ToList();
                await RepeatAsync(HandOverAsync, cancellationToken).ConfigureAwait(false);
                (rows, waiting) = (rows + stored.Count, waiting + next.Count(row => row.IsWaiting));
                if (seen is not null)
                    await FindVanishedAsync(next.Where(row => !seen.Contains(XxHash3.HashToUInt64(row.Key))), pass,
                        cancellationToken).ConfigureAwait(false);
                await pass.Checkpoint(pass, cancellationToken).ConfigureAwait(false);

                async Task HandOverAsync()
                {
                    await _rows.PutAsync(changed, cancellationToken).ConfigureAwait(false);
                    await _rows.HandOverAsync(next.FindAll(row => row.Expected is not null), cancellationToken).ConfigureAwait(false);
                }
            }
        }

        (pass.Waiting, pass.Rows) = (waiting, _out.Exists && seen is null ? rows : pass.Rows);
    }

    /// <summary>Applies the mappings to a row that has waited, or that a grain has taken by reading it.</summary>
    private MovedRow Assign(MovedRow row) => row is { Payload: not null, Expected: null } && Resolve(row.Key) is { } owner
        ? row with { Owner = owner, IsShared = false, Expected = 0 }
        : row;

    /// <summary>A deletion is never copied: the old store may have lost its data, or may have been emptied on purpose.</summary>
    private Task FindVanishedAsync(IEnumerable<MovedRow> unseen, MovePass pass, CancellationToken cancellationToken) => Parallel.ForEachAsync(
        unseen.Where(row => row.Hash != 0),
        new ParallelOptions { MaxDegreeOfParallelism = 16, CancellationToken = cancellationToken },
        async (row, stop) =>
        {
            if (await _old.FindAsync(row.Key, stop).ConfigureAwait(false) is not null)
                return;
            if (!pass.Accepts)
                pass.AddConflict(OldRow.Describe(row.Key), "was deleted in the old store after it was copied");
            else if (await _rows.FindAsync(row.Key, stop).ConfigureAwait(false) is { } current)
                await _rows.PutAsync([current with { Hash = 0 }], stop).ConfigureAwait(false);
        });
}
