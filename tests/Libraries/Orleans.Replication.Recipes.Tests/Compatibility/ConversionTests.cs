using System.Collections.Immutable;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging.Abstractions;
using Orleans.Replication.Testing;

namespace Orleans.Replication.Recipes.Tests.Compatibility;

/// <summary>Maps and schedulers that earlier releases have stored as one state.</summary>
public sealed class ConversionTests(StrictSilos silos)
{
    private static readonly string LongKey = new('€', 5_000);

    private readonly FailingGroup _group = new(new InMemoryReplicationGroup());

    private IReplicatedState<MapState<string>> State =>
        field ??= _group.GetState(new StateReference<MapState<string>>(GrainId.Create("map", "a"), "map"));

    [Fact]
    public async Task A_stored_map_keeps_all_values_while_all_silos_write()
    {
        var maps = silos.OnEach<IMapGrain<string>>("stored");
        var state = silos[0].Services.GetRequiredService<IReplicationGroup>()
            .GetState(new StateReference<MapState<string>>(maps[0].GetGrainId(), "map"));
        var stored = Map(600).Values.Add(LongKey + "1", "long").Add(LongKey + "2", "longer");
        await state.WriteAsync(new() { Values = stored });
        Assert.Equal(new(true, "7"), await maps[1].Get("7"));

        var replaced = await Task.WhenAll(maps.Select((map, silo) => map.Set($"{silo}", "new").AsTask()));

        Assert.Equal(["0", "1", "2"], replaced.Select(entry => entry.Value));
        Assert.Equal(stored.SetItem("0", "new").SetItem("1", "new").SetItem("2", "new"), await maps[2].GetAll());
        Assert.Equal(new(true, "longer"), await maps[0].Get(LongKey + "2"));
        Assert.Empty((await state.ReadAsync()).Values);
    }

    [Fact]
    public async Task An_interrupted_conversion_stays_readable_and_continues_where_it_was()
    {
        await State.WriteAsync(Map(600));
        _group.Fail = transaction => transaction == 5 ? new ReplicationOutcomeUnknownException("Lost.") : null;
        await Assert.ThrowsAsync<ReplicationOutcomeUnknownException>(() => SetAsync(Activate(), "lost"));
        var next = Activate();
        Assert.Equal(600, await next.ReadAsync(ReadConsistency.Stale, state => state.Values.Count, _ => new(-1)));

        await SetAsync(next, "new");

        Assert.Equal((601, 9), (await next.Items.CountAsync(), _group.Transactions));
    }

    [Theory]
    [InlineData(0)]
    [InlineData(3)]
    public async Task Activations_notice_a_whole_state_that_is_loaded_over_the_mark(int count)
    {
        var (reader, writer) = (Activate(), Activate());
        await SetAsync(reader, "wrong");
        await SetAsync(writer, "wrong");

        await State.WriteAsync(Map(count));

        Assert.Equal(count, await reader.ReadAsync(ReadConsistency.Linearizable, state => state.Values.Count, _ => new(-1)));
        await SetAsync(writer, "later");
        await SetAsync(Activate(), "next");
        Assert.Equal([.. Map(count).Values.Keys, "later", "next"], (await reader.Items.GetRangeAsync()).Items.Select(item => item.Key));
    }

    /// <summary>The first transaction finds the whole state. Then come the freeze, two copies and the mark.</summary>
    [Theory]
    [InlineData(2)]
    [InlineData(3)]
    [InlineData(4)]
    [InlineData(5)]
    public async Task A_step_that_is_committed_but_not_answered_loses_nothing(int step)
    {
        await State.WriteAsync(Map(300));
        _group.Unanswered = step;
        var (first, other) = (Activate(), Activate());
        await Assert.ThrowsAsync<ReplicationOutcomeUnknownException>(() => SetAsync(first, "lost"));

        await other.ApplyAsync(new RemoveFromMap<string>("0"), items => items.ApplyAsync(new RemoveMapItem<string>("0")));
        await SetAsync(first, "new");

        Assert.Equal(Map(300).Values.Remove("0").Keys.Append("new"), (await first.Items.GetRangeAsync()).Items.Select(item => item.Value.Value));
    }

    [Fact]
    public async Task On_a_full_disk_the_state_becomes_whole_again_and_is_converted_later()
    {
        await State.WriteAsync(Map(600));
        _group.Fail = transaction => transaction == 4 ? new ReplicationDiskFullException("Full.") : null;
        var map = Activate();

        await map.ApplyAsync(new RemoveFromMap<string>("0"), items => items.ApplyAsync(new RemoveMapItem<string>("0")));
        Assert.Equal((599, 0), (State.Value.Values.Count, await map.Items.CountAsync()));
        await SetAsync(map, "new");

        Assert.Equal((600, false), (await map.Items.CountAsync(), await map.Items.ContainsKeyAsync("0")));
    }

    [Fact]
    public async Task Large_items_are_copied_in_smaller_steps_and_one_that_never_fits_leaves_the_state_whole()
    {
        await State.WriteAsync(Map(1));
        _group.MaxParts = 1;
        var refused = Activate();
        await SetAsync(refused, "a");
        Assert.Equal((ConversionPhase.Whole, 2), (State.Value.Phase, State.Value.Values.Count));

        await State.WriteAsync(Map(9));
        _group.MaxParts = 3;
        await SetAsync(Activate(), "b");
        await SetAsync(refused, "c");

        Assert.Equal(11, await refused.Items.CountAsync());
    }

    private static MapState<string> Map(int count) =>
        new() { Values = Enumerable.Range(0, count).ToImmutableSortedDictionary(i => $"{i}", i => $"{i}", StringComparer.Ordinal) };

    private static async Task SetAsync(ConvertedState<MapState<string>, string, MapItem<string>> map, string key) =>
        await map.ApplyAsync(new SetInMap<string>(key, key), items => items.ApplyAsync(new SetMapItem<string>(key, key)));

    private ConvertedState<MapState<string>, string, MapItem<string>> Activate() => new(State, _group, NullLogger.Instance);

    private sealed class FailingGroup(IReplicationGroup group) : IReplicationGroup
    {
        public string Name => group.Name;

        public int Transactions { get; private set; }

        /// <summary>Returns the error for a transaction, by its number from 1.</summary>
        public Func<int, Exception?> Fail { get; set; } = _ => null;

        /// <summary>Stands for the size of a command. Freezing and thawing, which have three parts, always fit.</summary>
        public int MaxParts { get; set; } = int.MaxValue;

        /// <summary>The number of a transaction whose answer is lost, as with its leader.</summary>
        public int Unanswered { get; set; }

        public async ValueTask<TransactionResult> TransactAsync(GroupTransaction transaction, CancellationToken cancellationToken)
        {
            var result = Fail(++Transactions) is { } error ? throw error
                : transaction.Parts > MaxParts && transaction.Parts != 3 ? throw new ArgumentException("Too large.")
                : await group.TransactAsync(transaction, cancellationToken);
            return Transactions == Unanswered ? throw new ReplicationOutcomeUnknownException("Lost.") : result;
        }

        public IReplicatedState<TState> GetState<TState>(StateReference<TState> state) => group.GetState(state);

        public IReplicatedDictionary<TKey, TValue> GetDictionary<TKey, TValue>(DictionaryReference<TKey, TValue> dictionary) =>
            group.GetDictionary(dictionary);

        public IAsyncEnumerable<GroupChange> WatchAsync(long? fromVersion, CancellationToken cancellationToken) =>
            group.WatchAsync(fromVersion, cancellationToken);

        public StateChange<TState> Read<TState>(GroupChange change) => group.Read<TState>(change);
    }
}
