using System.Runtime.CompilerServices;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Access;
using Orleans.Replication.Groups.ReadLeases;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Diagnostics;

namespace Orleans.Replication.Cluster.Shards;

/// <summary>
/// Uses a shard on a silo of the cluster. Each call goes to the replica of this silo if it can serve, and to another silo otherwise. So replicas can move while calls run.
/// </summary>
internal sealed class ShardGroupClient(
    string name,
    ShardReplicas shards,
    GroupTables tables,
    ILocalReplicas host,
    [SiloClock] TimeProvider time,
    LifecycleLoops loops,
    ILoggerFactory loggers) : IGroupClient, IAsyncDisposable
{
    /// <summary>Limits the time of a call, because each attempt has its own time limit.</summary>
    private const int MaxMovesInCall = 2;

    private readonly Lock _lock = new();
    private LocalGroupClient? _local;
    private RaftGroup? _replica;
    private RemoteGroupClient? _remote;

    /// <summary>The acknowledged writes of this silo. Each read includes them.</summary>
    public OwnChanges Own { get; } = new();

    /// <inheritdoc/>
    public string Name => name;

    /// <inheritdoc/>
    public string PeerId => host.PeerId;

    /// <inheritdoc/>
    public bool HasReplica => false;

    /// <inheritdoc/>
    public LocalGroupClient? LocalReplica => FindLocal() is { } local && HasOwnChanges(local) ? local : null;

    /// <inheritdoc/>
    public int Depth => FindLocal()?.Depth ?? 1;

    /// <inheritdoc/>
    public TimeSpan WriteTimeout => Current.WriteTimeout;

    /// <inheritdoc/>
    public GroupMetrics? Metrics => FindLocal()?.Metrics;

    /// <inheritdoc/>
    public bool HasLeader => Current.HasLeader;

    /// <inheritdoc/>
    public string? Fault => null;

    /// <inheritdoc/>
    public string? Incarnation => Current.Incarnation;

    /// <inheritdoc/>
    public string Members => Current.Members;

    private IGroupClient Current => FindLocal() ?? (IGroupClient)Remote;

    private RemoteGroupClient Remote
    {
        get
        {
            lock (_lock)
                return _remote ??= CreateRemote();
        }
    }

    /// <inheritdoc/>
    public Task WaitForLeaderAsync(CancellationToken cancellationToken) => Current.WaitForLeaderAsync(cancellationToken);

    /// <inheritdoc/>
    public ValueTask<CommandResult> ProposeAsync(Command command, CancellationToken cancellationToken) =>
        UseAsync((Own, command), static (group, what, stop) => ProposeAsync(group, what.command, what.Own, stop), cancellationToken);

    /// <inheritdoc/>
    public ValueTask<T>? RefuseIfBusy<T>(ReadOnlySpan<byte> key) => FindLocal()?.RefuseIfBusy<T>(key);

    /// <inheritdoc/>
    public ValueTask<StateRecord?> FindAsync(string table, ReadOnlyMemory<byte> key, CancellationToken cancellationToken) =>
        UseAsync((table, key), static (group, what, stop) => group.FindAsync(what.table, what.key, stop), cancellationToken);

    /// <inheritdoc/>
    public ValueTask<IStateSnapshot> ReadAsync(string table, IReadOnlyList<RecordRange> ranges, CancellationToken cancellationToken) =>
        UseAsync((table, ranges), static (group, what, stop) => group.ReadAsync(what.table, what.ranges, stop), cancellationToken);

    /// <inheritdoc/>
    /// <remarks>Always reads linearizably: another silo may have answered the last time, and the replica of this silo may be behind it.</remarks>
    public ValueTask<IStateSnapshot> ReadAgainAsync(string table, IReadOnlyList<RecordRange> ranges, CancellationToken cancellationToken) => ReadAsync(table, ranges, cancellationToken);

    /// <inheritdoc/>
    /// <remarks>From its first page on, the scan stays with one replica, also if that moves to another silo.</remarks>
    public async IAsyncEnumerable<RecordPage> ScanAsync(
        RecordScan scan, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var pages = await UseAsync(scan, BeginScanAsync, cancellationToken).ConfigureAwait(false);
        await using var closing = pages.ConfigureAwait(false);
        do
            yield return pages.Current;
        while (await pages.MoveNextAsync().ConfigureAwait(false));
    }

    /// <inheritdoc/>
    public ValueTask<ReadOnlyMemory<byte>> QueryAsync(CollectionQuery query, CancellationToken cancellationToken) => UseAsync(
        (shard: this, query),
        static (group, what, stop) => group.QueryAsync(
            what.shard.LacksOwnChanges(group, what.query.Consistency, what.query.MaxStaleness)
                ? what.query with { Consistency = ReadConsistency.Linearizable, MaxStaleness = null }
                : what.query,
            stop),
        cancellationToken);

    /// <inheritdoc/>
    /// <remarks>The replica of this silo reports the changes. While there is none, a watch on another silo does.</remarks>
    public IDisposable WatchJournal(ReadOnlySpan<byte> journal, Action<long> changed) => Remote.WatchJournal(journal, changed);

    /// <inheritdoc/>
    /// <remarks>A replica that will be removed is read until then, so that the record is never old.</remarks>
    public bool TryReadReplica(byte[] state, out StateRecord record)
    {
        record = default;
        return host.Find(name) is { } replica && shards.FindPlacement(name)?.IsOther(replica) != true && FindUpToDate(replica) is { } local
            && HasOwnChanges(local) && local.TryReadReplica(state, out record);
    }

    /// <inheritdoc/>
    public ValueTask<StateRecord> ReadStateAsync(byte[] state, ReadConsistency consistency, TimeSpan? maxStaleness, CancellationToken cancellationToken) => UseAsync(
        (shard: this, state, consistency, maxStaleness),
        static (group, what, stop) => what.shard.LacksOwnChanges(group, what.consistency, what.maxStaleness)
            ? group.ReadStateAsync(what.state, ReadConsistency.Linearizable, maxStaleness: null, stop)
            : group.ReadStateAsync(what.state, what.consistency, what.maxStaleness, stop),
        cancellationToken);

    /// <inheritdoc/>
    public ValueTask<LeasedRecord> ReadLeasedAsync(byte[] state, StateRecord known, CancellationToken cancellationToken) =>
        UseAsync(
            (state, known), static (group, what, stop) =>
                group.ReadLeasedAsync(what.state, what.known, stop), cancellationToken);

    /// <inheritdoc/>
    public ValueTask<RecordedChange> ReadStateAtAsync(byte[] state, GroupVersion version, CancellationToken cancellationToken) =>
        UseAsync((state, version), static (group, what, stop) => group.ReadStateAtAsync(what.state, what.version, stop), cancellationToken);

    /// <inheritdoc/>
    public IAsyncEnumerable<IReadOnlyList<RecordedChange>> WatchStates(byte[]? state, GroupVersion? fromVersion) => WatchAsync(state, fromVersion);

    /// <inheritdoc/>
    public ValueTask DisposeAsync() => _remote?.DisposeAsync() ?? default;

    private LocalGroupClient? FindLocal() => FindUpToDate(shards.FindServing(name));

    /// <summary>Returns the client of a replica that has all acknowledged changes, or nearly all. A new replica has them when it votes.</summary>
    private LocalGroupClient? FindUpToDate(RaftGroup? replica)
    {
        if (replica is not { IsServing: true, IsBehindFailedReplica: false, Role: not RaftRole.Learner })
            return null;
        lock (_lock)
        {
            if (_replica != replica || _local is null)
                (_replica, _local) = (replica, new LocalGroupClient(replica));
            return _local;
        }
    }

    /// <summary>False if the replica lacks a change of this silo, which another silo has answered.</summary>
    private bool HasOwnChanges(LocalGroupClient local) => !(Own.Last > local.AppliedVersion);

    /// <summary>A caller must see its own changes, so a stale read of a replica without them waits for the leader.</summary>
    private bool LacksOwnChanges(IGroupClient group, ReadConsistency asked, TimeSpan? maxStaleness) =>
        (asked == ReadConsistency.Stale || maxStaleness is not null) && group is LocalGroupClient local
            && !HasOwnChanges(local);

    private static async ValueTask<CommandResult> ProposeAsync(
        IGroupClient group, Command command, OwnChanges own, CancellationToken cancellationToken)
    {
        var result = await group.ProposeAsync(command, cancellationToken).ConfigureAwait(false);
        if (group is LocalGroupClient local)
            own.Add(local.AppliedVersion);
        return result;
    }

    /// <returns>The pages, at the first one.</returns>
    private async ValueTask<IAsyncEnumerator<RecordPage>> BeginScanAsync(
        IGroupClient group, RecordScan scan, CancellationToken cancellationToken)
    {
        // An iterator that throws has released its resources.
        var pages = ReadAsync().GetAsyncEnumerator(cancellationToken);
        await pages.MoveNextAsync().ConfigureAwait(false);
        return pages;

        async IAsyncEnumerable<RecordPage> ReadAsync()
        {
            using var kept = group is LocalGroupClient ? shards.Keep(name) : null;
            await foreach (var page in group.ScanAsync(scan, cancellationToken).ConfigureAwait(false))
                yield return page;
        }
    }

    private RemoteGroupClient CreateRemote()
    {
        shards.Access.SetIsHere(name, () => FindLocal() is not null);
        return new(shards.Access, name, time, loops, loggers, tables.FeedOf(name)) { Own = Own };
    }

    /// <summary>Watches the replica of this silo, or another silo. When the replica moves, the watch continues from the same version.</summary>
    private async IAsyncEnumerable<IReadOnlyList<RecordedChange>> WatchAsync(
        byte[]? state, GroupVersion? fromVersion, [EnumeratorCancellation] CancellationToken cancellationToken = default)
    {
        while (true)
        {
            var local = FindLocal();
            var remote = local is null ? Remote.CreateWatch(state) : null;
            if (local is not null)
                fromVersion ??= GroupVersion.Max(local.AppliedVersion, Own.Last);
            var source = remote?.RunAsync(fromVersion, cancellationToken) ?? local!.WatchStates(state, fromVersion);
            var changes = source.GetAsyncEnumerator(cancellationToken);
            await using (changes.ConfigureAwait(false))
            {
                while (await MoveNextAsync(changes, local).ConfigureAwait(false))
                {
                    yield return changes.Current;
                    fromVersion = new(changes.Current[^1].Version);
                }
            }

            fromVersion ??= remote?.Start;
        }
    }

    /// <returns>False when the replica has left this silo, or has arrived.</returns>
    private async ValueTask<bool> MoveNextAsync(IAsyncEnumerator<IReadOnlyList<RecordedChange>> changes, LocalGroupClient? local)
    {
        try
        {
            return await changes.MoveNextAsync().ConfigureAwait(false);
        }
        catch (ReplicationUnavailableException) when (FindLocal() != local)
        {
            return false;
        }
    }

    /// <summary>Uses the shard. If the replica has left this silo or has arrived before the call did anything, tries again.</summary>
    private async ValueTask<TResult> UseAsync<TArgument, TResult>(
        TArgument argument,
        Func<IGroupClient, TArgument, CancellationToken, ValueTask<TResult>> access,
        CancellationToken cancellationToken)
    {
        for (var moves = 0; ; moves++)
        {
            var local = FindLocal();
            try
            {
                return await access(local ?? (IGroupClient)Remote, argument, cancellationToken).ConfigureAwait(false);
            }
            catch (ReplicationUnavailableException) when (moves < MaxMovesInCall && FindLocal() != local)
            {
                // Nothing was written.
            }
        }
    }
}
