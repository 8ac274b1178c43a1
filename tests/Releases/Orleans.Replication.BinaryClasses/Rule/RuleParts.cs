namespace Orleans.Replication.BinaryClasses.Rule;

/// <summary>The type of a member, its initial value, and the values that it gets.</summary>
internal sealed record Kind(string Type, string Initial, params string[] Values);

/// <summary>
/// Some members of a class. In their source, <c>#</c> is the number of the part, and <c>@</c> is its [Id]. <c>TT</c>, <c>II</c> and
/// <c>VV</c> are the type, the initial value and a value of a <see cref="Kind"/>. For special names, see <see cref="Getters"/>.
/// </summary>
/// <param name="Fill">Runs in the constructor that creates a value. There, <c>v.N</c> is the number of that value.</param>
/// <param name="Callback">Runs after each read.</param>
internal sealed record Part(string Members, string Fill = "P# = VV;", string Callback = "");

/// <summary>What the classes of <see cref="RuleClass"/> are made of.</summary>
internal static class RuleParts
{
    public const string Common = """
        global using System;
        global using System.Collections.Concurrent;
        global using System.Collections.Generic;
        global using System.Collections.Immutable;
        global using System.Collections.ObjectModel;
        global using System.Linq;
        global using System.Runtime.Serialization;
        global using System.Text.Json;
        global using System.Text.Json.Serialization;
        global using Orleans;
        global using static System.StringComparer;

        public readonly record struct Variant(int N);
        public static class Clock { static int _ticks; public static int Now => System.Threading.Interlocked.Increment(ref _ticks); }
        public class Hooks { public void OnDeserialized(IJsonOnDeserialized value) => value.OnDeserialized(); }
        public enum Color { Red, Green, Blue }
        [GenerateSerializer] public record Box<T>(T Value);
        [GenerateSerializer] public record Coins(int Count);
        [GenerateSerializer] public record Title(string Text);
        [GenerateSerializer] public record struct Point(int X, int Y);
        [GenerateSerializer] public class Limits { [Id(0)] public int Max { get; set; } = 10; [Id(1)] public string? Note { get; set; } = "n"; }
        [GenerateSerializer] public class Purse {
            [Id(0)] public int Size { get; set; } int _cents; public int Cents => _cents; public Purse Pay(int n) { _cents += n; return this; } }
        [GenerateSerializer] public class Cart : List<int> { [Id(0)] public int Size { get; set; } public List<string> Notes { get; set; } = []; }
        [GenerateSerializer] public class Pet { [Id(0)] public int Age { get; set; } }
        [GenerateSerializer] public class Cat : Pet { [Id(0)] public int Lives { get; set; } }
        [GenerateSerializer] public class Dog : Pet { [Id(0)] public int Tricks { get; set; } }
        [GenerateSerializer, JsonDerivedType(typeof(Card), "card")] public record Payment;
        [GenerateSerializer] public record Card(int Number) : Payment;
        [GenerateSerializer] public record Cash(int Cents) : Payment;
        [GenerateSerializer, JsonPolymorphic(InferClosedTypePolymorphism = true)] public closed record Shape;
        [GenerateSerializer] public record Circle(int Radius) : Shape;
        [GenerateSerializer] public record Dot : Shape;
        [GenerateSerializer(GenerateFieldIds = GenerateFieldIds.PublicProperties)] public union Unmarked(Coins, Title);
        [GenerateSerializer(GenerateFieldIds = GenerateFieldIds.PublicProperties)] public union Number(int, long, Color, double);
        [GenerateSerializer(GenerateFieldIds = GenerateFieldIds.PublicProperties)] public union Text(string, Guid, DateTime, bool);
        [GenerateSerializer(GenerateFieldIds = GenerateFieldIds.PublicProperties)] public union Many(List<int>, HashSet<int>, int[], Color);
        [GenerateSerializer(GenerateFieldIds = GenerateFieldIds.PublicProperties)]
        [JsonUnion(TypeClassifier = typeof(JsonUnionTypeStructuralClassifier))] public union Reward(Coins, Title, Purse, int, string);
        """;

