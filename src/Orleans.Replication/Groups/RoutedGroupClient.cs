using System.Runtime.CompilerServices;
using System.Runtime.ExceptionServices;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.ReadLeases;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Diagnostics;
using Orleans.Runtime;

namespace Orleans.Replication.Groups;

/// <summary>
/// Uses the group that the catalog names for some data. When that group refuses a call, and the catalog has the data elsewhere
/// by now, the call is repeated there. During the switch of a move, it waits. Fails while the settings of this silo contradict the catalog.
/// </summary>
internal sealed class RoutedGroupClient : IGroupClient
{
    private readonly DataRoute _route;
    private readonly GrainId _grain;
    private readonly IReadOnlyList<GrainId>? _others;
    private readonly string? _pinned;
    private volatile Target _target;

    /// <param name="grain">The grain that decides the shard.</param>
    /// <param name="others">Grains that must be in the same shard.</param>
    /// <param name="pinned">The group, for calls that are not about one grain.</param>
    public RoutedGroupClient(DataRoute route, GrainId grain, IReadOnlyList<GrainId>? others = null, string? pinned = null)
    {
        (_route, _grain, _others, _pinned) = (route, grain, others, pinned);
        _target = Resolve(route.Routes.View);
    }

    public string Name => Current.Name;

    public string PeerId => Current.PeerId;

    public bool HasReplica => Current.HasReplica;

    public LocalGroupClient? LocalReplica => _route.Routes.View.IsConfirmed ? Current.LocalReplica : null;

    public int Depth => Current.Depth;

    public TimeSpan WriteTimeout => _target.Client.WriteTimeout;

    public GroupMetrics? Metrics => _target.Client.Metrics;

    public bool WasLocal => _route.WasLocal;

    public bool HasLeader => Current.HasLeader;

    public string? Fault => Current.Fault;

    public string? Incarnation => Current.Incarnation;

    public string Members => Current.Members;

    private IGroupClient Current =>
        (_route.Routes.View is var view && _target is var known && ReferenceEquals(known.View, view) ? known : _target = Resolve(view)).Client;

    public Task WaitForLeaderAsync(CancellationToken cancellationToken) => Current.WaitForLeaderAsync(cancellationToken);

    public ValueTask<CommandResult> ProposeAsync(Command command, CancellationToken cancellationToken) =>
        UseAsync(command, _route.Proposer, cancellationToken, isWrite: true);

    public ValueTask<T>? RefuseIfBusy<T>(ReadOnlySpan<byte> key) =>
        _target is var known && ReferenceEquals(known.View, _route.Routes.View) ? known.Client.RefuseIfBusy<T>(key) : null;

    public ValueTask<StateRecord?> FindAsync(string table, ReadOnlyMemory<byte> key, CancellationToken cancellationToken) =>
        UseAsync((table, key), static (group, what, stop) => group.FindAsync(what.table, what.key, stop), cancellationToken);

    public ValueTask<IStateSnapshot> ReadAsync(string table, IReadOnlyList<RecordRange> ranges, CancellationToken cancellationToken) =>
        UseAsync((table, ranges), static (group, what, stop) => group.ReadAsync(what.table, what.ranges, stop), cancellationToken);

    /// <remarks>After a move, the gate of a replica opens only when it has all records.</remarks>
    public ValueTask<IStateSnapshot> ReadAgainAsync(string table, IReadOnlyList<RecordRange> ranges, CancellationToken cancellationToken) =>
        UseAsync(
            (table, ranges),
            static (group, what, stop) => group.ReadAgainAsync(what.table, what.ranges, stop),
            cancellationToken,
            needsLeader: false);

    /// <remarks>A group refuses a scan only before its first page.</remarks>
    public IAsyncEnumerable<RecordPage> ScanAsync(RecordScan scan, CancellationToken cancellationToken) =>
        FollowAsync<RecordPage>((group, _, _) => group.ScanAsync(scan, default), cancellationToken);

    public ValueTask<ReadOnlyMemory<byte>> QueryAsync(CollectionQuery query, CancellationToken cancellationToken) => UseAsync(
        query, static (group, query, stop) => group.QueryAsync(query, stop), cancellationToken,
        needsLeader: query.Consistency != ReadConsistency.Stale);

    public IDisposable WatchJournal(ReadOnlySpan<byte> journal, Action<long> changed) =>
        new RoutedJournalWatch(_route, () => Current, journal.ToArray(), changed);

    public bool TryReadReplica(byte[] state, out StateRecord record)
    {
        try
        {
            return Current.TryReadReplica(state, out record);
        }
        catch (ReplicationConfigurationException error) when (RefusalCodes.Of(error) == RefusalCode.Moving)
        {
            record = default;
            return false;
        }
    }

    public ValueTask<StateRecord> ReadStateAsync(
        byte[] state, ReadConsistency consistency, TimeSpan? maxStaleness, CancellationToken cancellationToken) => UseAsync(
        (state, consistency, maxStaleness),
        static (group, what, stop) => group.ReadStateAsync(what.state, what.consistency, what.maxStaleness, stop),
        cancellationToken,
        needsLeader: consistency != ReadConsistency.Stale);

