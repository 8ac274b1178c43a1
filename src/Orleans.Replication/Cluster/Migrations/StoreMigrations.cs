using System.Diagnostics.Metrics;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Rpc;
using Orleans.Runtime;

namespace Orleans.Replication.Cluster.Migrations;

/// <summary>The moves from and to other stores: runs those of this silo, and reports on all. SAFETY 22.</summary>
internal sealed class StoreMigrations(IServiceProvider services, DataRoutes routes) : IStoreMoves, ILifecycleParticipant<ISiloLifecycle>, IDisposable
{
    private const string OtherStore = "This silo's setting has another store or address than the move had so far, so it reads through. "
        + "The move begins again when all silos have that setting. If their addresses of one store differ, give them one StoreName.";

    private Meter? _meter;

    /// <summary>The marks of unfinished moves in whose setting this silo lacks. It fails the calls for data that is not copied.</summary>
    public IEnumerable<MigrationMark> Abandoned => Marks.Where(mark => mark is { IsMoveIn: true, IsCopied: false } && Find(mark.Name) is null);

    private IReadOnlyList<Migration> Own => field ??= [.. services.GetServices<Migration>()];

    private IEnumerable<MigrationMark> Marks => routes.View.Catalog.Entries.Select(entry => entry.Name).Where(DataNames.IsMove)
        .Union(Own.Select(move => move.Mark.Name)).Order(StringComparer.Ordinal).Select(name => new MigrationMark(routes, name));

    public static void AddTo(IServiceCollection services)
    {
        services.TryAddSingleton<StoreMigrations>();
        services.TryAddSingleton<IStoreMoves>(provider => provider.GetRequiredService<StoreMigrations>());
    }

    /// <summary>Adds the setting of a move. The provider finds it as a keyed service, with the name of the move as key.</summary>
    /// <exception cref="OrleansConfigurationException">The silo has this move already.</exception>
    public static void Add<TMove>(IServiceCollection services, string name, Func<IServiceProvider, TMove> create)
        where TMove : Migration
    {
        if (services.Any(service => service.ServiceType == typeof(TMove) && name.Equals(service.ServiceKey)))
            throw new OrleansConfigurationException($"'{name}' is configured twice. A provider can have one move in, and one move out.");
        AddTo(services);
        if (!services.Any(service => service.ServiceType == typeof(Migration)))
            services.AddSingleton<ILifecycleParticipant<ISiloLifecycle>>(provider => provider.GetRequiredService<StoreMigrations>());
        services.AddKeyedSingleton(name, (provider, _) => create(provider));
        services.AddSingleton<Migration>(provider => provider.GetRequiredKeyedService<TMove>(name));
        MigrationSilos.Publish(services, name);
    }

    public void Participate(ISiloLifecycle lifecycle)
    {
        var logger = services.GetRequiredService<ILoggerFactory>().CreateLogger(LogCategories.StoreMoves);
        var self = services.GetRequiredService<ILocalSiloDetails>().SiloAddress;
        var runners = Own.Select(move => new MigrationRunner(move, self, logger)).ToList();
        foreach (var runner in runners)
            services.GetRequiredService<LifecycleLoops>().Subscribe(lifecycle, runner.Name, ServiceLifecycleStage.Active, runner.RunAsync);
        _meter = new("Orleans.Replication");
        AddGauge("rows", "Rows of the running pass of a move, or of the last one.", progress =>
            progress.RowsSoFar > 0 ? progress.RowsSoFar : progress.Rows);
        AddGauge("differences", "Rows that the last pass has found different.", progress =>
            progress.Changed + progress.Conflicts + progress.Problems);

        void AddGauge(string name, string description, Func<StoreProgress, long> read) => _meter.CreateObservableGauge(
            $"orleans.replication.stores.{name}",
            () => from runner in runners
                  let progress = runner.Progress
                  where progress is not null
                  select new Measurement<long>(read(progress), new KeyValuePair<string, object?>("move", runner.Name)),
            "{row}",
            description);
    }

    public void Dispose() => _meter?.Dispose();

    /// <summary>True if this silo has the setting of a move for a provider.</summary>
    public bool HasSetting(string provider) => Own.Any(move => move.Mark.Provider == provider);

    /// <summary>True while a move in has not copied all data of a provider.</summary>
    public bool IsCopying(string provider) => Marks.Any(mark => mark.Provider == provider && mark is { IsMoveIn: true, IsCopied: false });

