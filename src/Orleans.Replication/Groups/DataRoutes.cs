using System.Collections.Concurrent;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Runtime;

namespace Orleans.Replication.Groups;

/// <summary>What a process knows of the catalog.</summary>
/// <param name="Conflicts">The names that this silo must not use.</param>
/// <param name="IsConfirmed">False while a silo that has started without a leader could not compare its settings.</param>
internal sealed record CatalogView(CatalogContent Catalog, IReadOnlyList<CatalogConflict> Conflicts, bool IsConfirmed = true);

/// <summary>Compares a silo with the catalog. Clients have none.</summary>
internal interface ICatalogCheck
{
    /// <summary>Reads the catalog, registers new names, and sets <see cref="DataRoutes.View"/>.</summary>
    Task CheckAsync();
}

/// <summary>Names the unique indexes of a silo in its commands. Clients have none.</summary>
internal interface IUniqueWrites
{
    /// <summary>Returns what replaces <see cref="IGroupClient.ProposeAsync"/> for a provider; null if it has no states.</summary>
    Func<IGroupClient, Command, CancellationToken, ValueTask<CommandResult>>? FindProposer(string provider);
}

/// <summary>
/// Resolves the group names in settings and attributes through the catalog. A silo follows the catalog. A client starts with
/// its settings, and reads the catalog when a group refuses a call.
/// </summary>
internal sealed class DataRoutes(IServiceProvider services, IOptions<RaftReplicationOptions> options, KnownSets sets)
{
    private static readonly TimeSpan RetryDelay = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan ShortestDelay = TimeSpan.FromMilliseconds(5);

    private readonly ConcurrentDictionary<(string Provider, string Group), DataRoute> _routes = [];
    private readonly Lock _lock = new();
    private volatile CatalogView _view = new(CatalogContent.Empty, []);
    private Task _refreshing = Task.CompletedTask;

    public CatalogView View
    {
        get => _view;
        set
        {
            var isChanged = value.Catalog != _view.Catalog;
            if (isChanged)
                sets.Learn(value.Catalog);
            _view = value;
            if (isChanged)
                Changed.Notify();
        }
    }

    /// <summary>Notified after the <see cref="View"/> has got another catalog.</summary>
    public Subscribers Changed { get; } = new();

    /// <summary>True on a silo with replicas.</summary>
    public bool HasReplicas => services.GetService<IReplicationHost>() is not null;

    public IUniqueWrites? UniqueWrites => services.GetService<IUniqueWrites>();

    /// <summary>Returns the route of a provider.</summary>
    /// <param name="kind">The kind of provider (<see cref="DataNames"/>).</param>
    /// <param name="name">The provider's name.</param>
    /// <param name="group">The group or shard set in its settings.</param>
    public DataRoute Of(string kind, string name, string group) =>
        _routes.GetOrAdd((DataNames.Of(kind, name), group), static (key, routes) => new(routes, key.Provider, key.Group), this);

    public IGroupClient ClientOf(string group) => services.GetRequiredKeyedService<IGroupClient>(group);

    /// <summary>The number of shards of a set; 0 for a group. A process without replicas need not have the set in its options.</summary>
    public int CountOf(string place, CatalogContent catalog) => sets.All.TryGetValue(place, out var set)
        ? set.Count
        : catalog.CountOf(place) is > 0 and var count && !HasReplicas ? count : 0;

