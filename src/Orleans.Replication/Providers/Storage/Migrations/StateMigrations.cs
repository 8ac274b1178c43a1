using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Migrations;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Model;
using Orleans.Replication.Providers.Storage.Migrations.Upgrade;
using Orleans.Replication.Serialization.Values;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Storage.Migrations;

/// <summary>
/// The moves of one storage provider, and its rows from an old store. Every provider has this as a keyed service, because
/// a move also concerns silos without its setting.
/// </summary>
internal sealed class StateMigrations : IRemovalNotes
{
    private readonly IServiceProvider _services;
    private readonly Lazy<StateMigrationIn?> _in;
    private readonly Lazy<StateMigrationOut?> _out;
    private Tuple<IReadOnlyList<StateMapping>, RowPlacement>? _placement;
    private Tuple<IReadOnlyList<StateMapping>, CatalogContent, KnownStates>? _known;

    /// <param name="name">The name of the storage provider.</param>
    public StateMigrations(IServiceProvider services, string name)
    {
        var options = services.GetRequiredService<IOptionsMonitor<RaftGrainStorageOptions>>().Get(name);
        var route = services.GetRoute(DataNames.Storage, name, options.Group);
        _services = services;
        Routes = route.Routes;
        Values = ProviderValues.Of(services, DataNames.Storage, name);
        Provider = DataNames.Of(DataNames.Storage, name);
        (InMark, OutMark) = (MigrationMark.In(Routes, Provider), MigrationMark.Out(Routes, Provider));
        Rows = new(name, new(services, route, GrainStorageTable.TableName), InMark, IsTransactional);
        Clears = new(Routes, InMark, options.DeleteStateOnClear);
        Unchecked = new(this);
        _in = new(() => services.GetKeyedService<StateMigrationIn>(InMark.Name));
        _out = new(() => services.GetKeyedService<StateMigrationOut>(OutMark.Name));
    }

    /// <summary>The provider's name in the catalog.</summary>
    public string Provider { get; }

    public DataRoutes Routes { get; }

    public ProviderValues Values { get; }

    public MigratedRows Rows { get; }

    public ForgottenClears Clears { get; }

    public UncheckedRows Unchecked { get; }

    public MigrationMark InMark { get; }

    public MigrationMark OutMark { get; }

    /// <summary>Null if this silo lacks the setting.</summary>
    public StateMigrationIn? In => _in.Value;

    /// <inheritdoc cref="In"/>
    public StateMigrationOut? Out => _out.Value;

    /// <summary>True if the provider has or had a move in. Valid once the catalog is confirmed.</summary>
    public bool HasMoveIn => In is not null || InMark.Exists;

    public bool HasMoveOut => Out is not null || OutMark.Exists;

    /// <summary>True while the old store may have rows that the cluster lacks.</summary>
    public bool IsMovingIn => HasMoveIn && !(In?.IsCopied ?? InMark.IsCopied);

    /// <summary>True while states are copied from or to another store.</summary>
    public bool IsMoving => HasMoveOut || In is not null || Guard.IsAnyMovingIn;

    /// <summary>The old store (<see cref="MigrationMark.StoreOf"/>).</summary>
    public string Store => In?.Store ?? InMark.Store;

    public IStateDeclarations Declarations => field ??= _services.GetRequiredService<IStateDeclarations>();

    /// <summary>Judges with the grain classes of all silos. Only for a provider with a move in.</summary>
    public RowPlacement Placement
    {
        get
        {
            var (states, format) = (Declarations.All, InMark.KeyFormat ?? In?.KeyFormat ?? OldKeys.Redis);
            return _placement is { } known && known.Item1 == states && known.Item2.Format == format
                ? known.Item2
                : (_placement = new(states, CreatePlacement(format, states, Payloads))).Item2;
        }
    }

    /// <summary>Only for a provider whose move in has begun.</summary>
    public KnownStates Known
    {
        get
        {
            var (states, catalog) = (Declarations.All, Routes.View.Catalog);
            return _known is { } known && known.Item1 == states && known.Item2 == catalog
                ? known.Item3
                : (_known = new(states, catalog, new(InMark.KeyFormat ?? OldKeys.Redis, catalog, _services))).Item3;
        }
    }

    public RowReview Review => new(Rows, Placement);

    public RowOwners Owners => field ??= new(this, Payloads);

    private OldRowGuard Guard => field ??= _services.GetRequiredService<OldRowGuard>();

    private ClearedCopies Copies => field ??= new(this, Guard.Providers);

    private PayloadCheck Payloads => field ??= new(Values);

    public static string NameOf(string direction, string name) => DataNames.Of(direction, DataNames.Of(DataNames.Storage, name));

    /// <exception cref="OrleansConfigurationException">The silo has no such provider.</exception>
    public static StateMigrations Of(IServiceProvider services, string name) => services.GetKeyedService<StateMigrations>(name)
        ?? throw new OrleansConfigurationException($"States cannot move in or out of '{name}'. Add that provider with AddRaftGrainStorage.");