    public async Task<IReadOnlyList<StoreMoveStatus>> GetStatusAsync(CancellationToken cancellationToken = default)
    {
        List<(MigrationMark Mark, Func<bool, StoreMoveStatus> Describe)> all = [];
        foreach (var mark in Marks)
        {
            var (move, silos) = (Find(mark.Name), MigrationSilos.Read(services, mark.Name));
            var progress = await ReadAsync(mark, cancellationToken).ConfigureAwait(false);
            if (mark.IsUnchecked && !progress.IsReviewed)
                services.GetService<IRowReviews>()?.Start(mark);

            // No silo may be told that the setting can go while its own catalog still requires it.
            if (progress.IsEqual && mark is { IsMoveIn: true, IsCopied: false })
                await routes.RefreshAsync(cancellationToken).ConfigureAwait(false);
            var obstacle = move is null
                ? mark.IsCopied ? null : mark.IsMoveIn ? mark.MissingSetting : silos.Obstacle
                : move.HasOtherStore ? move.Refusal ?? OtherStore
                : mark.Exists ? move.Obstacle : move.Refusal;
            all.Add((mark, isLast => MigrationReport.Describe(mark, progress, silos, obstacle, isLast)));
        }

        var areAllIn = all.TrueForAll(move => !move.Mark.IsMoveIn || move.Describe(false).Phase == StoreMovePhase.Complete);
        return [.. all.Select(move => move.Describe(areAllIn))];
    }

    public async Task CompareAsync(string name, bool acceptConflicts = false, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(name);
        var mark = Marks.FirstOrDefault(known => known.Name == name);
        var silos = MigrationSilos.Read(services, name);
        var isRun = mark is { Exists: true } && silos.Runner is not null;

        // An empty store is accepted before its move begins. Stored rows can be checked after the setting is gone.
        if (mark is null || !(isRun || (acceptConflicts
            ? HasFindings(await ReadAsync(mark, cancellationToken).ConfigureAwait(false))
            : services.GetService<IRowReviews>()?.Start(mark) == true)))
            throw new ArgumentException(
                $"No silo runs a move named '{MigrationPass.Printable(name)}'. 'stores' lists the moves. Nothing was changed.");
        await MigrationTable.ChangeAsync(routes, name, Request, cancellationToken).ConfigureAwait(false);

        bool HasFindings(StoreProgress progress) => progress.Listed.Count + progress.OpenBypasses(silos.All).Count > 0;

        void Request(StoreProgress progress)
        {
            if (isRun)
                (progress.Requested, progress.Accepts) = (progress.Requested + 1, progress.Accepts || acceptConflicts);
            if (!acceptConflicts)
                return;
            progress.AcceptListed();
            progress.AcceptBypasses(silos.All);
        }
    }

    /// <summary>
    /// Notes for each move of a provider whether the grains of this silo get it (<see cref="Bypasses"/>).
    /// </summary>
    /// <remarks>
    /// Without the setting of a move out, the application may have switched to the target, as it should.
    /// </remarks>
    public async Task ReportBypassAsync(string provider, CancellationToken cancellationToken)
    {
        foreach (var mark in Marks.Where(mark => mark.Provider == provider && (mark.IsMoveIn || Find(mark.Name) is not null)))
            await Bypasses.ReportAsync(services, mark, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Only the catalog in <c>default</c> shows a reader of a backup that data is still in the old store.</summary>
    /// <exception cref="RpcException">A backup of only this group would look complete, but is not.</exception>
    public void RequireCopied(string place)
    {
        var catalog = routes.View.Catalog;
        if (place != ReplicationGroups.Default
            && MigrationMark.UnfinishedIn(catalog).FirstOrDefault(name => catalog.PlaceOf(DataNames.Split(name).Name) == place) is { } move)
        {
            throw new RpcException(
                FailureKind.Rejected,
                $"'{move}' has not copied all data yet, and a backup of only '{place}' would not show that. Take a whole backup.");
        }
    }

    /// <summary>Answers <c>orleans-replication stores</c>.</summary>
    public async Task<StoresReply> AnswerAsync(StoresRequest request, CancellationToken cancellationToken)
    {
        if (request.Name.Length > 0)
            await CompareAsync(request.Name, request.Accepts, cancellationToken).ConfigureAwait(false);
        var reports = (await GetStatusAsync(cancellationToken).ConfigureAwait(false)).Select(status => new StoreReport
        {
            Name = status.Name,
            Phase = (int)status.Phase,
            Summary = status.Summary,
            Rows = status.Rows,
            LateRows = status.LateRows,
            Conflicts = status.Conflicts,
            Problems = status.Problems,
            Waiting = status.WaitingRows,
            Examples = { status.Examples },
            Unplaced = { status.Unplaced.Select(rows => rows.Listed) },
        });
        return new() { Moves = { reports } };
    }

    private async Task<StoreProgress> ReadAsync(MigrationMark mark, CancellationToken cancellationToken) =>
        routes.View.Catalog.Version > 0 ? await MigrationTable.ReadAsync(routes, mark.Name, cancellationToken).ConfigureAwait(false) : new();

    private Migration? Find(string name) => Own.FirstOrDefault(move => move.Mark.Name == name);
}
