using System.Text.Json;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Data;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>The table of a warehouse that follows a feed. It keeps its rows and its cursor outside the cluster.</summary>
internal abstract class FeedCopy(StateFeed feed)
{
    public const string Equal = "a reader of a feed ends with exactly the stored states";

    public StateFeed Feed => feed;

    /// <summary>Each state as JSON, by the key of its grain.</summary>
    public SortedDictionary<string, string> Rows { get; } = new(StringComparer.Ordinal);

    public string? Cursor { get; set; }

    public int Starts { get; private set; }

    /// <summary>Reads and applies one page.</summary>
    public async Task<FeedPage<string>> ReadAsync(Node node)
    {
        var cursor = Cursor;
        var page = await node.CallAsync(services => ReadPageAsync(services, cursor));
        if (page.StartsOver)
        {
            Rows.Clear();
            Starts++;
        }

        foreach (var change in page.Changes)
        {
            if (change.IsDeleted)
                Rows.Remove($"{change.Grain.Key}");
            else
                Rows[$"{change.Grain.Key}"] = change.State;
        }

        Cursor = page.Cursor;
        return page;
    }

    /// <summary>Reads up to the end, and compares the rows with a scan of the states. Repeats that if a state has changed meanwhile.</summary>
    /// <param name="silo">A silo with replicas.</param>
    /// <returns>The difference; null if there is none.</returns>
    public async Task<string?> CompareAsync(Node silo)
    {
        while (true)
        {
            var before = await silo.CallAsync(ScanAsync);
            while (await ReadAsync(silo) is not { IsAtEnd: true })
                continue;
            if (!before.SequenceEqual(await silo.CallAsync(ScanAsync)))
                continue;
            var stored = before.Select(row => $"{row.Key}={row.Json}").ToList();
            var copied = Rows.Select(row => $"{row.Key}={row.Value}").ToList();
            var missing = string.Join(", ", stored.Except(copied).Take(5));
            var extra = string.Join(", ", copied.Except(stored).Take(5));
            return stored.SequenceEqual(copied) ? null : $"The copy lacks [{missing}], and has [{extra}].";
        }
    }

    protected abstract Task<FeedPage<string>> ReadPageAsync(IServiceProvider services, string? cursor);

    protected abstract StateDecoder OpenDecoder(StateSource source, IServiceProvider services);

    /// <summary>Reads the stored states as an export does, without the feed.</summary>
    private async Task<List<(string Key, long Version, string Json)>> ScanAsync(IServiceProvider services)
    {
        var reader = await services.GetRequiredService<StateListing>().OpenAsync(default);
        var filter = new StateFilter { GrainType = GrainType.Create(feed.GrainType), Name = feed.StateName };
        List<(string Key, long Version, string Json)> rows = [];
        await foreach (var (entry, _, _, record) in reader.ReadAsync(filter, grain: null, withValues: true, default))
        {
            var decode = OpenDecoder(new(entry.Provider, feed.GrainType, feed.StateName), services);
            if (await decode(entry.Grain, record.Key, new StateRecord(record.Value, record.Version), default) is { } state)
                rows.Add(($"{entry.Grain.Key}", record.Version, JsonSerializer.Serialize(state)));
        }

        return [.. rows.OrderBy(row => row.Key, StringComparer.Ordinal)];
    }
}

/// <inheritdoc cref="FeedCopy"/>
internal sealed class FeedCopy<TState>(StateFeed<TState> feed) : FeedCopy(feed)
{
    protected override async Task<FeedPage<string>> ReadPageAsync(IServiceProvider services, string? cursor)
    {
        var page = await services.GetRequiredService<IStateFeeds>().ReadAsync((StateFeed<TState>)Feed, cursor);
        var changes = page.Changes.Select(change => new FeedChange<string>(change.Grain, JsonSerializer.Serialize(change.State), change.IsDeleted));
        return new([.. changes], page.Cursor, page.StartsOver, page.IsAtEnd);
    }

    protected override StateDecoder OpenDecoder(StateSource source, IServiceProvider services) =>
        source.Layout.OpenDecoder<TState>(source, services);
}
