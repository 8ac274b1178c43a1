namespace Orleans.Replication.JsonClasses.Classes;

/// <summary>Members with one value: defaults, converters, clocks, and setters with code.</summary>
internal static class ValueKinds
{
    public static readonly Kind[] All =
    [
        new("flag", "bool", "true", "= false"),
        new("number", "int", "5", "= 0", "= 7"),
        new("number without initializer", "long", "default", "= 9007199254740993", "= -1"),
        new("amount", "decimal", "1.5m", "= 0", "= 12345678901234567.891m"),
        new("fraction", "double", "0.5", "= 0", "= double.NaN", "= 0.1 + 0.2"),
        new("optional number", "int?", "3", "= null", "= 0", "= 4"),
        new("text", "string", "\"new\"", "= \"\"", "= \"a\\n\\\"b\"", "= \"2020-01-02T03:04:05Z\""),
        new("optional text", "string?", "\"new\"", "= null", "= \"other\""),
        new("enum", "Phase", "Phase.Open", "= Phase.None", "= Phase.Held"),
        new("duration", "TimeSpan", "TimeSpan.FromHours(1)", "= default", "= TimeSpan.FromTicks(15)"),
        new("guid", "Guid", "new(Clock.Next(), 0, 0, new byte[8])", "= Guid.Empty"),
        new("uri", "Uri?", "new(\"urn:a\")", "= null", "= new(\"urn:b\")"),
        new("declared default", "int", "5", "= 0", "= 7") { Attributes = "[DefaultValue(5)]" },
        new("populated default", "int", "default", "= 5", "= 7")
        {
            Attributes = "[DefaultValue(5), JsonProperty(DefaultValueHandling = DefaultValueHandling.Populate)]",
        },
        new("renamed", "int", "5", "= 0", "= 7") { Attributes = "[JsonProperty(\"other#\")]" },
        new("required", "int", "5", "= 0", "= 7") { Attributes = "[JsonProperty(Required = Required.Always)]" },
        new("null disallowed", "string?", "default", "= \"a\"", "= null")
        {
            Attributes = "[JsonProperty(Required = Required.DisallowNull)]",
        },
        new("conditional", "int", "5", "= 0", "= 7") { Beside = "public bool ShouldSerialize@() => @ != 5;" },
        new("enum as text", "Phase?", "Phase.Open", "= null", "= Phase.None", "= Phase.Held")
        {
            Attributes = "[JsonConverter(typeof(StringEnumConverter))]",
        },
        new("converter without null", "DateOnly?", "default", "= null", "= new(2020, 1, 2)")
        {
            Attributes = "[JsonConverter(typeof(DayText))]",
        },
        new("converter of a list", "List<int>", "[1]", "= [2, 3]", "@.Add(2);")
        {
            Attributes = "[JsonConverter(typeof(CommaText))]",
        },
        new("converter of a class", "Sku?", "new(\"a\")", "= null", "= new(\"b\")"),
        new("clock", "DateTime", "Clock.Now", "= default", "= Clock.Now"),
        new("optional clock", "DateTimeOffset?",
            "Clock.Now", "= null", "= new(2020, 1, 2, 3, 4, 5, TimeSpan.FromHours(2))"),
        new("getter with clock", "DateTime", "default", "= Clock.Now")
        {
            Beside = "public TimeSpan Age# => Clock.Now - @;",
        },
        new("setter with clock", "int", "default", "= 7")
        {
            Beside = "[Id(1#)] public DateTime Changed# { get; private set; }",
            SetterCode = "_m# = value; Changed# = Clock.Now;",
            Observed = "@, Changed#",
            Setters = [Setter.Code, Setter.PrivateCode],
        },
        new("setter refuses zero", "int", "default", "= 7")
        {
            SetterCode = "_m# = value > 0 ? value : throw new ArgumentException(\"zero\");",
            Setters = [Setter.Code, Setter.PrivateCode],
        },
        new("setter refuses null", "string?", "default", "= \" a \"")
        {
            SetterCode = "_m# = value!.Trim();",
            Setters = [Setter.Code, Setter.PrivateCode],
        },
        new("setter clamps", "int", "default", "= 7")
        {
            SetterCode = "_m# = Math.Max(1, value);",
            Setters = [Setter.Code, Setter.PrivateCode],
        },
        new("setter works once", "string?", "default", "= \"a\"")
        {
            SetterCode = "_m# = _m# is null ? value : throw new InvalidOperationException(\"twice\");",
            Setters = [Setter.Code, Setter.PrivateCode],
        },
        new("setter needs private value", "int", "default", "Limit# = 9; @ = 7;")
        {
            Beside = "[Id(1#)] public int Limit# { get; private set; } = 3;",
            SetterCode = "_m# = Math.Min(value, Limit#);",
            Observed = "@, Limit#",
            Setters = [Setter.Code, Setter.PrivateCode],
        },
        new("former flag", "Phase", "default", "= Phase.Open", "= Phase.Held")
        {
            Beside = "public bool IsNew# { get => @ == Phase.None; set => @ = value ? Phase.None : Phase.Held; }",
        },
        new("other unit", "int", "150", "= 0", "= 50", "= 300")
        {
            Beside = "public int Euros# { get => @ / 100; set => @ = value * 100; }",
        },
        new("struct", "Extent", "new(1, 2)", "= default", "= new(0, 3)"),
        new("optional struct", "Extent?", "new(1, 2)", "= null", "= new(0, 0)", "= new(0, 3)"),
        new("struct with private setters", "Meter", "default", "= Meter.Of(4)"),
        new("optional struct with private setters", "Meter?", "default", "= Meter.Of(4)", "= Meter.Of(0)"),
        new("struct with initializers", "Quota", "new()", "= new() { Max = 0 }", "= new() { Steps = [2] }"),
        new("tuple", "(int, string?)", "(1, \"a\")", "= default", "= (0, \"b\")"),
    ];
}