    public RowPlacement CreatePlacement(string format, IReadOnlyList<StateMapping> states, PayloadCheck payloads)
    {
        var mapped = (In?.Mappings ?? []).ExceptBy(states.Select(Name), Name).Select(state => state with { Place = Provider });
        return new(Provider, format, states.Concat(mapped), Declarations, payloads, IsNeighbor);

        static (string, string) Name(StateMapping state) => (state.Type, state.StateName);
    }

    /// <summary>Without a record, a late copy or a corrected move would bring the state back, or the target would keep it.</summary>
    public async Task<bool> NeedsTombstoneAsync(StateId state, CancellationToken cancellationToken) =>
        IsMoving
        || await Rows.FindAsync(state, cancellationToken).ConfigureAwait(false) is not null
        || await Unchecked.HasMisplacedAsync(state, cancellationToken).ConfigureAwait(false);

    /// <remarks>A row that an operator deletes must not be copied again.</remarks>
    public Task<bool>? NeedsTombstoneAsync(GrainId grain, string name, CancellationToken cancellationToken) =>
        grain.Type == MigratedRow.Type ? null : NeedsTombstoneAsync(new StateId(grain, name), cancellationToken);

    public Task NoteRemovalAsync(GrainId grain, string name, CancellationToken cancellationToken) => Clears.NoteAsync(cancellationToken);

    public Task DropCopiesAsync(GrainId grain, string name, CancellationToken cancellationToken) =>
        grain.Type == MigratedRow.Type ? Task.CompletedTask : Copies.DropAsync(new(grain, name), cancellationToken);

    /// <summary>Gives a state its row, as a read of its grain would.</summary>
    public async Task FetchAsync(StateId state, CancellationToken cancellationToken)
    {
        if (Rows.IsBlank(state, await Rows.Records.FindAsync(Rows.KeyOf(state), cancellationToken).ConfigureAwait(false))
            && await AdoptAsync(state, Declarations.TypeOf(Provider, state), cancellationToken)
                .ConfigureAwait(false) is not null
            && Out is { } target)
            await target.FollowAsync(state.Grain, state.Name, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Creates the record of a state that has none, if the old store has or had a row for it.</summary>
    /// <param name="type">The type of the state; null if it is unknown.</param>
    /// <returns>The row; null if there is none.</returns>
    /// <exception cref="ReplicationException">Whether the old store has a row is unknown.</exception>
    public async Task<MigratedRow?> AdoptAsync(StateId state, Type? type, CancellationToken cancellationToken)
    {
        if (In is not null)
            await In.PrepareReadAsync(cancellationToken).ConfigureAwait(false);

        // This order matters: a row that is missing after the copy is complete does not exist.
        var (format, isMoving) = (InMark.KeyFormat, IsMovingIn);
        if (format is null)
            return null;
        var key = OldKeys.Of(format, state);
        var row = await Rows.FindAsync(key, cancellationToken).ConfigureAwait(false);
        if (row is null && isMoving)
        {
            var move = In ?? throw new ReplicationConfigurationException(InMark.MissingSetting);
            if (await move.ReadThroughAsync(key, cancellationToken).ConfigureAwait(false))
                row = await Rows.FindAsync(key, cancellationToken).ConfigureAwait(false);
        }

        if (row is not null)
            await Rows.AdoptAsync(state, row, CanReadAsync, cancellationToken).ConfigureAwait(false);
        return row;

        async ValueTask<bool> CanReadAsync(byte[] payload) =>
            await Payloads.FindErrorAsync(type, payload, cancellationToken).ConfigureAwait(false) is null;
    }

    /// <summary>Judges all stored rows. First recovers those that an earlier release has misplaced.</summary>
    /// <param name="visit">Receives each page with its verdicts.</param>
    public async Task ReviewAsync(RowCensus census, Func<List<MigratedRow>, RowVerdict[], Task>? visit, CancellationToken cancellationToken)
    {
        await Unchecked.RecoverAsync(census, cancellationToken).ConfigureAwait(false);
        await foreach (var page in Rows.ScanAsync(cancellationToken).ConfigureAwait(false))
        {
            RowVerdict[] verdicts = [];
            await Migration.RepeatAsync(
                async () =>
                {
                    verdicts = await Review.JudgeAsync(page, cancellationToken).ConfigureAwait(false);
                    await Copies.CatchUpAsync(page, cancellationToken).ConfigureAwait(false);
                },
                SiloTime.Of(_services),
                cancellationToken).ConfigureAwait(false);
            foreach (var (row, verdict) in page.Zip(verdicts))
                verdict.AddTo(census, row.Key);
            await (visit?.Invoke(page, verdicts) ?? Task.CompletedTask).ConfigureAwait(false);
        }
    }

    private bool IsNeighbor(string place) => MigrationMark.In(Routes, place) is var mark
        && (_services.GetKeyedService<StateMigrationIn>(mark.Name)?.Store ?? (mark.Exists ? mark.Store : null)) == Store;

    private bool IsTransactional(StateId state) => Placement is var placement
        && placement.ReadersOf(OldKeys.Of(placement.Format, state)).Select(reader => reader.State == state ? reader.Mapping : null)
            .Concat(Declarations.Of(state.Grain.Type))
            .Any(one => one is { IsTransactional: true } && one.StateName == state.Name && one.Place == Provider);
}
