using CsCheck;
using Microsoft.Extensions.Time.Testing;

namespace Orleans.Replication.Testing.Tests.Collections;

/// <summary>The dictionary in memory, beside the ordinary collections of .NET.</summary>
public sealed class DictionaryModelTests
{
    [Fact]
    [Trait("Takes", "medium")]
    public async Task Keys_of_each_type_come_back_in_their_order()
    {
        await InOrderAsync("", "\0", "\0\0", "\u0001", "A", "a", "a\0", "ab", "ä", "€", "\ud800", "😀", "\uffff");
        await InOrderAsync(long.MinValue, -1, 0, 255, 256, long.MaxValue);
        await InOrderAsync(0UL, 1UL << 63, ulong.MaxValue);
        await InOrderAsync<sbyte>(-128, 0, 127);
        await InOrderAsync(false, true);
        await InOrderAsync(DayOfWeek.Sunday, DayOfWeek.Saturday);
        await InOrderAsync(double.NegativeInfinity, -2.5, -double.Epsilon, 0, double.Epsilon, 1, double.PositiveInfinity);
        await InOrderAsync([.. Enumerable.Range(0, 30).Select(_ => Guid.NewGuid()).Order()]);
        await InOrderAsync(DateTime.MinValue, DateTime.UnixEpoch, DateTime.MaxValue);
        await InOrderAsync(new(2030, 1, 1, 9, 0, 0, TimeSpan.FromHours(5)), new DateTimeOffset(2030, 1, 1, 8, 0, 0, TimeSpan.Zero));
        await InOrderAsync(DateOnly.MinValue, DateOnly.MaxValue);
        await InOrderAsync(TimeOnly.MinValue, TimeOnly.MaxValue);
        await InOrderAsync(TimeSpan.MinValue, TimeSpan.Zero, TimeSpan.MaxValue);
        await InOrderAsync(("a", 9), ("a\0", 0), ("ab", -1), ("ab", 0));
        await InOrderAsync<(Descending<string>, int)>((new("b"), 1), (new("ab"), 0), (new("a"), 0), (new("a"), 1), (new(""), 0));
    }

    [Fact]
    public async Task A_prefix_of_a_tuple_selects_exactly_its_keys()
    {
        var dictionary = new InMemoryReplicationGroup().GetDictionary<(Descending<string>, int), int>("keys");
        await dictionary.SetManyAsync([new((new("a"), 1), 1), new((new("a"), 2), 2), new((new("ab"), 0), 3), new((new(""), 0), 4)]);

        Assert.Equal([1, 2], await ValuesAsync("a"));
        Assert.Equal([4], await ValuesAsync(""));

        ValueTask<List<int>> ValuesAsync(string first) =>
            dictionary.EnumerateAsync(ItemRange.StartsWith<Descending<string>, int>(new(first))).Select(item => item.Value).ToListAsync();
    }

    [Fact]
    public async Task Invalid_keys_and_arguments_are_refused()
    {
        var group = new InMemoryReplicationGroup();
        var texts = group.GetDictionary<string, int>("texts");

        Assert.Contains("tuples", Assert.Throws<ReplicationConfigurationException>(() => group.GetDictionary<Uri, int>("other")).Message);
        await Assert.ThrowsAsync<ArgumentNullException>(async () => await texts.SetAsync(null!, 1));
        await Assert.ThrowsAsync<ArgumentException>(async () => await texts.SetAsync(new('x', 4096), 1));
        await Assert.ThrowsAsync<ArgumentException>(async () => await group.GetDictionary<double, int>("other").SetAsync(double.NaN, 1));
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>(async () => await texts.SetAsync("a", 1, timeToLive: TimeSpan.Zero));
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>(async () => await texts.SetAsync("a", 1, expectedVersion: -1));
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>(async () => await group.GetLog<int>("log").SetLimitsAsync(new() { MaxItems = 0 }));
        Assert.Equal(0, await texts.CountAsync());
    }

