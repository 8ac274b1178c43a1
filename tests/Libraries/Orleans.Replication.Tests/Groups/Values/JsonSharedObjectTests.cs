using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;
using Orleans.Replication.Serialization.Json;
using Orleans.Serialization;
using Orleans.Storage;

namespace Orleans.Replication.Tests.Groups.Values;

/// <summary>JSON stores a shared object in the first member that has it. The reader's class may lack that member.</summary>
public sealed class JsonSharedObjectTests
{
    private readonly IGrainStorageSerializer _ours = JsonContracts.AddTo(
        new JsonGrainStorageSerializer(new(Options.Create(new OrleansJsonSerializerOptions()))),
        new(NullLoggerFactory.Instance),
        new(NullLoggerFactory.Instance));

    [Theory]
    [InlineData(1)]
    [InlineData(5000)]
    public void The_objects_of_a_removed_member_reach_the_members_that_stay(int count)
    {
        var items = Enumerable.Range(0, count).Select(i => new Item { Name = $"item {i}", Price = 0.10m + i }).ToList();
        var shelf = new Shelf { Gone = items.ToDictionary(item => item.Name), AlsoGone = [.. items, .. items], Kept = items };
        shelf.Best = items[^1];

        ReadWithoutGone(shelf, read =>
        {
            Assert.Equal(items.Select(item => (item.Name, item.Price)), read.Kept.Select(item => (item.Name, item.Price)));
            Assert.Same(read.Kept[^1], read.Best);
        });
    }

    [Fact]
    public void Objects_inside_them_stay_shared_and_keep_their_classes_and_cycles()
    {
        var early = new Item { Name = "early" };
        var inner = new Gift { Name = "inner", Part = early };
        var outer = new Item { Name = "outer", Part = inner };
        var ring = new Item { Name = "ring" };
        ring.Part = new() { Name = "link", Part = ring };
        var shelf = new Shelf { First = early, AlsoGone = [outer, ring], Kept = [inner, outer, ring.Part] };

        ReadWithoutGone(shelf, read =>
        {
            Assert.Same(read.First, Assert.IsType<Gift>(read.Kept[0]).Part);
            Assert.Same(read.Kept[0], read.Kept[1].Part);
            Assert.Equal("ring", read.Kept[2].Part?.Name);
            Assert.Same(read.Kept[2], read.Kept[2].Part?.Part);
        });
    }

    [Fact]
    public void An_object_in_a_removed_member_of_such_an_object_is_read_too()
    {
        var hidden = new Item { Name = "hidden" };
        var outer = new Item { Name = "outer", Gone = hidden };

        ReadWithoutGone(new() { AlsoGone = [outer], Kept = [outer], Best = hidden }, read =>
        {
            Assert.Equal("outer", read.Kept[0].Name);
            Assert.Equal("hidden", read.Best?.Name);
        });
    }

    /// <summary>Reads as a provider does, and as code that only has its serializer. No class has the renamed members.</summary>
    private void ReadWithoutGone(Shelf written, Action<Shelf> check)
    {
        var record = new BinaryData($"{_ours.Serialize(written)}".Replace("Gone\":", "Unknown\":", StringComparison.Ordinal));
        var settings = Internals.StorageSerializers.FindJson(new(NullLoggerFactory.Instance), _ours);
        Assert.True(JsonContracts.TryRead(settings, record, out Shelf? read));
        Assert.Null(read!.AlsoGone);
        check(read);
        check(_ours.Deserialize<Shelf>(record)!);
    }

    internal class Item
    {
        public string Name { get; set; } = "";

        public decimal Price { get; set; }

        public Item? Gone { get; set; }

        public Item? Part { get; set; }
    }

    internal sealed class Gift : Item;

    internal sealed class Shelf
    {
        public Item? First { get; set; }

        public Dictionary<string, Item>? Gone { get; set; }

        public List<Item>? AlsoGone { get; set; }

        public List<Item> Kept { get; set; } = [];

        public Item? Best { get; set; }
    }
}
