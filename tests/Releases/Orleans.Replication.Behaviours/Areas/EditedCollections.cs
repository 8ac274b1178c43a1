namespace Behaviours.Areas;

/// <summary>Edits of a collection's type that keep its items.</summary>
public static class EditedCollections
{
    [Behaviour]
    public static async Task EmptyCollection(Facts facts, Cluster cluster)
    {
        var dictionary = await EditAsync<HashSet<int>, Dictionary<int, int>>(facts, cluster, "set", []);
        facts.Note("items of an empty set, as a dictionary", dictionary.Count);
        var set = await EditAsync<Dictionary<int, int>, HashSet<int>>(facts, cluster, "dictionary", []);
        facts.Note("items of an empty dictionary, as a set", set.Count);
    }

    [Behaviour]
    public static async Task WiderItems(Facts facts, Cluster cluster)
    {
        var set = await EditAsync<HashSet<int>, HashSet<long>>(facts, cluster, "set", [101, 102]);
        facts.Note("the sum of a set", set.Sum());
        var dictionary = await EditAsync<Dictionary<int, int>, Dictionary<long, long>>(
            facts, cluster, "dictionary", new() { [101] = 2 });
        facts.Note("a value of a dictionary", dictionary[101]);
        var sorted = await EditAsync<SortedDictionary<int, int>, SortedList<long, long>>(
            facts, cluster, "sorted", new() { [101] = 2 });
        facts.Note("a value of a sorted dictionary, as a sorted list", sorted[101]);
    }

    private static async Task<TNew> EditAsync<TOld, TNew>(Facts facts, Cluster cluster, string name, TOld items)
    {
        await cluster.Group.State<Wishes<TOld>>(facts, name).WriteAsync(new() { Items = items });
        return (await cluster.Group.State<Wishes<TNew>>(facts, name).ReadAsync()).Items!;
    }

    [GenerateSerializer]
    public sealed class Wishes<T>
    {
        [Id(0)] public T? Items { get; set; }
    }
}
