namespace Orleans.Replication.JsonClasses.Classes;

/// <summary>Inner objects that a converter of the application reads or writes.</summary>
internal static class ConverterKinds
{
    public static readonly Kind[] All =
    [
        new("converter upgrades", "Client?", "default", "= Client.Of(\"b\")"),
        new("converter picks the class", "Stage", "new Unpaid()", "= new Paid { Sum = 25 }"),
        new("converter of an interface", "IStage?", "default", "= new Paid { Sum = 25 }", "= new Unpaid()"),
        new("converter picks the items", "IStage[]", "[new Unpaid()]", "= [new Paid()]", "= [new Unpaid(), new Paid()]"),
        new("converter steps aside", "List<Marked>", "[]", "= [Marked.Of(3)]", "@.Add(Marked.Of(0));"),
        new("converter nests a serializer", "Wrapped", "Wrapped.Of(1)", "= Wrapped.Of(3)", "= Wrapped.Of(0)"),
        new("converter asks for names", "Weight?", "default", "= new(1500)"),
    ];
}
