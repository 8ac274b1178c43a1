namespace Orleans.Replication.JsonClasses.Classes;

/// <summary>Inner objects: initial, shared, polymorphic, and reached through several members.</summary>
internal static class ObjectKinds
{
    public const string InitialAlias = "alias from the constructor";

    public static readonly Kind[] All =
    [
        new("optional object", "Line?", "default", "= Line.Of(0)", "= Line.Of(2)"),
        new("initial object", "Line?", "Line.Of(10)", "= null", "= Line.Of(3)", "@.Count = 0;"),
        new("object with private setters", "Step", "new()", "= Step.Of(2)", "@.Advance(3);"),
        new("value object", "Email", "new(\"a\")", "= new(\"b\")"),
        new("partly fixed object", "Plan", "new(\"free\")", "= new(\"team\") { Seats = 4 }", "@.Seats = 2;"),
        new("bounded list", "Recent", "new(10)", "@.Add(\"a\"); @.Add(\"b\");", "= new(3)"),
        new("constructor counts zeros", "Slots?", "default", "= new(30)") { Observed = "@, Slots.Zeros" },
        new("object without constructor", "Token", "Token.Of(1)", "@.Uses = 2;"),
        new("derived object without constructor", "Token?", "default", "= Token.Of(1)") { OnRead = "@ = Token.Of(1);" },
        new("shared record", "Cash", "Cash.Zero", "= new(5)", "= Cash.Ten") { Observed = "@, Cash.Zero, Cash.Ten" },
        new("shared identity", "Cash", "Cash.Ten", "= new(0)", "= new(5)")
        {
            Observed = "@, Cash.Ten, ReferenceEquals(@, Cash.Ten)",
        },
        new("shared object", "Step", "Usual#", "= Step.Of(2)", "= new()")
        {
            Beside = "static readonly Step Usual# = Step.Of(1);",
            Observed = "@, Usual#",
        },
        new("shared inside initial object", "Wallet", "new()", "@.Balance = new(5);", "= new() { Balance = new(0) }")
        {
            Observed = "@.Balance, Cash.Ten",
        },
        new("polymorphic", "Shape?", "default", "= new Circle { Radius = 0 }", "= new Square(2)"),
        new("polymorphic with initializer", "Shape", "new Circle()", "= new Circle { Radius = 0 }", "= new Square(2)"),
        new("polymorphic items", "List<Shape>", "[]", "@.Add(new Square(2)); @.Add(new Circle());"),
        new("untyped", "object?", "default", "= 0L", "= \"a\"", "= Step.Of(2)", "= new List<int> { 1 }"),
        new("alias of an item", "Line?", "default", "= All#.Push(Line.Of(2))")
        {
            Beside = "[Id(1#)] public List<Line> All# { get; set; } = [];",
            Observed = "@, All#, All#.IndexOf(@)",
        },
        new("alias of a private item", "Step?", "default", "= All#.Push(Step.Of(2))")
        {
            Beside = "[Id(1#)] public List<Step> All# { get; private set; } = [];",
            Observed = "@, All#, ReferenceEquals(@, All#.LastOrDefault())",
        },
        new("alias of a list", "List<int>", "[]", "@.Add(1); Same# = @;")
        {
            Beside = "[Id(1#)] public List<int>? Same# { get; set; }",
            Observed = "@, Same#, @ == Same#",
        },
        new(InitialAlias, "Line", "new()", "@.Count = 2;")
        {
            Beside = "[Id(1#)] public Line Same# { get; private set; }",
            OnCreated = "Same# = @;",
            Observed = "@, @ == Same#",
        },
        new("cycle", "Node", "new()", "@.Grow().Grow();", "= new Node().Grow()")
        {
            Observed = "@.Children.Select(child => child.Parent == @), @.Parent?.Children.Contains(@)",
        },
    ];
}
