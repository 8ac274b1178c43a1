using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft;
using Orleans.Runtime;

namespace Orleans.Replication.Groups;

/// <summary>
/// Uses the group that the catalog names for some data. When that group refuses a call, and the catalog has the data elsewhere
/// by now, the call is repeated there. Fails while the settings of this silo contradict the catalog.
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

    public bool HasLeader => Current.HasLeader;

    public string? Fault => Current.Fault;

    public string? Incarnation => Current.Incarnation;

    public string Members => Current.Members;

    private IGroupClient Current =>
        (_route.Routes.View is var view && _target is var known && ReferenceEquals(known.View, view) ? known : _target = Resolve(view)).Client;

    public Task WaitForLeaderAsync(CancellationToken cancellationToken) => Current.WaitForLeaderAsync(cancellationToken);

    public ValueTask<CommandResult> ProposeAsync(Command command, CancellationToken cancellationToken) =>
        UseAsync(command, static (group, command, stop) => group.ProposeAsync(command, stop), cancellationToken, isWrite: true);

    public ValueTask<T>? RefuseIfBusy<T>() =>
        _target is var known && ReferenceEquals(known.View, _route.Routes.View) ? known.Client.RefuseIfBusy<T>() : null;

    public ValueTask<StateRecord?> FindAsync(string table, ReadOnlyMemory<byte> key, CancellationToken cancellationToken) =>
        UseAsync((table, key), static (group, what, stop) => group.FindAsync(what.table, what.key, stop), cancellationToken);

    public ValueTask<IStateSnapshot> ReadAsync(string table, IReadOnlyList<RecordRange> ranges, CancellationToken cancellationToken) =>
        UseAsync((table, ranges), static (group, what, stop) => group.ReadAsync(what.table, what.ranges, stop), cancellationToken);

    /// <remarks>Is not repeated in another group: a replica of that group may not have the records yet.</remarks>
    public ValueTask<IStateSnapshot> ReadAgainAsync(string table, IReadOnlyList<RecordRange> ranges, CancellationToken cancellationToken) =>
        Current.ReadAgainAsync(table, ranges, cancellationToken);

    public IAsyncEnumerable<RecordPage> ScanAsync(RecordScan scan, CancellationToken cancellationToken) =>
        Current.ScanAsync(scan, cancellationToken);

    public ValueTask<ReadOnlyMemory<byte>> QueryAsync(CollectionQuery query, CancellationToken cancellationToken) => UseAsync(
        query, static (group, query, stop) => group.QueryAsync(query, stop), cancellationToken, needsLeader: query.Consistency != ReadConsistency.Stale);

    public IDisposable WatchJournal(ReadOnlySpan<byte> journal, Action<long> changed) => Current.WatchJournal(journal, changed);

    public bool TryReadReplica(byte[] state, out StateRecord record) => Current.TryReadReplica(state, out record);

    public ValueTask<StateRecord> ReadStateAsync(
        byte[] state, ReadConsistency consistency, TimeSpan? maxStaleness, CancellationToken cancellationToken) => UseAsync(
        (state, consistency, maxStaleness),
        static (group, what, stop) => group.ReadStateAsync(what.state, what.consistency, what.maxStaleness, stop),
        cancellationToken,
        needsLeader: consistency != ReadConsistency.Stale);

    public ValueTask<RecordedChange> ReadStateAtAsync(byte[] state, GroupVersion version, CancellationToken cancellationToken) =>
        UseAsync((state, version), static (group, what, stop) => group.ReadStateAtAsync(what.state, what.version, stop), cancellationToken);

    public IAsyncEnumerable<IReadOnlyList<RecordedChange>> WatchStates(byte[]? state, GroupVersion? fromVersion) =>
        Current.WatchStates(state, fromVersion);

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
        while (true)
        {
            var group = Current;
            try
            {
                return await call(group, argument, cancellationToken).ConfigureAwait(false);
            }
            catch (ReplicationException error) when (error is ReplicationConfigurationException or OperationRejectedException)
            {
                // Nothing was written. If the catalog cannot be read, the caller gets the first error.
                await _route.Routes.RefreshAsync(cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                if (Current.Name == group.Name)
                    throw;
            }
        }
    }

    private sealed record Target(CatalogView View, IGroupClient Client);
}
