using System.Text.RegularExpressions;

namespace Orleans.Replication.JsonClasses.Classes;

/// <summary>
/// The types that the kinds use. Each class gets its own copies, so that neither damaged statics nor changed contracts
/// reach another class.
/// </summary>
internal static partial class InnerTypes
{
    /// <summary>Empty lines separate the types. A type uses only those below it.</summary>
    private const string Source = """
        public enum Phase { None, Open, Held }

        public class Line {
            [Id(0)] public int Count { get; set; }
            public static Line Of(int count) => new() { Count = count };
            public override string ToString() => "line " + Count; }

        public class Step {
            [Id(0)] public int Count { get; private set; }
            [Id(1)] public int[]? Marks { get; private set; }
            public static Step Of(int count) => new Step().Advance(count);
            public Step Advance(int count) { Count = count; Marks = [count]; return this; }
            public override bool Equals(object? other) => other is Step step && step.Count == Count;
            public override int GetHashCode() => Count;
            public override string ToString() => Show(Count, Marks); }

        public record struct Extent(int From, int To);

        public struct Meter {
            [Id(0)] public int Value { get; private set; }
            [Id(1)] public List<int>? Earlier { get; private set; }
            public static Meter Of(int value) => new() { Value = value, Earlier = [1] };
            public override string ToString() => Show(Value, Earlier); }

        public struct Quota() {
            [Id(0)] public int Max { get; set; } = 5;
            [Id(1)] public List<int> Steps { get; set; } = [1];
            public override string ToString() => Show(Max, Steps); }

        // Writes its earlier form, which has a city in place of the address.
        [JsonConverter(typeof(Upgrade))] public class Client {
            [Id(0)] public Email? Home { get; private set; }
            public string? City => Home?.Text;
            public bool ShouldSerializeHome() => false;
            public static Client Of(string city) => new() { Home = new(city) };
            public override string ToString() => Show(Home); }
        public class Upgrade : JsonConverter<Client> {
            public override bool CanWrite => false;
            public override void WriteJson(JsonWriter w, Client client, JsonSerializer s) { }
            public override Client ReadJson(JsonReader r, Type t, Client old, bool has, JsonSerializer s) {
                if (JToken.Load(r) is not JObject stored) return null;
                var client = new Client();
                s.Populate(new JObject { ["Home"] = new JObject { ["Text"] = stored["City"] } }.CreateReader(), client);
                return client; } }

        public class Email(string text) {
            [Id(0)] public string Text { get; } = text ?? throw new ArgumentException("text");
            public override string ToString() => Text; }

        public class Plan(string name) {
            [Id(0)] public string Name { get; } = name;
            [Id(1)] public int Seats { get; set; }
            public override string ToString() => Show(Name, Seats); }

        public class Recent(int capacity) {
            [Id(0)] readonly List<string> _items = [];
            [Id(1)] public int Capacity { get; } = capacity;
            public IReadOnlyList<string> Items => _items;
            public void Add(string item) => _items.Add(item);
            public override string ToString() => Show(Capacity, _items); }

        public class Slots {
            public static int Zeros;
            public Slots(int minutes) { Minutes = minutes; if (minutes == 0) Zeros++; }
            [Id(0)] public int Minutes { get; }
            public override string ToString() => Show(Minutes); }

        public class Token {
            Token(int uses) => Uses = uses;
            [Id(0)] public int Uses { get; set; }
            public static Token Of(int uses) => new(uses);
            public override string ToString() => Show(Uses); }

        public class Wallet { [Id(0)] public Cash Balance { get; set; } = Cash.Ten; }

        public record Cash(int Amount) { public static readonly Cash Zero = new(0), Ten = new(10); }

        public abstract record Shape;
        public record Circle : Shape { [Id(0)] public int Radius { get; set; } = 1; }
        public record Square(int Side) : Shape;

        [JsonConverter(typeof(ByKind))] public interface IStage;
        public record Unpaid : Stage { public override string Kind => "open"; }
        public record Paid : Stage { public override string Kind => "paid"; [Id(0)] public int Sum { get; set; } }
        [JsonConverter(typeof(ByKind))] public abstract record Stage : IStage { public abstract string Kind { get; } }
        public class ByKind : JsonConverter<IStage> {
            public override bool CanWrite => false;
            public override void WriteJson(JsonWriter w, IStage stage, JsonSerializer s) { }
            public override IStage ReadJson(JsonReader r, Type t, IStage old, bool has, JsonSerializer s) {
                if (JToken.Load(r) is not JObject stored) return null;
                IStage stage = (string)(stored["Kind"] ?? stored["kind"]) == "paid" ? new Paid() : new Unpaid();
                s.Populate(stored.CreateReader(), stage);
                return stage; } }

        public class Marked : IStepsAside {
            [Id(0)] public int Count { get; private set; } = 1;
            public static Marked Of(int count) => new() { Count = count };
            public override string ToString() => Show(Count); }

        public class Wrapped : INests {
            [Id(0)] public int Count { get; set; }
            public static Wrapped Of(int count) => new() { Count = count };
            public override string ToString() => Show(Count); }

        [JsonConverter(typeof(ByName))] public record Weight(int Grams);
        public class ByName : JsonConverter<Weight> {
            public override bool CanRead => false;
            public override Weight ReadJson(JsonReader r, Type t, Weight old, bool has, JsonSerializer s) => old;
            public override void WriteJson(JsonWriter w, Weight weight, JsonSerializer s) => new JObject {
                [((DefaultContractResolver)s.ContractResolver).GetResolvedPropertyName("Grams")] = weight.Grams }.WriteTo(w); }

        public class Debit(int amount) : Entry(amount);

        public class Entry {
            protected Entry(int amount) => Amount = amount;
            [Id(0)] public int Amount { get; }
            public override string ToString() => Show(GetType().Name, Amount); }

        public class Node {
            [Id(0)] public Node? Parent { get; private set; }
            [Id(1)] public List<Node> Children { get; } = [];
            public Node Grow() => Children.Push(new() { Parent = this }); }

        public class Bell(string name) {
            public event Action? Rung;
            [Id(0)] public string Name { get; } = name;
            [Id(1)] public int Volume { get; set; }
            public int Ring() { Rung?.Invoke(); return Volume; } }

        public class DayText : JsonConverter<DateOnly> {
            public override void WriteJson(JsonWriter w, DateOnly day, JsonSerializer s) =>
                w.WriteValue(day.ToString("yyyyMMdd"));
            public override DateOnly ReadJson(JsonReader r, Type t, DateOnly old, bool has, JsonSerializer s) =>
                DateOnly.ParseExact((string)r.Value!, "yyyyMMdd"); }

        public class CommaText : JsonConverter<List<int>> {
            public override void WriteJson(JsonWriter w, List<int> items, JsonSerializer s) =>
                w.WriteValue(string.Join(',', items));
            public override List<int> ReadJson(JsonReader r, Type t, List<int> old, bool has, JsonSerializer s) =>
                ((string)r.Value!).Split(',').Select(int.Parse).ToList(); }

        [JsonConverter(typeof(SkuText))] public record Sku(string Text);
        public class SkuText : JsonConverter<Sku> {
            public override void WriteJson(JsonWriter w, Sku sku, JsonSerializer s) => w.WriteValue(sku.Text);
            public override Sku ReadJson(JsonReader r, Type t, Sku old, bool has, JsonSerializer s) =>
                new((string)r.Value!); }
        """;

    private static readonly Regex[] Uses =
        [.. Types.Select(type => new Regex($@"\b({string.Join('|', Name().Matches(type))})\b"))];

    private static string[] Types => Source.ReplaceLineEndings("\n").Split("\n\n");

    /// <summary>Appends the types that some code uses.</summary>
    public static string AddTo(string code)
    {
        foreach (var (type, use) in Types.Zip(Uses))
        {
            if (use.IsMatch(code))
                code += "\n" + type;
        }

        return code;
    }

    [GeneratedRegex(@"(?<=(class|struct|record|enum|interface) )[A-Z]\w+")]
    private static partial Regex Name();
}
