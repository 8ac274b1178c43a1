namespace Orleans.Replication.JsonClasses.Classes;

/// <summary>Collections: initial items, comparers, static lists and immutable types.</summary>
internal static class CollectionKinds
{
    public static readonly Kind[] All =
    [
        new("list", "List<int>", "[]", "= [0, 2, 1]", "@.Add(2);"),
        new("optional list", "List<Line>?", "default", "= []", "= [Line.Of(1), Line.Of(0)]"),
        new("initial items", "List<string>?", "[\"a\"]", "= null", "@.Clear();", "@.Add(\"b\");", "@[0] = \"b\";"),
        new("initial objects", "IList<Line>", "new List<Line> { Line.Of(1) }", "@[0].Count = 0;", "@.Add(Line.Of(2));"),
        new("initial set", "HashSet<int>", "[1]", "@.Add(2);", "@.Clear();"),
        new("initial entries", "Dictionary<string, int>", "new() { [\"a\"] = 1 }", "@[\"a\"] = 0;", "@[\"b\"] = 2;"),
        new("lists by key", "Dictionary<Phase, List<int>>", "new() { [Phase.Open] = [1] }", "@[Phase.Open].Add(2);"),
        new("replaced items", "List<int>", "[1]", "@.Add(2);")
        {
            Attributes = "[JsonProperty(ObjectCreationHandling = ObjectCreationHandling.Replace)]",
        },
        new("array", "int[]", "[1, 2]", "= []", "= [3]", "@[0] = 0;"),
        new("bytes", "byte[]?", "[1]", "= null", "= [0, 255]"),
        new("grid", "int[,]", "new int[2, 2]", "@[1, 0] = 3;"),
        new("queue", "Queue<int>", "new()", "@.Enqueue(2); @.Enqueue(1);"),
        new("linked list", "LinkedList<int>", "new()", "@.AddFirst(1); @.AddFirst(2);"),
        new("set with comparer", "HashSet<string>", "new(StringComparer.OrdinalIgnoreCase)", "@.Add(\"a\");")
        {
            Observed = "@, @.Contains(\"A\")",
        },
        new("dictionary with comparer", "Dictionary<string, Line>",
            "new(StringComparer.OrdinalIgnoreCase)", "@[\"a\"] = Line.Of(7);")
        {
            Observed = "@, @.ContainsKey(\"A\")",
        },
        new("comparer and initial items", "ISet<string>",
            "new HashSet<string>(StringComparer.OrdinalIgnoreCase) { \"a\" }", "@.Add(\"b\");")
        {
            Observed = "@, @.Contains(\"A\")",
        },
        new("descending set", "SortedSet<int>", "new(Comparer<int>.Create((a, b) => b - a))", "@.Add(1); @.Add(2);"),
        new("comparer and private values", "Dictionary<string, Step>",
            "new(StringComparer.OrdinalIgnoreCase)", "@[\"a\"] = Step.Of(7);")
        {
            Observed = "@, @.ContainsKey(\"A\")",
        },
        new("set of objects", "HashSet<Step>", "[]", "@.Add(Step.Of(1)); @.Add(Step.Of(2));"),
        new("static list", "List<string>", "Usual#", "= [\"b\"]", "= []")
        {
            Beside = "static readonly List<string> Usual# = [\"a\"];",
            Observed = "@, Usual#",
        },
        new("empty static list", "IReadOnlyList<int>", "None#", "= new List<int> { 1 }")
        {
            Beside = "static readonly List<int> None# = [];",
            Observed = "@, None#",
        },
        new("static dictionary", "Dictionary<string, int>", "Usual#", "= new() { [\"b\"] = 2 }")
        {
            Beside = "static readonly Dictionary<string, int> Usual# = new(StringComparer.OrdinalIgnoreCase) { [\"a\"] = 1 };",
            Observed = "@, Usual#, @.ContainsKey(\"A\")",
        },
        new("immutable list", "ImmutableList<int>", "[1]", "= []", "= [2, 3]"),
        new("immutable array", "ImmutableArray<int>", "default", "= []", "= [2, 3]")
        {
            Observed = "@.IsDefault ? null : @.ToList()",
        },
        new("immutable dictionary", "ImmutableDictionary<int, int>",
            "ImmutableDictionary<int, int>.Empty", "= @.Add(1, 2)"),
        new("immutable set with comparer", "ImmutableHashSet<string>",
            "ImmutableHashSet.Create(StringComparer.OrdinalIgnoreCase, \"a\")", "= [\"b\"]")
        {
            Observed = "@, @.Contains(\"A\")",
        },
        new("subclasses as items", "ImmutableList<Entry>", "[]", "= [new Debit(5), new Debit(7)]"),
        new("subclasses in an array", "Entry[]", "[new Debit(1)]", "= [new Debit(5)]", "= []"),
        new("subclasses as values", "Dictionary<int, Entry>?", "default", "= new() { [1] = new Debit(5) }"),
        new("collection expression", "IReadOnlyList<int>", "[1, 2]", "= new[] { 3 }", "= new List<int> { 3 }"),
        new("setter copies", "List<int>", "[]", "= [2, 1]")
        {
            SetterCode = "_m# = [.. value.Order()];",
            Setters = [Setter.Code, Setter.PrivateCode],
        },
    ];
}
