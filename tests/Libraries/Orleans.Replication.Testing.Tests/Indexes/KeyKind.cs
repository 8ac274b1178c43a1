using System.Runtime.CompilerServices;

namespace Orleans.Replication.Testing.Tests.Indexes;

/// <summary>The indexes with one type of key, and what LINQ answers for them.</summary>
internal abstract class KeyKind
{
    public abstract StateIndex IndexOf(string stateName);

    /// <summary>Runs a random query and its counts, and compares them with the hits that LINQ finds in the states.</summary>
    public abstract Task CheckAsync(
        IStateIndexes indexes, string stateName, IReadOnlyDictionary<GrainId, Specimen> states, Random random, string place);

    public abstract Task WaitUntilReadyAsync(IStateIndexes indexes, string stateName);

    public static KeyKind Of<TKey>(string name, Func<Specimen, TKey?> key)
        where TKey : notnull => new KeyKind<TKey>(name, (specimen, _) => [key(specimen)], DrawRange);

    public static KeyKind OfTexts(string name, Func<Specimen, string?[]> keys) => new KeyKind<string>(
        name, (specimen, _) => keys(specimen), (draw, random) => random.Next(3) == 0 && draw() is var prefix
            ? (ItemRange.StartsWith(prefix), key => key.StartsWith(prefix, StringComparison.Ordinal))
            : DrawRange(draw, random));

    public static KeyKind OfPairs<T1, T2>(string name, Func<Specimen, GrainId, (T1, T2)> key) =>
        new KeyKind<(T1, T2)>(name, (specimen, grain) => [key(specimen, grain)], DrawPairRange);

    /// <summary>The order that the manual promises: ordinal texts, and null parts last.</summary>
    public static int Compare(object? one, object? other) => (one, other) switch
    {
        (null, _) or (_, null) => (one is null).CompareTo(other is null),
        (string text, _) => string.CompareOrdinal(text, (string)other),
        (ITuple tuple, _) => Enumerable.Range(0, tuple.Length).Select(at => Compare(tuple[at], ((ITuple)other)[at]))
            .FirstOrDefault(order => order != 0),
        (IComparable value, _) => value.CompareTo(other),
        _ when one.GetType().GetProperty(nameof(Descending<>.Value)) is { } inner =>
            Compare(inner.GetValue(other), inner.GetValue(one)),
        _ => throw new NotSupportedException($"{one.GetType()} has no order."),
    };

    /// <summary>Returns a random range, and a test for the keys in it.</summary>
    public static (ItemRange<T> Range, Func<T, bool> Has) DrawRange<T>(Func<T> draw, Random random)
    {
        var (low, high) = (draw(), draw());
        return low is null || high is null ? (default, _ => true) : random.Next(7) switch
        {
            0 => (default, _ => true),
            1 => (ItemRange.Only<T>(low), key => Compare(key, low) == 0),
            2 => (ItemRange.From<T>(low), key => Compare(key, low) >= 0),
            3 => (ItemRange.After<T>(low), key => Compare(key, low) > 0),
            4 => (ItemRange.Before<T>(high), key => Compare(key, high) < 0),
            5 => (ItemRange.Through<T>(high), key => Compare(key, high) <= 0),
            _ => (ItemRange.From<T>(low).Before(high), key => Compare(key, low) >= 0 && Compare(key, high) < 0),
        };
    }

    private static (ItemRange<(T1, T2)>, Func<(T1, T2), bool>) DrawPairRange<T1, T2>(Func<(T1, T2)> draw, Random random)
    {
        var (first, (second, has)) = (draw().Item1, DrawRange(() => draw().Item2, random));
        return random.Next(3) switch
        {
            0 => (ItemRange.StartsWith<T1, T2>(first), key => Compare(key.Item1, first) == 0),
            1 => (ItemRange.Within(first, second), key => Compare(key.Item1, first) == 0 && has(key.Item2)),
            _ => DrawRange(draw, random),
        };
    }
}

