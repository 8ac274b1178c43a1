using System.Runtime.CompilerServices;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Access;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Cluster.Shards;

/// <summary>
/// Uses a shard on a silo of the cluster. Each call goes to the replica of this silo if it can serve, and to another silo otherwise. So replicas can move while calls run.
/// </summary>
internal sealed class ShardGroupClient(
    string name,
    ShardReplicas shards,
    GroupTables tables,
    ILocalReplicas host,
    TimeProvider time,
    LifecycleLoops loops,
    ILoggerFactory loggers) : IGroupClient, IAsyncDisposable
{
    private readonly Lock _lock = new();
    private LocalGroupClient? _local;
    private RaftGroup? _replica;
    private RemoteGroupClient? _remote;

    /// <summary>The version of the last change that another silo has answered; 0 when the replica of this silo has it too.</summary>
    private long _changedElsewhere;

    /// <inheritdoc/>
    public string Name => name;

    /// <inheritdoc/>
    public string PeerId => host.PeerId;

    /// <inheritdoc/>
    public bool HasReplica => false;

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
                return _remote ??= new(shards.Access, name, time, loops, loggers, tables.FeedOf(name));
        }
    }

    /// <inheritdoc/>
    public Task WaitForLeaderAsync(CancellationToken cancellationToken) => Current.WaitForLeaderAsync(cancellationToken);

    /// <inheritdoc/>
    public ValueTask<CommandResult> ProposeAsync(Command command, CancellationToken cancellationToken) => UseAsync(
        (client: this, command), static (group, what, stop) => group.HasReplica ? group.ProposeAsync(what.command, stop) : what.client.ProposeElsewhereAsync(group, what.command, stop), cancellationToken);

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
    /// <remarks>A watch on another silo reports the changes too, so that none is missed when the replica of this silo is deleted.</remarks>
    public IDisposable WatchJournal(ReadOnlySpan<byte> journal, Action<long> changed) => Remote.WatchJournal(journal, changed);

    /// <inheritdoc/>
    /// <remarks>A replica that will be removed is read until then, so that the record is never old.</remarks>
    public bool TryReadReplica(byte[] state, out StateRecord record)
    {
        record = default;
        return host.Find(name) is { } replica && shards.FindPlacement(name)?.HasReplaced(replica) != true && FindUpToDate(replica) is { } local && local.TryReadReplica(state, out record);
    }

    /// <inheritdoc/>
    public ValueTask<StateRecord> ReadStateAsync(byte[] state, ReadConsistency consistency, TimeSpan? maxStaleness, CancellationToken cancellationToken) => UseAsync(
        (state, consistency, maxStaleness), static (group, what, stop) => group.ReadStateAsync(what.state, what.consistency, what.maxStaleness, stop), cancellationToken);

    /// <inheritdoc/>
    public ValueTask<RecordedChange> ReadStateAtAsync(byte[] state, long version, CancellationToken cancellationToken) =>
        UseAsync((state, version), static (group, what, stop) => group.ReadStateAtAsync(what.state, what.version, stop), cancellationToken);

    /// <inheritdoc/>
    public IAsyncEnumerable<IReadOnlyList<RecordedChange>> WatchStates(byte[]? state, long? fromVersion) => WatchAsync(state, fromVersion);

    /// <summary>Does not use the replica of this silo before it has a version.</summary>
    internal void WaitFor(long version)
    {
        long known;
        while ((known = Volatile.Read(ref _changedElsewhere)) < version && Interlocked.CompareExchange(ref _changedElsewhere, version, known) != known)
        {
            // Another caller has set the version meanwhile.
        }
    }

    /// <inheritdoc/>
    public ValueTask DisposeAsync() => _remote?.DisposeAsync() ?? default;

    private LocalGroupClient? FindLocal() => FindUpToDate(shards.FindServing(name));

    /// <summary>Returns the client of a replica that has all acknowledged changes, or nearly all. A new replica has them when it votes.</summary>
    private LocalGroupClient? FindUpToDate(RaftGroup? replica)
    {
        if (replica is not { IsServing: true, Role: not RaftRole.Learner })
            return null;
        LocalGroupClient local;
        lock (_lock)
        {
            if (_replica != replica || _local is null)
                (_replica, _local) = (replica, new LocalGroupClient(replica));
            local = _local;
        }

        // A caller must see its own changes, also when another silo has answered them.
        if (Volatile.Read(ref _changedElsewhere) is var changed && changed > 0)
        {
            if (local.AppliedVersion < changed)
                return null;
            Interlocked.CompareExchange(ref _changedElsewhere, 0, changed);
        }

        return local;
    }

    private async ValueTask<CommandResult> ProposeElsewhereAsync(IGroupClient group, Command command, CancellationToken cancellationToken)
    {
        var result = await group.ProposeAsync(command, cancellationToken).ConfigureAwait(false);
        WaitFor(result.Version);
        return result;
    }

    /// <summary>Watches the replica of this silo. When the replica leaves the silo, the watch continues on another silo from the same version.</summary>
    private async IAsyncEnumerable<IReadOnlyList<RecordedChange>> WatchAsync(byte[]? state, long? fromVersion, [EnumeratorCancellation] CancellationToken cancellationToken = default)
    {
        while (FindLocal() is { } local)
        {
            fromVersion ??= local.AppliedVersion;
            var changes = local.WatchStates(state, fromVersion).GetAsyncEnumerator(cancellationToken);
            await using (changes.ConfigureAwait(false))
            {
                while (await MoveNextAsync(changes, local).ConfigureAwait(false))
                {
                    yield return changes.Current;
                    fromVersion = changes.Current[^1].Version;
                }
            }
        }

        await foreach (var changes in Remote.WatchStates(state, fromVersion).WithCancellation(cancellationToken).ConfigureAwait(false))
            yield return changes;
    }

    /// <returns>False when the replica has left this silo.</returns>
    private async ValueTask<bool> MoveNextAsync(IAsyncEnumerator<IReadOnlyList<RecordedChange>> changes, LocalGroupClient local)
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

    /// <summary>Uses the shard. If the replica of this silo was removed before it did anything, uses another silo.</summary>
    private async ValueTask<TResult> UseAsync<TArgument, TResult>(
        TArgument argument, Func<IGroupClient, TArgument, CancellationToken, ValueTask<TResult>> access, CancellationToken cancellationToken)
    {
        if (FindLocal() is { } local)
        {
            try
            {
                return await access(local, argument, cancellationToken).ConfigureAwait(false);
            }
            catch (ReplicationUnavailableException) when (FindLocal() != local)
            {
                // Nothing was written.
            }
        }

        return await access(Remote, argument, cancellationToken).ConfigureAwait(false);
    }
}
