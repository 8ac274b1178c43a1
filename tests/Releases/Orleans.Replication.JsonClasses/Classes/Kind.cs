namespace Orleans.Replication.JsonClasses.Classes;

/// <summary>
/// A kind of member, as pieces of C#. In each piece, <c>@</c> stands for the member and <c>#</c> for its position.
/// The names of further members end with <c>#</c>, so that kinds can be combined.
/// </summary>
/// <param name="Changes">Alternatives, of which the application runs one: <c>= value</c>, or statements.</param>
internal sealed record Kind(string Name, string Type, string Initial, params string[] Changes)
{
    /// <summary>Expressions that must have the same values after a read, separated by commas.</summary>
    public string Observed { get; init; } = "@";

    /// <summary>Further members, which are declared above or below this one.</summary>
    public string Beside { get; init; } = "";

    public string Attributes { get; init; } = "";

    /// <summary>Statements of the constructor.</summary>
    public string OnCreated { get; init; } = "";

    /// <summary>Statements of the <c>[OnDeserialized]</c> callback.</summary>
    public string OnRead { get; init; } = "";

    /// <summary>The body of the setter, whose field is <c>_m#</c>.</summary>
    public string SetterCode { get; init; } = "_m# = value;";

    /// <summary>The setters that make sense for this kind; null for all.</summary>
    public Setter[]? Setters { get; init; }

    /// <summary>True if it uses a static object that another member of the class may use too.</summary>
    public bool MayShareObject => Observed.Contains("Cash.") || Initial.Contains("ImmutableDictionary");
}
