using Newtonsoft.Json;
using Newtonsoft.Json.Linq;
using Orleans.Storage;

namespace Behaviours.Areas;

/// <summary>Classes that may get a warning, and must still be written and read.</summary>
public static class DoubtfulClasses
{
    [Behaviour]
    public static async Task LongerNameWithFormerId(Facts facts, IReplicationGroup group)
    {
        await group.State<Article>(facts, "article").WriteAsync(new Article { Price = 10 });
        var read = await group.State<Taxed>(facts, "article").ReadAsync();
        facts.Note("the renamed member and the new one", (read.NetPrice, read.Price));
    }

    [Behaviour]
    public static async Task CacheWithoutId(Facts facts, IReplicationGroup group)
    {
        var state = group.State<Basket>(facts, "basket");
        await state.WriteAsync(new Basket(cachedSum: 7) { Count = 2 });
        facts.Note("the stored member", (await state.ReadAsync()).Count);
    }

    [Behaviour]
    public static async Task ConverterThatOnlyReads(Facts facts, Cluster cluster)
    {
        var storage = cluster.Get<IGrainStorage>();
        var read = new GrainState<Label>();
        await storage.WriteStateAsync("label", facts.Grain, new GrainState<Label>(new() { Text = "tea" }));
        await storage.ReadStateAsync("label", facts.Grain, read);
        facts.Note("what the converter has read", read.State!.Text);
    }

    [GenerateSerializer]
    public sealed class Article
    {
        [Id(0)] public int Price { get; set; }
    }

    [GenerateSerializer]
    public sealed class Taxed
    {
        [Id(0)] public int NetPrice { get; set; }

        [Id(1)] public int Price { get; set; }
    }

    [GenerateSerializer]
    public sealed class Basket(int cachedSum)
    {
        [Id(0)] public int Count { get; set; }

        public int Sum() => cachedSum;
    }

    [GenerateSerializer, JsonConverter(typeof(Capitals))]
    public sealed class Label
    {
        [Id(0)] public string Text { get; set; } = "";
    }

    private sealed class Capitals : JsonConverter<Label>
    {
        public override bool CanWrite => false;

        public override Label ReadJson(
            JsonReader reader, Type objectType, Label? existingValue, bool hasExistingValue, JsonSerializer serializer) =>
            new() { Text = $"{JObject.Load(reader)[nameof(Label.Text)]}".ToUpperInvariant() };

        public override void WriteJson(JsonWriter writer, Label? value, JsonSerializer serializer) =>
            throw new NotSupportedException();
    }
}
