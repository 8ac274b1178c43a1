using System.CommandLine;
using System.Diagnostics;
using System.Text.Json;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans.Replication.Benchmarks.Load;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Serialization.Values;
using Orleans.Storage;

namespace Orleans.Replication.Benchmarks.States;

/// <summary><c>json</c>: what a provider's decoding of an order costs, beside that of plain Orleans. No silo starts.</summary>
internal sealed class JsonCommand : Command
{
    private const int Rounds = 9;
    private const int Lines = 20;
    private static readonly TimeSpan Round = TimeSpan.FromMilliseconds(150);

    public JsonCommand() : base("json", "Measures the decoding of JSON, with and without corrections.") => SetAction(Run);

    private static void Run(ParseResult arguments)
    {
        using var host = Host.CreateEmptyApplicationBuilder(null).UseOrleans(silo => silo
            .UseLocalhostClustering()
            .AddRaftReplication(options => options.DataDirectory = Path.GetTempPath())
            .AddRaftGrainStorage("json")).Build();
        var ours = ProviderValues.Of(host.Services, DataNames.Storage, "json");
        var plain = host.Services.GetRequiredService<IGrainStorageSerializer>();
        var ratios = new
        {
            ordinary = Compare(new Order(), ours, plain),
            privateNumber = Compare(new NumberedOrder().Renumber(), ours, plain),
            oneComparison = Compare(new GiftOrder(), ours, plain),
            correctedObject = Compare(new GiftOrder().AddGift(), ours, plain),
            correctedList = Compare(new TaggedOrder(), ours, plain),
        };
        Console.WriteLine(JsonSerializer.Serialize(ratios));
    }

    /// <summary>Returns the median of our time over the plain time. The first half of the rounds warms up.</summary>
    private static double Compare<T>(T order, ProviderValues ours, IGrainStorageSerializer plain)
        where T : Order
    {
        order.Items.AddRange(Enumerable.Range(1, Lines).Select(number => new Line { Article = $"a{number}", Price = number }));
        var record = new BinaryData(ours.BytesOf(order));
        List<double> ratios = [];
        while (ratios.Count < 2 * Rounds)
        {
            var corrected = TimeOf(() => ours.ReadAtOnceAsync<T>(record).AsTask().Wait());
            ratios.Add(corrected / TimeOf(() => plain.Deserialize<T>(record)));
        }

        return Math.Round(ratios.Skip(Rounds).Median(), 2);
    }

    /// <summary>Repeats an action for one round, and returns its mean time.</summary>
    public static TimeSpan TimeOf(Action action)
    {
        var start = Stopwatch.GetTimestamp();
        var count = 0;
        for (; Stopwatch.GetElapsedTime(start) < Round; count++)
            action();
        return Stopwatch.GetElapsedTime(start) / count;
    }

    [GenerateSerializer]
    internal sealed class Line
    {
        [Id(0)] public string? Article { get; set; }

        [Id(1)] public decimal Price { get; set; }
    }

    [GenerateSerializer]
    internal class Order
    {
        [Id(0)] public List<Line> Items { get; set; } = [];
    }

    [GenerateSerializer]
    internal sealed class NumberedOrder : Order
    {
        [Id(0)] public int Number { get; private set; }

        public NumberedOrder Renumber()
        {
            Number++;
            return this;
        }
    }

    [GenerateSerializer]
    internal sealed class GiftOrder : Order
    {
        [Id(0)] public Line? Gift { get; private set; }

        public GiftOrder AddGift()
        {
            Gift = new() { Article = "card" };
            return this;
        }
    }

    [GenerateSerializer]
    internal sealed class TaggedOrder : Order
    {
        [Id(0)] public List<string> Tags { get; set; } = ["new"];
    }
}
