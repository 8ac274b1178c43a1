using Microsoft.Extensions.DependencyInjection;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Keeps a copy outside the cluster. A read continues the watch where it was, up to the present.</summary>
internal abstract class Watcher(GrainId grain) : Caller(grain)
{
    public sealed override Task<Receipt> AddAsync(IServiceProvider services, int number) =>
        AddAsync(services.GetRequiredService<IReplicationGroup>(), number);

    public sealed override async Task<int[]> ReadAsync(IServiceProvider services)
    {
        using var limit = new CancellationTokenSource(Seconds(20));
        return [.. await CatchUpAsync(services.GetRequiredService<IReplicationGroup>(), limit.Token)];
    }

    protected abstract Task<Receipt> AddAsync(IReplicationGroup group, int number);

    protected abstract Task<IEnumerable<int>> CatchUpAsync(IReplicationGroup group, CancellationToken limit);
}

internal sealed class StateWatcher(GrainId grain) : Watcher(grain)
{
    private StateChange<Numbers>? _last;

    protected override async Task<Receipt> AddAsync(IReplicationGroup group, int number)
    {
        await In(group).ApplyAsync(new Added(number));
        return default;
    }

    protected override async Task<IEnumerable<int>> CatchUpAsync(IReplicationGroup group, CancellationToken limit)
    {
        var version = (await In(group).ReadVersionedAsync(cancellationToken: limit)).Version;
        if (version == 0)
            return [];
        if (version != _last?.Version)
            _last = await In(group).WatchAsync(_last?.Version ?? 0, limit).FirstAsync(change => change.Version >= version, limit);
        return _last.Value.Value.All;
    }

    private IReplicatedState<Numbers> In(IReplicationGroup group) => group.GetState<Numbers>(new(Grain, "numbers"));
}

internal sealed class DictionaryWatcher(GrainId grain) : Watcher(grain)
{
    private SortedSet<int> _copy = [];
    private long _version;

    protected override async Task<Receipt> AddAsync(IReplicationGroup group, int number)
    {
        if (number % 7 != 0)
            return new(await In(group).SetAsync(number, true));

        // Clears the dictionary, and fills it again.
        var (items, marker) = (In(group), await In(group).SetAsync(0, true));
        var refill = new GroupTransaction().Require(items.Reference, 0, marker).Clear(items.Reference);
        foreach (var key in (await items.GetRangeAsync()).Items.Select(item => item.Key).Append(number))
            refill.Set(items.Reference, key, true);
        var result = await group.TransactAsync(refill);
        return result.Committed ? new(result.Version) : throw new ReplicationUnavailableException("The items have changed.");
    }

    protected override async Task<IEnumerable<int>> CatchUpAsync(IReplicationGroup group, CancellationToken limit)
    {
        var items = In(group);
        var marker = await items.SetAsync(0, true, cancellationToken: limit);
        await foreach (var change in items.WatchAsync(_version, limit))
        {
            var written = change.Kind == StateChangeKind.Compacted
                ? (await items.GetRangeAsync(cancellationToken: limit)).Items
                : change.Written;
            _copy = change.Kind == StateChangeKind.Written ? _copy : [];
            _copy.UnionWith(written.Select(item => item.Key));
            _copy.ExceptWith(change.Removed);
            if ((_version = change.Version) >= marker)
                break;
        }

        return _copy.Where(number => number != 0);
    }

    private IReplicatedDictionary<int, bool> In(IReplicationGroup group) => group.GetDictionary<int, bool>(new(Grain, "numbers"));
}

internal sealed class LogWatcher(GrainId grain) : Watcher(grain)
{
    private readonly List<int> _copy = [];
    private LogCursor _cursor;

    protected override async Task<Receipt> AddAsync(IReplicationGroup group, int number)
    {
        await In(group).AppendAsync(number);
        return default;
    }

    protected override async Task<IEnumerable<int>> CatchUpAsync(IReplicationGroup group, CancellationToken limit)
    {
        var end = (await In(group).GetExtentAsync(cancellationToken: limit)).NextOffset;
        try
        {
            var items = end == _cursor.Offset
                ? await In(group).ReadFromAsync(_cursor, cancellationToken: limit)
                : await In(group).WatchFromAsync(_cursor, limit).Take((int)Math.Abs(end - _cursor.Offset)).ToListAsync(limit);
            _copy.AddRange(items.Select(item => item.Value));
            _cursor = items is [.., var last] ? LogCursor.After(last) : _cursor;
            return _copy;
        }
        catch (InvalidOperationException) when (_copy.Count > 0)
        {
            // The log was replaced.
            _copy.Clear();
            _cursor = default;
            return await CatchUpAsync(group, limit);
        }
    }

    private IReplicatedLog<int> In(IReplicationGroup group) => group.GetLog<int>(new(Grain, "numbers"));
}