    public static readonly Kind[] Kinds =
    [
        new("int", "7", "0", "5", "7"),
        new("int", "-Clock.Now", "0", "5"),
        new("int?", "7", "null", "0", "5"),
        new("bool", "true", "false", "true"),
        new("decimal", "1m", "0m", "1.50m"),
        new("string", "\"i\"", "null", "\"\"", "\"a\"", "\"2030-01-31T00:00:00Z\""),
        new("string?", "Guid.NewGuid().ToString()", "null", "\"a\""),
        new("Color", "Color.Blue", "Color.Red", "Color.Green"),
        new("DateTime", "DateTime.UtcNow", "default", "DateTime.UnixEpoch", "new DateTime(2030, 1, 31)"),
        new("object", "1", "null", "5", "\"a\"", "Color.Green", "new Coins(5)", "new Guid(new byte[16])"),
        new("JsonElement", "JsonElement.Parse(\"1\")", "JsonElement.Parse(\"[1]\")", "JsonElement.Parse(\"2\")"),
        new("Point", "new(1, 2)", "default", "new(0, 5)"),
        new("(int, string)", "(1, \"i\")", "default", "(5, \"a\")"),
        new("Coins", "new(1)", "null", "new(0)", "new(5)"),
        new("Limits", "new() { Max = 3 }", "null", "new()", "new() { Max = 0, Note = null }", "new() { Note = null }"),
        new("Purse", "new Purse().Pay(1)", "new()", "new Purse().Pay(5)"),
        new("Cart", "[]", "[1]", "new() { Notes = [\"a\"] }"),
        new("Pet", "new Dog()", "null", "new Pet { Age = 1 }", "new Cat { Lives = 9 }", "new Dog { Tricks = 2 }"),
        new("Payment", "new Card(1)", "new Payment()", "new Card(5)", "new Cash(5)"),
        new("Shape", "new Dot()", "null", "new Circle(5)", "new Dot()"),
        new("Unmarked", "new Coins(1)", "default", "new Coins(5)", "new Title(\"a\")"),
        new("Reward", "1", "default", "new Coins(0)", "new Title(null)", "new Purse().Pay(5)", "0", "\"a\""),
        new("Reward?", "new Reward(1)", "null", "new Reward(new Coins(5))", "new Reward(\"a\")"),
        new("Number", "1", "0", "5L", "Color.Green", "2.0"),
        new("Text", "true", "\"a\"", "Guid.Empty", "DateTime.UnixEpoch", "false", "\"2030-01-31T00:00:00Z\""),
        new("Many", "Color.Blue", "new List<int> { 1 }", "new HashSet<int> { 1 }", "new[] { 1 }", "Color.Red"),
        new("List<int>", "[]", "null", "[]", "[3, 0]"),
        new("List<int>?", "[1]", "null", "[]", "[3, 0]"),
        new("int[]", "[1]", "null", "[]", "[3, 0]"),
        new("IReadOnlyList<int>", "[]", "new[] { 3, 0 }", "new List<int> { 3 }", "[3, 0]"),
        new("Stack<int>", "new()", "new()", "new([1, 2, 3])"),
        new("Queue<Purse>", "new()", "new([new()])", "new([new(), new Purse().Pay(5)])"),
        new("ImmutableArray<int>", "[1]", "default", "[]", "[3, 0]"),
        new("ImmutableList<Reward>", "[]", "[5, \"a\"]", "[new Coins(5), default]"),
        new("HashSet<string>", "[]", "[\"a\"]", "new([\"a\"], Ordinal)", "new([\"a\"], OrdinalIgnoreCase)"),
        new("HashSet<string>", "new(OrdinalIgnoreCase)", "[\"a\"]", "[\"a\", \"A\"]", "new([\"a\"], OrdinalIgnoreCase)"),
        new("SortedSet<string>", "[]", "[\"a\", \"B\"]", "new([\"a\", \"B\"], Ordinal)", "new([\"a\"], OrdinalIgnoreCase)"),
        new("ImmutableHashSet<string>", "[]", "[\"a\", \"b\"]", "ImmutableHashSet.Create(OrdinalIgnoreCase, \"a\")"),
        new("Dictionary<string, int?>", "new() { [\"i\"] = 1 }", "[]", "new() { [\"a\"] = null }", "new(OrdinalIgnoreCase) { [\"a\"] = 0 }"),
        new("Dictionary<Point, int>", "[]", "[]", "new() { [new(1, 2)] = 5 }"),
        new("ConcurrentDictionary<string, int>", "[]", "new() { [\"a\"] = 5 }", "new(OrdinalIgnoreCase) { [\"a\"] = 5 }"),
        new("IReadOnlyDictionary<string, int>", "null", "ImmutableDictionary<string, int>.Empty.Add(\"a\", 5)",
            "new Dictionary<string, int>(OrdinalIgnoreCase) { [\"a\"] = 5 }.AsReadOnly()"),
    ];

