using System.Collections;
using System.Collections.Concurrent;
using System.Collections.Frozen;
using System.Collections.Immutable;
using System.Collections.ObjectModel;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Serialization.States;
using Orleans.Replication.Tables;
using Orleans.Serialization;

namespace Orleans.Replication.Tests.Groups.States;

/// <summary>A member is written as one kind of collection, and read as each other kind.</summary>
public sealed class ChangedCollectionsTests
{
    private static readonly ServiceProvider Services =
        new ServiceCollection().AddSerializer().AddSingleton(typeof(StateSerializer<>)).BuildServiceProvider();

    private static readonly int[] Numbers = [101, 102, 103, 104];

    private static readonly Dictionary<int, int> Counts = new() { [101] = 1, [102] = 2 };

    [Fact]
    [Trait("Takes", "medium")]
    public void A_collection_is_read_with_its_items_or_refused()
    {
        Kind[] kinds =
        [
            Of(Numbers), Of(Numbers.ToList()), Of(Numbers.ToHashSet()), Of(new SortedSet<int>(Numbers)),
            Of(Numbers.ToImmutableArray()), Of(Numbers.ToImmutableList()), Of(Numbers.ToImmutableHashSet()),
            Of(Numbers.ToImmutableSortedSet()), Of(Numbers.ToFrozenSet()), Of(new ConcurrentQueue<int>(Numbers)),
            Of(Counts), Of(new SortedDictionary<int, int>(Counts)), Of(new SortedList<int, int>(Counts)),
            Of(Counts.ToImmutableDictionary()), Of(Counts.ToImmutableSortedDictionary()), Of(Counts.ToFrozenDictionary()),
            Of(new ConcurrentDictionary<int, int>(Counts)), Of(new ReadOnlyDictionary<int, int>(Counts)),
        ];

        var misread =
            from written in kinds
            from reader in kinds
            let items = reader.TryRead(written.Record)
            where items != written.Items && (items is not null || reader == written)
            select $"{written.Name} as {reader.Name}: {items}";

        Assert.Equal("", string.Join('\n', misread));
    }

    [Fact]
    public void The_refusal_names_the_member()
    {
        AssertRefused<Dictionary<int, int>>(Write(Numbers.ToHashSet()));
        AssertRefused<HashSet<int>>(Write(Counts));
        AssertRefused<SortedDictionary<int, int>>(Write(new SortedSet<Article> { new() { Number = 101 } }));
    }

    [Fact]
    public void An_empty_collection_is_read()
    {
        Assert.Empty(Read<Dictionary<int, int>>(Write(new HashSet<int>())));
        Assert.Empty(Read<HashSet<int>>(Write(new Dictionary<int, int>())));
        Assert.Empty(Read<SortedDictionary<int, int>>(Write(new SortedSet<Article>())));
    }

    [Fact]
    public void A_collection_with_wider_items_is_read()
    {
        Assert.Equal([101, 102, 103, 104], Read<HashSet<long>>(Write(Numbers.ToHashSet())));
        Assert.Equal(2, Read<Dictionary<long, long>>(Write(Counts))[102]);
        Assert.Equal(2, Read<SortedList<long, long>>(Write(new SortedDictionary<int, int>(Counts)))[102]);
    }

    private static void AssertRefused<T>(byte[] record) => Assert.Contains(
        "The member 'Items' has become another kind of collection",
        Assert.Throws<UnreadableStateException>(() => Read<T>(record)).Message, StringComparison.Ordinal);

    private static Kind Of<T>(T collection)
        where T : IEnumerable => new(typeof(T).Name, Write(collection), Show(collection), TryRead<T>);

    /// <returns>Null if the read is refused.</returns>
    private static string? TryRead<T>(byte[] record)
        where T : IEnumerable
    {
        try
        {
            return Show(Read<T>(record));
        }
        catch (UnreadableStateException)
        {
            return null;
        }
    }

    private static string Show(IEnumerable? items) => items is null or ImmutableArray<int> { IsDefault: true }
        ? "nothing"
        : string.Join(' ', items.Cast<object>().Select(item => $"{item}").Order(StringComparer.Ordinal));

    private static byte[] Write<T>(T items)
    {
        using var record = new FieldWriter();
        Services.GetRequiredService<StateSerializer<Wishes<T>>>().Serialize(new(items), record, key: default);
        return record.WrittenMemory.ToArray();
    }

    private static T Read<T>(byte[] record) =>
        Services.GetRequiredService<StateSerializer<Wishes<T>>>().Deserialize(new(record)).Items;

    [GenerateSerializer]
    public sealed record Wishes<T>(T Items);

    [GenerateSerializer]
    public sealed class Article
    {
        [Id(0)] public int Number { get; set; }
    }

    private sealed record Kind(string Name, byte[] Record, string Items, Func<byte[], string?> TryRead);
}
