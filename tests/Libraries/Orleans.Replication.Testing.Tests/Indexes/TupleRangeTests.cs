using System.Reflection;

namespace Orleans.Replication.Testing.Tests.Indexes;

/// <summary>Compares each overload of <c>StartsWith</c> and <c>Within</c> with a comparison of the parts of the tuples.</summary>
public sealed class TupleRangeTests
{
    private const int Keys = 30;

    /// <summary>The values of a part are prefixes of each other, or have the bytes 0 and FF at their ends.</summary>
    private static readonly Part[] Parts =
    [
        new Part<string?>([null, "", "a", "a\0", "a\u0001", "ab", "b", "\uffff"])
        {
            Special = ((ItemRange<string?>)(object)ItemRange.StartsWith("a"), text => text?.StartsWith('a') == true),
        },
        new Part<long>([long.MinValue, -1, 0, 255, 256, long.MaxValue]),
        new Part<ulong>([0, ulong.MaxValue - 255, ulong.MaxValue]),
        new Part<int?>([null, 0, 256]),
        new Part<Guid>([Guid.Empty, Guid.AllBitsSet]),
        new Part<Descending<string?>>([new(null), new(""), new("a"), new("a\0"), new("ab")]),
        new Part<(string, int)>([("", 0), ("a", 0), ("a", 256), ("ab", 0)])
        {
            Special = (ItemRange.StartsWith<string, int>("a"), pair => pair.Item1 == "a"),
        },
        new Part<(bool, ulong)>([(false, ulong.MaxValue), (true, 0), (true, 1), (true, ulong.MaxValue)])
        {
            Special = (ItemRange.Within(true, ItemRange.After(0UL)), pair => pair is (true, > 0)),
        },
    ];

    public static TheoryData<int, int> Shapes =>
        [.. from length in Enumerable.Range(2, 6) from given in Enumerable.Range(1, length - 1) select (length, given)];

    private static CancellationToken Stop => TestContext.Current.CancellationToken;

    [Theory]
    [MemberData(nameof(Shapes))]
    public async Task A_range_has_exactly_the_tuples_with_its_prefix(int length, int given)
    {
        for (var seed = 1; seed <= 8; seed++)
        {
            var random = new Random((100 * seed) + (10 * length) + given);
            var parts = random.GetItems(Parts, length);

            // Each kind of part is once the one that has the range.
            parts[given] = Parts[seed % Parts.Length];
            var tuple = Type.GetType($"System.ValueTuple`{length}")!.MakeGenericType([.. parts.Select(part => part.Type)]);
            await (Task)typeof(TupleRangeTests).GetMethod(nameof(CheckAsync), BindingFlags.NonPublic | BindingFlags.Static)!
                .MakeGenericMethod(tuple).Invoke(null, [parts, given, random])!;
        }
    }

    [Fact]
    public async Task A_range_after_the_highest_tuple_is_empty()
    {
        var (indexes, index) = await StoreAsync([(ulong.MaxValue, ulong.MaxValue, 1), (ulong.MaxValue, 0UL, 1)]);

        var after = ItemRange.Within<ulong, ulong, int>(ulong.MaxValue, ItemRange.After(ulong.MaxValue));
        var through = ItemRange.Within<ulong, ulong, int>(ulong.MaxValue, ItemRange.Through(ulong.MaxValue));

        Assert.Equal(0, await indexes.CountAsync(index, after, Stop));
        Assert.Equal(2, await indexes.CountAsync(index, through, Stop));
    }

    private static async Task CheckAsync<TKey>(Part[] parts, int given, Random random)
        where TKey : notnull
    {
        // Each key differs from an earlier one in one part, so that long prefixes are shared.
        List<object?[]> keys = [[.. parts.Select(part => part.Draw(random))]];
        while (keys.Count < Keys)
        {
            object?[] key = [.. keys[random.Next(keys.Count)]];
            var changed = random.Next(2) == 0 ? given : random.Next(parts.Length);
            key[changed] = parts[changed].Draw(random);
            keys.Add(key);
        }

        var (indexes, index) = await StoreAsync([.. keys.Select(key => (TKey)Activator.CreateInstance(typeof(TKey), key)!)]);
        for (var round = 0; round < 12; round++)
        {
            var prefix = keys[random.Next(Keys)][..given];
            var (next, has) = parts[given].DrawRange(random);
            await RequireAsync(nameof(ItemRange.Within), [.. prefix, next], key => StartsWith(key, prefix) && has(key[given]));
            if (round % 4 == 0)
                await RequireAsync(nameof(ItemRange.StartsWith), prefix, key => StartsWith(key, prefix));
        }

        async Task RequireAsync(string method, object?[] arguments, Func<object?[], bool> isExpected)
        {
            var range = (ItemRange<TKey>)typeof(ItemRange).GetMethods()
                .Single(one => one.Name == method && one.GetGenericArguments().Length == parts.Length
                    && one.GetParameters().Length == arguments.Length)
                .MakeGenericMethod(typeof(TKey).GenericTypeArguments).Invoke(null, arguments)!;
            var found = (await indexes.QueryAsync(index, new() { Range = range }, Stop)).Hits.Select(hit => $"{hit.Grain.Key}");
            var expected = Enumerable.Range(0, Keys).Where(at => isExpected(keys[at])).Select(at => $"{at}");
            Assert.True(expected.ToHashSet().SetEquals(found),
                $"{method}({string.Join(", ", arguments)}) of {index.Name}: {string.Join(' ', found)}, not {string.Join(' ', expected)}");
        }
    }

    private static bool StartsWith(object?[] key, object?[] prefix) => prefix.Zip(key, KeyKind.Compare).All(order => order == 0);

    /// <summary>Stores one state for each key. Its grain has the key's place in the array.</summary>
    private static async Task<(IStateIndexes Indexes, StateIndex<Member, TKey> Index)> StoreAsync<TKey>(TKey[] keys)
        where TKey : notnull
    {
        var group = new InMemoryReplicationGroup();
        for (var at = 0; at < keys.Length; at++)
            await group.GetState(new StateReference<Member>(GrainId.Create("member", $"{at}"), "shared")).OverwriteAsync(new() { Age = at }, Stop);
        return (group.Indexes, new("tuples", "member", "shared", member => keys[member.Age]));
    }

    private abstract class Part
    {
        public abstract Type Type { get; }

        public abstract object? Draw(Random random);

        /// <summary>Returns an <see cref="ItemRange{TKey}"/> of this part, and a test for the values in it.</summary>
        public abstract (object Range, Func<object?, bool> Has) DrawRange(Random random);
    }

    private sealed class Part<T>(T[] values) : Part
    {
        /// <summary>A kind of range that only this type has.</summary>
        public (ItemRange<T> Range, Func<T, bool> Has)? Special { get; init; }

        public override Type Type => typeof(T);

        public override object? Draw(Random random) => values[random.Next(values.Length)];

        public override (object Range, Func<object?, bool> Has) DrawRange(Random random)
        {
            var (range, has) = Special is { } special && random.Next(4) == 0 ? special : KeyKind.DrawRange(() => (T)Draw(random)!, random);
            return (range, value => has((T)value!));
        }
    }
}