    /// <summary>These also follow the advice of refusals, which must never lead to a loss.</summary>
    public static readonly Part[] Parts =
    [
        new("@ public TT P# { get; set; }"),
        new("@ public TT P# { get; set; } = II;"),
        new("@ public TT P# { get; init; } = II;"),
        new("@ [JsonIgnore(Condition = JsonIgnoreCondition.Never)] public TT P# { get; set; } = II;"),
        new("@ [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)] public TT P# { get; set; } = II;"),
        new("public TT P# { get; set; } = II;"),
        new("@ public TT P# = II;"),
        new("@ public readonly TT P# = II;"),
        new("public TT P# = II;"),
        new("@ public TT P# { get; private set; }"),
        new("@ [JsonInclude] public TT P# { get; private set; } = II;"),
        new("public TT P# { get; private set; } = II;"),
        new("@ public TT P# { get; } = II;"),
        new("public TT P# { get; } = II;"),
        new("TT _p#;", "_p# = VV;"),
        new("@ TT _p# = II; public TT Method#() => _p#;", "_p# = VV;"),
        new("TT _p# = II; public TT P# => _p#;", "_p# = VV;"),
        new("@ TT _p#; public TT P# => _p#;", "_p# = VV;"),
        new("@ [JsonInclude] TT _p# = II; public TT Shown# => _p#;", "_p# = VV;"),
        new("@ TT _p# = II; public TT P# { get => _p#; set => _p# = value; }"),
        new("TT _p# = II; @ public TT P# { get => _p#; set => _p# = value; }"),
        new("@ TT _p# = II; public TT P# { get => _p#; private set => _p# = value; }"),
        new("@ public TT P# { get; set { field = value; _edits#++; } } = II; int _edits#;"),
        new("@ public string P# { get; set => field = value.Trim(); } = \"\";", "P# = \" a\";"),
        new("@ public int P# { get; set => field = Math.Max(value, 1); } = 5;", "P# = v.N;"),
        new("@ public List<int> P# { get; } = [];", "P#.Add(v.N);"),
        new("@ public HashSet<string> P# { get; } = new(OrdinalIgnoreCase);", "P#.Add(\"a\");"),
        new("@ readonly List<int> _p# = []; public IReadOnlyList<int> P# => _p#.AsReadOnly();", "_p#.Add(v.N);"),

        // Caches and clocks.
        new("@ public int P# { get; set; } int? _twice#; public int Twice# => _twice# ??= 2 * P#;", "P# = v.N; _ = Twice#;"),
        new("@ int? _length#; public int Length# => _length# ??= Name.Length;", "_ = Length#;"),
        new("public string Upper# => field ??= Name.ToUpperInvariant();", "_ = Upper#;"),
        new("int _made# = Clock.Now; public int AnyTime# => Clock.Now;", ""),
        new(Lazy(""), "if (v.N % 2 == 0) _ = Count#;"),
        new(Lazy("[NonSerialized]"), "if (v.N % 2 == 0) _ = Count#;"),

        // Callbacks.
        new("@ public List<int> Own# { get; set; } = []; public int[] Peek#() => [.. Own#.Order()];", "Own# = [3, v.N, 0];", "Own#.Sort();"),
        new("@ public int Own# { get; set; } public string OwnLabel# => $\"{Own#}\";", "Own# = v.N;", "Own#++;"),
        new("@ public string? Own# { get; set; }", "", "Own# ??= \"filled\";"),
        new("int _length#; public int Length# => _length#;", "_length# = Name.Length;", "_length# = Name.Length;"),
        new("public int Length# { get; private set; }", "Length# = Name.Length;", "Length# = Name.Length;"),
        new("@ public bool P# { get; set; }", "P# = v.N % 2 == 0;", "P# = false;"),

        // The application gives these values up.
        new("[NonSerialized] TT _any#; public bool AnyIsSet# => !Equals(_any#, default(TT));", "_any# = VV;"),
        new("[field: NonSerialized] public int Any# { get; set; }", "Any# = v.N;"),
        new("[IgnoreDataMember] public int Any# { get; private set; }", "Any# = v.N;"),
        new("[JsonIgnore] public int Any# { get; set; }", "Any# = v.N;"),
        new("[Newtonsoft.Json.JsonIgnore] public int Any# { get; set; }", "Any# = v.N;"),
    ];

    /// <summary>A cache that a getter fills in its place. A second fill would change the count.</summary>
    private static string Lazy(string mark) => $$"""
        {{mark}} List<int> _cache# = []; bool _isFilled#;
        public int Count# { get { if (!_isFilled#) (_cache# ??= []).Add(1); _isFilled# = true; return _cache#.Count; } }
        """;
}
