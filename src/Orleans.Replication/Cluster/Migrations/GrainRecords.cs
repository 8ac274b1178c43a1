using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Groups;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Runtime;

namespace Orleans.Replication.Cluster.Migrations;

/// <summary>The key of a record, and the grain that decides its shard.</summary>
internal readonly record struct GrainKey(GrainId Grain, byte[] Key);

/// <summary>Reads and loads batches of a provider's records, across all its shards.</summary>
internal sealed class GrainRecords(IServiceProvider services, DataRoute route, string table)
{
    public DataRoute Route => route;

    public int MaxCommandBytes => services.GetRequiredService<IOptions<RaftReplicationOptions>>().Value.MaxCommandBytes;

    public ValueTask<StateRecord?> FindAsync(GrainKey key, CancellationToken cancellationToken) =>
        route.For(key.Grain).FindAsync(table, key.Key, cancellationToken);

    /// <summary>Reads records, linearizably. The result has the order of the keys.</summary>
    public async Task<StateRecord?[]> FindAsync(IReadOnlyList<GrainKey> keys, CancellationToken cancellationToken)
    {
        if (keys is [var only])
            return [await FindAsync(only, cancellationToken).ConfigureAwait(false)];
        var found = new StateRecord?[keys.Count];
        await ByGroupAsync(Enumerable.Range(0, keys.Count), i => keys[i].Grain, ReadAsync, cancellationToken).ConfigureAwait(false);
        return found;

        async Task ReadAsync(IGroupClient group, IEnumerable<int> positions, CancellationToken stop)
        {
            using var snapshot = await group.ReadAsync(table, [.. positions.Select(i => RecordRange.Key(keys[i].Key))], stop).ConfigureAwait(false);
            foreach (var i in positions)
                found[i] = snapshot.TryGet(keys[i].Key, out var record) ? record : null;
        }
    }

    /// <summary>
    /// Writes each record that has the expected version, and skips the others. A single record is written with an ordinary command,
    /// which a silo without a replica may send too. So the table's commands must have the format of its records.
    /// </summary>
    public async Task PutAsync(IReadOnlyList<(GrainKey Key, ReadOnlyMemory<byte> Value, long Expected)> records, CancellationToken cancellationToken)
    {
        if (records is [var (key, value, expected)])
        {
            var (group, command) = (route.For(key.Grain), new Command(table, key.Key, value, expected));
            try
            {
                await group.ProposeAsync(command, cancellationToken).ConfigureAwait(false);
            }
            catch (OperationRejectedException refusal) when (UnindexableStateException.HasCaused(refusal))
            {
                await group.ProposeAsync(command with { Ticket = UnindexableStateException.CopyTicket }, cancellationToken)
                    .ConfigureAwait(false);
            }

            return;
        }

        var units = records.Select(record => (record.Key.Grain, new[] { new LoadedRecord(record.Key.Key, record.Value, 0, record.Expected) }));
        await LoadAsync(units, LoadFlags.SkipConflicts, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Loads records. Those of one unit are in one command. Only for silos with a replica.</summary>
    /// <exception cref="LoadRejectedException">A condition has failed. Other units may have been loaded.</exception>
    public Task LoadAsync(IEnumerable<(GrainId Grain, LoadedRecord[] Records)> units, LoadFlags flags, CancellationToken cancellationToken) =>
        ByGroupAsync(
            units,
            unit => unit.Grain,
            async (group, own, stop) =>
            {
                var load = new BulkLoad(group, MaxCommandBytes, SiloTime.Of(services))
                {
                    Flags = flags,
                    Patience = TimeSpan.Zero,
                };
                foreach (var unit in own)
                    await load.AddAsync(table, unit.Records, stop).ConfigureAwait(false);
                await load.FlushAsync(stop).ConfigureAwait(false);
            },
            cancellationToken);

    /// <remarks>The clients do not follow a move to other shards, which would split a batch in another way. They fail instead.</remarks>
    private Task ByGroupAsync<T>(
        IEnumerable<T> items, Func<T, GrainId> grainOf, Func<IGroupClient, IEnumerable<T>, CancellationToken, Task> use,
        CancellationToken cancellationToken)
    {
        var groups = route.All();
        var batches = items.ToLookup(item => groups[ShardKey.GetShard(grainOf(item), groups.Count)]);
        IReadOnlyList<IGroupClient> used = [.. batches.Select(batch => batch.Key)];
        return used.ForEachAsync((group, stop) => use(group, batches[group], stop), cancellationToken);
    }
}