internal sealed class KeyKind<TKey>(
    string name, Func<Specimen, GrainId, TKey?[]> keysOf,
    Func<Func<TKey>, Random, (ItemRange<TKey> Range, Func<TKey, bool> Has)> drawRange) : KeyKind
    where TKey : notnull
{
    private static readonly Comparer<TKey> Order = Comparer<TKey>.Create((one, other) => Compare(one, other));

    private static CancellationToken Stop => TestContext.Current.CancellationToken;

    public override StateIndex<SpecimenBox, TKey> IndexOf(string stateName) => new(
        $"{stateName}-{name}", SpecimenGrain.Type, stateName, (box, grain) => box.Value is { } value ? keysOf(value, grain) : []);

    public override async Task WaitUntilReadyAsync(IStateIndexes indexes, string stateName)
    {
        while (await Record.ExceptionAsync(() => indexes.QueryAsync(IndexOf(stateName), new(), Stop))
            is ReplicationUnavailableException)
            await Task.Delay(100, Stop);
    }

    public override async Task CheckAsync(
        IStateIndexes indexes, string stateName, IReadOnlyDictionary<GrainId, Specimen> states, Random random, string place)
    {
        var ((range, has), index) = (drawRange(DrawKey, random), IndexOf(stateName));
        var expected = (
            from state in states
            from key in new SortedSet<TKey>(keysOf(state.Value, state.Key).OfType<TKey>(), Order)
            where has(key)
            select new IndexHit<TKey>(key, state.Key))
            .OrderBy(hit => hit.Key, Order).ThenBy(hit => $"{hit.Grain}", StringComparer.Ordinal).ToList();
        var (way, limit) = (random.Next(3), random.Next(1, 20));
        var query = new IndexQuery<TKey> { Range = range, Limit = limit, Descending = way > 0 && random.Next(2) == 0 };
        var found = way == 0 ? await indexes.FindAsync(index, range, Stop).ToListAsync(Stop) : await ReadPagesAsync();
        if (query.Descending)
            found.Reverse();
        Assert.True(
            found.SequenceEqual(expected, EqualityComparer<IndexHit<TKey>>.Create(
                (one, other) => one.Grain == other.Grain && Compare(one.Key, other.Key) == 0)),
            $"{place}, {index.Name}: {string.Join(' ', found)} instead of {string.Join(' ', expected)}");
        Assert.Equal(expected.Count, await indexes.CountAsync(index, range, Stop));
        Assert.Equal(expected.CountBy(hit => hit.Key).Select(count => (count.Key, (long)count.Value)),
            (await indexes.CountByKeyAsync(index, range, Stop)).Select(count => (count.Key, count.Value)));

        TKey DrawKey() => keysOf(Specimen.Draw(random), QueryPropertyTests.DrawGrain(random)) is [{ } key, ..] ? key : DrawKey();

        async Task<List<IndexHit<TKey>>> ReadPagesAsync()
        {
            List<IndexHit<TKey>> hits = [];
            do
            {
                var page = way == 1 ? await indexes.QueryAsync(index, query, Stop) : await ReadStatesAsync();
                hits.AddRange(page.Hits);
                query = query with { Continuation = page.Continuation };
                Assert.True(page.Continuation is null ? page.Hits.Count <= limit : page.Hits.Count == limit, place);
            }
            while (query.Continuation is not null);
            return hits;
        }

        async Task<IndexPage<TKey>> ReadStatesAsync()
        {
            var page = await indexes.QueryStatesAsync(index, query, Stop);
            Assert.All(page.Hits, hit => Assert.Equal(states[hit.Grain].Serial, hit.State.Value!.Serial));
            return new([.. page.Hits.Select(hit => new IndexHit<TKey>(hit.Key, hit.Grain))], page.Continuation, page.IsPartial);
        }
    }
}