    /// <summary>
    /// Brings <see cref="View"/> up to date: it then has every change from before this call. An attempt that is under
    /// way may have missed such a change, so all callers that arrive during it share the next one.
    /// </summary>
    /// <exception cref="ReplicationException">The group <c>default</c> has not answered.</exception>
    public async Task RefreshAsync(CancellationToken cancellationToken)
    {
        Task attempt;
        lock (_lock)
            attempt = _refreshing;
        if (!attempt.IsCompleted)
            await attempt.WaitAsync(cancellationToken).ConfigureAwait(false);
        lock (_lock)
        {
            if (_refreshing == attempt)
                _refreshing = RefreshAsync();
            attempt = _refreshing;
        }

        await attempt.WaitAsync(cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Waits until this silo has compared its settings. A write waits as long as it would wait for a leader.</summary>
    /// <exception cref="ReplicationUnavailableException">The group <c>default</c> has not answered.</exception>
    public async Task ConfirmAsync(bool isWrite, CancellationToken cancellationToken)
    {
        var time = SiloTime.Of(services);
        for (var began = time.GetTimestamp(); !_view.IsConfirmed;)
        {
            try
            {
                await RefreshAsync(cancellationToken).ConfigureAwait(false);
            }
            catch (ReplicationUnavailableException error)
            {
                if (!isWrite || time.GetElapsedTime(began) >= options.Value.ProposalTimeout)
                    throw new ReplicationUnavailableException($"{error.Message} This silo must read the catalog first. Nothing was written.");
                await Task.Delay(RetryDelay, time, cancellationToken).ConfigureAwait(false);
            }
        }
    }

    /// <summary>
    /// For a reader that has found a group by the catalog alone. Checks that the grains of this silo would use that group too.
    /// </summary>
    /// <exception cref="ReplicationConfigurationException">They would refuse, or use another one.</exception>
    public void RequireHome(string provider, GrainType grainType, string group)
    {
        var view = _view;
        var place = view.Catalog.PlaceOf(provider) ?? "";
        if (view.Conflicts.FirstOrDefault(conflict => conflict.Blocks(provider, place, grainType)) is { } blocking)
            throw new ReplicationConfigurationException($"Nothing was read. {blocking}");
        if (!ShardSets.GroupsOf(place, view.Catalog.CountOf(place)).Contains(group))
        {
            throw new ReplicationConfigurationException($"The data of '{provider}' is not in '{group}'. Retry in a moment.")
                .WithCode((int)RefusalCode.Moving);
        }
    }

    /// <summary>Waits a moment before a call is repeated that a gate has refused.</summary>
    /// <param name="refusal">The refusal.</param>
    /// <param name="since">The result of the last pause of this call; null for the first.</param>
    /// <param name="cancellationToken">Cancels the waiting.</param>
    /// <exception cref="ReplicationUnavailableException">The call has waited too long.</exception>
    public async ValueTask<long> PauseAsync(Exception refusal, long? since, CancellationToken cancellationToken)
    {
        var time = SiloTime.Of(services);
        var began = since ?? time.GetTimestamp();
        var waited = time.GetElapsedTime(began);
        if (waited >= 2 * options.Value.ProposalTimeout)
            throw new ReplicationUnavailableException($"The call has waited {waited.TotalSeconds:F0} s. {refusal.Message}");
        await Task.Delay(TimeSpan.FromTicks(Math.Clamp(waited.Ticks / 4, ShortestDelay.Ticks, RetryDelay.Ticks)), time, cancellationToken)
            .ConfigureAwait(false);
        return began;
    }

    /// <summary>Reads the catalog, linearizably. Only its header is read while it is unchanged.</summary>
    /// <exception cref="ReplicationUnavailableException">The group <c>default</c> has not answered.</exception>
    public async Task<CatalogContent> ReadCatalogAsync(CancellationToken cancellationToken)
    {
        var (group, known) = (ClientOf(ReplicationGroups.Default), _view.Catalog);
        var header = await group.FindAsync(CatalogTable.TableName, CatalogTable.HeaderKey, cancellationToken).ConfigureAwait(false);
        if ((header?.Version ?? 0) == known.Version)
            return known;
        using var table = await group.ReadAsync(CatalogTable.TableName, [new(default, null)], cancellationToken).ConfigureAwait(false);
        return CatalogTable.Read(table);
    }

    private async Task RefreshAsync()
    {
        if (services.GetService<ICatalogCheck>() is { } silo)
            await silo.CheckAsync().ConfigureAwait(false);
        else if (await ReadCatalogAsync(CancellationToken.None).ConfigureAwait(false) is var catalog && catalog != _view.Catalog)
            View = new(catalog, []);
    }
}

/// <summary>Finds the groups with the data of one provider.</summary>
/// <param name="provider">The provider's name in the catalog.</param>
/// <param name="named">The group or shard set in the provider's settings, or in an attribute.</param>
internal sealed class DataRoute(DataRoutes routes, string provider, string named)
{
    private volatile Place? _place;

    public DataRoutes Routes => routes;

    /// <summary>Proposes a command to one of the groups.</summary>
    public Func<IGroupClient, Command, CancellationToken, ValueTask<CommandResult>> Proposer => field ??=
        routes.UniqueWrites?.FindProposer(provider) ?? (static (group, command, stop) => group.ProposeAsync(command, stop));

    /// <inheritdoc cref="DataMove.Floor"/>
    public long Floor => routes.View.Catalog.Find(provider)?.Move?.Floor ?? 0;

    /// <inheritdoc cref="IGroupClient.WasLocal"/>
    public bool WasLocal => Find(routes.View).WasLocal;

    /// <summary>Checks that a group of <see cref="All"/> still has the data.</summary>
    /// <exception cref="ReplicationConfigurationException">The data has moved.</exception>
    public void RequireIn(string group)
    {
        if (Find(routes.View) is var place && !place.Groups.Contains(group))
        {
            throw new ReplicationConfigurationException(
                $"The data of '{provider}' has moved from '{group}' to '{place.Name}'. Nothing was written. Start the watch or the listing again.");
        }
    }

    /// <summary>Returns a client for the data of a grain. It follows the data when that moves.</summary>
    /// <exception cref="ReplicationConfigurationException">The group does not exist, or the catalog has the data elsewhere.</exception>
    public IGroupClient For(GrainId grain) => new RoutedGroupClient(this, grain);

    /// <summary>Like <see cref="For(GrainId)"/>, for the grains of a transaction.</summary>
    /// <exception cref="ArgumentException">The grains are in several shards.</exception>
    public IGroupClient For(IReadOnlyList<GrainId> grains) => new RoutedGroupClient(this, grains[0], grains);

    /// <summary>Returns the clients of all groups that have the data now. They do not follow a move: do not keep them.</summary>
    public IReadOnlyList<IGroupClient> All() =>
        [.. Find(routes.View).Groups.Select(group => new RoutedGroupClient(this, default, pinned: group))];

    /// <summary>Returns the group with the data of some grains.</summary>
    public IGroupClient Resolve(CatalogView view, GrainId grain, IReadOnlyList<GrainId>? others, string? pinned)
    {
        var groups = Find(view).Groups;
        var group = pinned ?? GroupOf(grain);
        foreach (var other in others ?? [])
        {
            if (GroupOf(other) == group)
                continue;
            throw new ArgumentException(
                $"{grain} is in shard '{group}', and {other} in '{GroupOf(other)}'. A transaction is atomic within one shard only. Give the "
                + "keys of these grains the same part in braces, for example '{customer-7}/cart' and '{customer-7}/orders', or use a "
                + "separate transaction for each grain. Nothing was proposed.");
        }

        if (view.Conflicts.Count > 0)
            RequireNoConflict(view, others ?? [grain]);
        return routes.ClientOf(group);

        string GroupOf(GrainId id) => groups[groups.Length == 1 ? 0 : ShardKey.GetShard(id, groups.Length)];
    }

    private void RequireNoConflict(CatalogView view, IReadOnlyList<GrainId> grains)
    {
        if (view.Conflicts.FirstOrDefault(conflict => grains.Any(grain => conflict.Blocks(provider, named, grain.Type))) is { } blocking)
            throw new ReplicationConfigurationException($"Nothing was read or written. {blocking}");
    }

    private Place Find(CatalogView view)
    {
        if (_place is { } known && ReferenceEquals(known.Catalog, view.Catalog))
            return known;
        if (view.Catalog.FindOccupant(provider) is { Move.OwnsPlace: true } owner)
        {
            throw new ReplicationConfigurationException(
                $"A move has given '{named}' to '{owner.Name}', so it has no replicated states of its own. Nothing was read or written. "
                + $"Name '{DataKinds.GroupIn(owner.Name)}', or another group.");
        }

        var name = view.Catalog.Route(provider, named);
        var wasLocal = name != named && routes.CountOf(named, view.Catalog) == 0 && routes.HasReplicas;
        return _place = new(view.Catalog, name, ShardSets.GroupsOf(name, routes.CountOf(name, view.Catalog)), wasLocal);
    }

    private sealed record Place(CatalogContent Catalog, string Name, string[] Groups, bool WasLocal);
}

internal static class DataRouteExtensions
{
    /// <inheritdoc cref="DataRoutes.Of"/>
    public static DataRoute GetRoute(this IServiceProvider services, string kind, string name, string group) =>
        services.GetRequiredService<DataRoutes>().Of(kind, name, group);
}