    [Fact]
    public async Task A_watch_reports_missed_changes_but_not_those_of_other_dictionaries()
    {
        var group = new InMemoryReplicationGroup();
        var (quiet, busy) = (group.GetDictionary<int, int>("quiet"), group.GetDictionary<int, int>("busy"));
        var (quietVersion, busyVersion) = (await quiet.SetAsync(0, 0), await busy.SetAsync(0, 0));
        await busy.SetManyAsync(Enumerable.Range(0, 10_001).Select(i => KeyValuePair.Create(i, i)));
        var last = await quiet.SetAsync(1, 1);

        var (missed, complete) = (await busy.WatchAsync(busyVersion).FirstAsync(), await quiet.WatchAsync(quietVersion).FirstAsync());

        Assert.Equal((StateChangeKind.Compacted, last, 0), (missed.Kind, missed.Version, missed.Written.Count));
        Assert.Equal((StateChangeKind.Written, 1), (complete.Kind, Assert.Single(complete.Written).Key));
    }

    /// <summary>Scans skip the ranges that the header calls empty. A mistake there would hide items.</summary>
    [Fact]
    [Trait("Takes", "medium")]
    public Task Any_changes_leave_the_items_of_the_model_and_a_watch_builds_the_same() =>
        Gen.Select(Gen.Int[0, 20], Gen.Int[0, 15], Gen.Int[1, 6]).List[80].SampleAsync(RunAsync, iter: 25, threads: 1);

    private static async Task RunAsync(List<(int Kind, int Key, int Seconds)> steps)
    {
        var clock = new FakeTimeProvider();
        var dictionary = new InMemoryReplicationGroup(timeProvider: clock).GetDictionary<int, int>("model");
        var model = new SortedDictionary<int, DateTimeOffset?>();
        foreach (var (kind, key, seconds) in steps)
        {
            var (span, removed) = (TimeSpan.FromSeconds(seconds), kind < 14 ? key : model.Keys.FirstOrDefault());
            if (kind < 11)
            {
                await dictionary.SetAsync(key, key, timeToLive: kind < 5 ? span : null);
                model[key] = kind < 5 ? clock.GetUtcNow() + span : null;
            }
            else if (kind < 18)
            {
                Assert.Equal(model.Remove(removed), await dictionary.RemoveAsync(removed));
            }
            else if (kind < 20)
            {
                clock.Advance(span);
                model = new(model.Where(item => !(item.Value <= clock.GetUtcNow())).ToDictionary());
            }
            else
            {
                await dictionary.ClearAsync();
                model.Clear();
            }

            var page = await dictionary.GetRangeAsync(ItemRange.From(key % 3 == 0 ? key : 0).Before(key + 8));
            Assert.Equal(model.Where(item => item.Key >= (key % 3 == 0 ? key : 0) && item.Key < key + 8), page.Items.Select(Pair));
            Assert.Equal(model.Count, await dictionary.CountAsync());
        }

        var (end, copy) = (await dictionary.SetAsync(-1, 0), new SortedSet<int>());
        await foreach (var change in dictionary.WatchAsync(0).TakeWhile(change => change.Version < end))
        {
            if (change.Kind != StateChangeKind.Written)
                copy.Clear();
            copy.ExceptWith(change.Removed);
            copy.UnionWith(change.Written.Select(item => item.Key));
        }

        Assert.Equal(model.Keys, copy);

        static KeyValuePair<int, DateTimeOffset?> Pair(DictionaryItem<int, int> item) => new(item.Key, item.ExpiresAt);
    }

    private static async Task InOrderAsync<TKey>(params TKey[] keys)
    {
        var dictionary = new InMemoryReplicationGroup().GetDictionary<TKey, int>("keys");
        await dictionary.SetManyAsync(keys.Reverse().Select(key => KeyValuePair.Create(key, 0)));
        Assert.Equal(keys, await dictionary.EnumerateAsync().Select(item => item.Key).ToArrayAsync());
    }
}
