namespace Orleans.Replication.JsonClasses.Classes;

/// <summary>Members from which others are derived: by getters, views, callbacks and event handlers.</summary>
internal static class DerivedKinds
{
    public const string Counter = "callback counts";
    public const string Selection = "callback selects an item";
    public const string BuiltFlag = "callback builds once";

    public static readonly Kind[] All =
    [
        new("view", "List<Line>", "[]", "@.Add(Line.Of(1)); @.Add(Line.Of(2));")
        {
            Beside = "public IReadOnlyList<Line> View# => @;",
        },
        new("read-only view", "List<Line>", "[]", "@.Add(Line.Of(1)); @.Add(Line.Of(2));")
        {
            Beside = "public IReadOnlyList<Line> View# => @.AsReadOnly();",
        },
        new("filter", "List<Line>", "[]", "@.Add(Line.Of(1)); @.Add(Line.Of(2));")
        {
            Beside = "public IEnumerable<Line> Large# => @.Where(line => line?.Count > 1);",
        },
        new("copy", "List<Line>", "[]", "@.Add(Line.Of(1)); @.Add(Line.Of(2));")
        {
            Beside = "public List<Line> Copy# => @.ToList();",
        },
        new("last item", "List<Line>", "[]", "@.Add(Line.Of(1)); @.Add(Line.Of(2));")
        {
            Beside = "public Line? Last# => @.LastOrDefault();",
        },
        new("last item with private setters", "List<Step>",
            "[]", "@.Add(new());", "@.Add(Step.Of(1)); @.Add(Step.Of(2));")
        {
            Beside = "public Step? Last# => @.LastOrDefault();",
        },
        new("private list", "List<Line>", "[]", "@.Add(Line.Of(1)); @.Add(Line.Of(2));")
        {
            Beside = "public IReadOnlyList<Line> Lines# => @;",
            Setters = [Setter.PrivateField, Setter.StoredField],
        },
        new("lazy list", "List<Line>?", "default", "Lines#.Add(Line.Of(1));")
        {
            Beside = "public List<Line> Lines# => @ ??= [];",
            Observed = "Lines#",
            Setters = [Setter.PrivateField, Setter.StoredField],
        },
        new("shortcut", "Recent", "new(10)", "@.Add(\"a\");")
        {
            Beside = "public IReadOnlyList<string> Items# => @.Items;",
        },
        new("keys", "Dictionary<string, int>", "[]", "@[\"a\"] = 1;")
        {
            Beside = "public IEnumerable<string> Keys# => @.Keys;",
        },
        new("kept view", "List<int>", "[]", "@.Add(1);")
        {
            Beside = "[Id(1#)] public IReadOnlyList<int> View# { get; private set; }",
            OnCreated = "View# = @.AsReadOnly();",
            Observed = "@.Push(9), View#",
        },
        new("getter of a static list", "int", "default", "= 1")
        {
            Beside = "static readonly List<int> Known# = [1]; public IReadOnlyList<int> Shown# => Known#;",
            Observed = "@, Known#",
        },
        new("getter of shared objects", "int", "default", "= 20")
        {
            Beside = "public Cash Bonus# => @ > 10 ? Cash.Ten : Cash.Zero;",
            Observed = "@, Cash.Zero, Cash.Ten",
        },
        new("getter caches", "List<int>", "[]", "@.Add(3);")
        {
            Beside = "int? _sum#; public int Sum# => _sum# ??= @.Sum();",
            Observed = "@.Push(9), Sum#",
        },
        new("callback adds up", "List<int>", "[]", "@.Add(3); Sum# = 3;")
        {
            Beside = "[Id(1#)] public int Sum# { get; private set; }",
            OnRead = "Sum# += @.Sum();",
            Observed = "@, Sum#",
        },
        new("callback ranks", "List<int>", "[]", "@.Add(3); @.Add(9); Top# = [9, 3];")
        {
            Beside = "[Id(1#)] public IReadOnlyList<int> Top# { get; private set; } = [];",
            OnRead = "Top# = [.. @.OrderDescending()];",
            Observed = "@, Top#",
        },
        new(Selection, "List<Line>", "[]", "Last# = @.Push(Line.Of(1));")
        {
            Beside = "[Id(1#)] public Line? Last# { get; private set; }",
            OnRead = "Last# = @.LastOrDefault();",
            Observed = "@, @.IndexOf(Last#)",
        },
        new("callback indexes", "List<Line>", "[]", "Index# = new() { [1] = @.Push(Line.Of(1)) };")
        {
            Beside = "[Id(1#)] public Dictionary<int, Line>? Index# { get; private set; }",
            OnRead = "foreach (var line in @) (Index# ??= []).Add(line.Count, line);",
            Observed = "@, @.Select(line => Index#[line.Count] == line)",
        },
        new("callback needs member", "int[]", "default", "= [1]")
        {
            Beside = "int _count#;",
            OnRead = "_count# = @.Length;",
            Observed = "@, isRead ? _count# : @?.Length",
        },
        new("callback resets", "bool", "default", "= true") { OnRead = "@ = false;", Observed = "isRead && @" },
        new("callback trims", "List<int>", "[]", "@.Add(-1); @.Add(2);")
        {
            OnRead = "@.RemoveAll(item => item < 0);",
            Observed = "@.Where(item => isRead || item >= 0)",
        },
        new(Counter, "int", "default", "= 1", "= 4") { OnRead = "@++;", Observed = "isRead ? @ : @ + 1" },
        new(BuiltFlag, "bool", "default", "@ = true; _cache# = 7;")
        {
            Beside = "int _cache#;",
            OnRead = "if (!@) _cache# = 7; @ = true;",
            Observed = "@ ? _cache# : 7",
        },
        new("handler of a collection", "ObservableCollection<int>", "[]", "@.Add(1);")
        {
            Beside = "bool _isNotified#;",
            OnCreated = "@.CollectionChanged += (_, _) => _isNotified# = true;",
            Observed = "_isNotified# = false, @.Push(9), _isNotified#, @",
        },
        new("handler adds up", "ObservableCollection<int>", "[]", "@.Add(1); @.Add(2);")
        {
            Beside = "[Id(1#)] public int Added# { get; private set; }",
            OnCreated = "@.CollectionChanged += (_, _) => Added#++;",
            Observed = "@.Push(9), Added#, @",
        },
        new("handler of an object", "Bell", "new(\"a\")", "@.Volume = 2;")
        {
            Beside = "int _rings#;",
            OnCreated = "@.Rung += () => _rings#++;",
            Observed = "@.Ring(), _rings#",
        },
    ];
}
