namespace Orleans.Replication.BinaryClasses.Rule;

/// <summary>A generated class with code of its own. Its static method <c>Make(int)</c> returns the states that contain it.</summary>
internal sealed record RuleClass(int Number, string Source)
{
    public const int Values = 4;

    /// <summary>The declarations. <c>CC</c> is the name of the class. A primary constructor gets the number of the value.</summary>
    private static readonly (string Head, string Members)[] Shapes =
    [
        .. Enumerable.Repeat(("class CC", "public CC() { }"), 5),
        ("record CC", "public CC() { }"),
        ("struct CC", "public CC() { }"),
        ("class CC : Pet", "public CC() { }"),
        ("record CC(int Start)", ""),
        ("class CC(int start)", "public int Start => start;"),
    ];

    /// <summary>The states. <c>x</c> and <c>y</c> are two objects of the class.</summary>
    private static readonly string[] Nestings =
    [
        "x", "x", "x", "new Box<CC>(x)", "new List<CC> { x, y }", "new Box<HashSet<CC>>([x, y])", "new Box<ImmutableHashSet<CC>>([x, y])",
        "new Dictionary<string, CC> { [\"x\"] = x, [\"y\"] = y }", "new Box<ImmutableArray<CC>>([x, y])", "new Box<EitherCC>(x)",
        "new SorterCC { Own = [x, y] }",
    ];

    public static RuleClass[] Generate(int seed, int count)
    {
        var random = new Random(seed);
        return [.. Enumerable.Range(0, count).Select(number => new RuleClass(number, Print(random).Replace("CC", $"C{number}")))];
    }

    private static string Print(Random random)
    {
        var (head, members) = Pick(Shapes);
        var parts = Enumerable.Range(1, random.Next(1, 4)).Select(number => Apply(Pick(RuleParts.Parts), Pick(RuleParts.Kinds), number)).ToList();

        // Each copy of a struct would fill its cache again, also without the product.
        if (parts.Exists(part => part.Members.Contains("_cache")))
            head = head.Replace("struct", "class");
        var callback = string.Concat(parts.Select(part => part.Callback));
        var hasCallback = callback != "" || random.Next(6) == 0;
        var nesting = Pick(Nestings);
        var source = $$"""
            [GenerateSerializer{{(hasCallback ? ", SerializationCallbacks(typeof(Hooks))" : "")}}]
            public {{head}}{{(hasCallback ? $"{(head.Contains(':') ? "," : " :")} IJsonOnDeserialized" : "")}} {
                {{members}}
                internal CC(Variant v){{(head.Contains('(') ? " : this(v.N / 2)" : "")}} { {{string.Join(' ', parts.Select(part => part.Fill))}} }
                [Id(0)] public string Name { get; set; } = "name";
                {{string.Join("\n    ", parts.Select(part => part.Members))}}
                {{(hasCallback ? Callback(callback) : "")}}
                public static object Make(int n) { CC x = new(new Variant(n)), y = new(new Variant(n + 1)); return {{nesting}}; } }

            """;
        if (nesting.Contains("Either"))
            source += "[GenerateSerializer(GenerateFieldIds = GenerateFieldIds.PublicProperties)] public union EitherCC(CC, int);";
        return !nesting.Contains("Sorter") ? source : source + $$"""
            [GenerateSerializer, SerializationCallbacks(typeof(Hooks))] public class SorterCC : IJsonOnDeserialized {
                [Id(0)] public List<CC> Own { get; set; } = [];
                public HashSet<CC[]> Peek() => [.. Own.Chunk(1)];
                {{Callback("Own.Reverse();")}} }
            """;

        T Pick<T>(T[] choices) => choices[random.Next(choices.Length)];

        Part Apply(Part part, Kind kind, int number)
        {
            var choices = Enumerable.Range(0, Values).Select(at => $"{at} => (TT)({Pick(kind.Values)}), ");
            var value = $"(v.N % {Values}) switch {{ {string.Concat(choices)}}}";
            return new(Expand(part.Members), Expand(part.Fill), Expand(part.Callback));

            string Expand(string text) => text.Replace("VV", value).Replace("TT", kind.Type).Replace("II", kind.Initial)
                .Replace("@", "[Id(#)]").Replace("#", $"{number}");
        }
    }

    private static string Callback(string body) =>
        $"public void OnDeserialized() {{ {body} }} [OnDeserialized] void OnRead(StreamingContext context) => OnDeserialized();";
}