    public ValueTask<LeasedRecord> ReadLeasedAsync(byte[] state, StateRecord known, CancellationToken cancellationToken) =>
        UseAsync(
            (state, known), static (group, what, stop) =>
                group.ReadLeasedAsync(what.state, what.known, stop), cancellationToken);

    public ValueTask<RecordedChange> ReadStateAtAsync(byte[] state, GroupVersion version, CancellationToken cancellationToken) =>
        UseAsync((state, version), static (group, what, stop) => group.ReadStateAtAsync(what.state, what.version, stop), cancellationToken);

    /// <remarks>
    /// Records keep their versions in a move, so a watch continues after its last change. A watch for new changes that has none
    /// yet does not know its start. It continues from the first version, and so reports the state as compacted.
    /// </remarks>
    public IAsyncEnumerable<IReadOnlyList<RecordedChange>> WatchStates(byte[]? state, GroupVersion? fromVersion) =>
        FollowAsync<IReadOnlyList<RecordedChange>>(
            (group, last, isRepeated) =>
                group.WatchStates(state, last is null ? fromVersion ?? (isRepeated ? new(1) : null) : new(last[^1].Version)),
            CancellationToken.None);

    private Target Resolve(CatalogView view) => new(view, _route.Resolve(view, _grain, _others, _pinned));

    private async ValueTask<TResult> UseAsync<TArgument, TResult>(
        TArgument argument,
        Func<IGroupClient, TArgument, CancellationToken, ValueTask<TResult>> call,
        CancellationToken cancellationToken,
        bool needsLeader = true,
        bool isWrite = false)
    {
        if (needsLeader && !_route.Routes.View.IsConfirmed)
            await _route.Routes.ConfirmAsync(isWrite, cancellationToken).ConfigureAwait(false);
        for (long? waitsSince = null; ;)
        {
            var group = Current;
            try
            {
                return await call(group, argument, cancellationToken).ConfigureAwait(false);
            }
            catch (ReplicationException error) when (error is ReplicationConfigurationException or OperationRejectedException)
            {
                waitsSince = await PrepareRepetitionAsync(group, error, waitsSince, cancellationToken).ConfigureAwait(false);
            }
        }
    }

    /// <summary>Returns the items of a watch or a scan, and continues it where the data has moved.</summary>
    /// <param name="begin">Receives the group, the last item, and whether a group has refused.</param>
    /// <param name="cancellationToken">Ends the enumeration.</param>
    private async IAsyncEnumerable<T> FollowAsync<T>(
        Func<IGroupClient, T?, bool, IAsyncEnumerable<T>> begin, [EnumeratorCancellation] CancellationToken cancellationToken)
        where T : class
    {
        var (last, waitsSince, refusedBy) = (default(T), default(long?), default(IGroupClient));
        while (true)
        {
            var group = Current;
            var items = begin(group, last, refusedBy is not null).GetAsyncEnumerator(cancellationToken);
            await using var closing = items.ConfigureAwait(false);
            while (true)
            {
                var begun = _route.Routes.View.Catalog;
                try
                {
                    if (!await items.MoveNextAsync().ConfigureAwait(false))
                        yield break;
                }
                catch (ReplicationConfigurationException error)
                {
                    // A quiet watch may have served since its last wait, until the next move.
                    var isSameWait = refusedBy == group && begun == _route.Routes.View.Catalog;
                    waitsSince = await PrepareRepetitionAsync(group, error, isSameWait ? waitsSince : null, cancellationToken)
                        .ConfigureAwait(false);
                    refusedBy = group;
                    break;
                }

                yield return last = items.Current;
                waitsSince = null;
            }
        }
    }

    /// <summary>Throws the error of a group, unless the data is elsewhere now, or will be served soon. Nothing was written.</summary>
    /// <returns>Since when the call waits for a move.</returns>
    private async ValueTask<long?> PrepareRepetitionAsync(
        IGroupClient group, Exception error, long? waitsSince, CancellationToken cancellationToken)
    {
        var refreshing = _route.Routes.RefreshAsync(cancellationToken);
        await refreshing.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (_pinned is not null)
            _route.RequireIn(_pinned);
        if (Current.Name != group.Name)
            return waitsSince;

        var mayPass = RefusalCodes.Of(error) switch
        {
            RefusalCode.Moving or RefusalCode.Replacing => true,

            // After the catalog has set a place back, its group keeps the fence for a moment.
            RefusalCode.Left when refreshing.IsCompletedSuccessfully =>
                _route.Routes.View.Catalog is { Version: > 0 } catalog && !CatalogRules.Explains(catalog, error.Message),

            // Only the catalog can tell a move from a wrong setting.
            RefusalCode.Left => refreshing.IsCanceled
                || refreshing.Exception?.InnerException is ReplicationUnavailableException,
            _ => false,
        };
        if (!mayPass)
            ExceptionDispatchInfo.Throw(error);
        var reason = refreshing.Exception?.InnerException is { } unread && RefusalCodes.Of(error) == RefusalCode.Left
            ? new ReplicationUnavailableException(
                $"Its data has left '{group.Name}', and the catalog cannot be read. Nothing was written. {unread.Message}")
            : error;
        return await _route.Routes.PauseAsync(reason, waitsSince, cancellationToken).ConfigureAwait(false);
    }

    private sealed record Target(CatalogView View, IGroupClient Client);
}
