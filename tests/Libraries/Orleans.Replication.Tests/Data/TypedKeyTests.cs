using System.Collections.Immutable;
using System.Text;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Data;
using Orleans.Serialization;
using Orleans.Storage;

namespace Orleans.Replication.Tests.Data;

/// <summary>The tool edits a binary value as JSON, also if its dictionaries have keys without a text form.</summary>
public sealed class TypedKeyTests
{
    [Fact]
    public void An_edit_keeps_each_kind_of_dictionary()
    {
        using var services = new ServiceCollection().AddSerializer().BuildServiceProvider();
        var serializer = new OrleansGrainStorageSerializer(services.GetRequiredService<Serializer>());
        var format = new ValueFormat<Hall>(new(serializer), isJson: false, services);
        var hall = new Hall { Price = 2000, Sold = { [new(7)] = "ann" }, Rows = { [(1, "a")] = 2 } };
        (hall.Kept, hall.Shown) = (hall.Sold.ToImmutableDictionary(), new Dictionary<SeatId, int> { [new(8)] = 1 });

        var (json, fidelity) = format.Show(serializer.Serialize(hall).ToMemory());
        var edited = Encoding.UTF8.GetString(json.Span).Replace("2000", "20", StringComparison.Ordinal);
        var read = serializer.Deserialize<Hall>(new BinaryData(format.FromJson(Encoding.UTF8.GetBytes(edited))))!;

        Assert.Equal(Fidelity.Equal, fidelity);
        Assert.Equal((20, "ann", 2, "ann", 1),
            (read.Price, read.Sold[new(7)], read.Rows[(1, "a")], read.Kept[new(7)], read.Shown![new(8)]));
    }

    [GenerateSerializer]
    public readonly record struct SeatId(int Value);

    [GenerateSerializer]
    public sealed class Hall
    {
        [Id(0)] public int Price { get; set; }

        [Id(1)] public Dictionary<SeatId, string> Sold { get; } = [];

        [Id(2)] public SortedDictionary<(int Number, string Side), int> Rows { get; } = [];

        [Id(3)] public ImmutableDictionary<SeatId, string> Kept { get; set; } = [];

        [Id(4)] public IReadOnlyDictionary<SeatId, int>? Shown { get; set; }
    }
}
