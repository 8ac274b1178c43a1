namespace Orleans.Replication.JsonClasses.Classes;

/// <summary>
/// Prints a class as C#, in a namespace of its own. There, <c>Case.Create</c> returns the value to store, and
/// <c>Case.Observe</c> describes how one member behaves. The position after the last member stands for the name.
/// </summary>
internal sealed class ClassSource(StateClass state)
{
    private string Keyword => state.Constructor == Constructor.Record ? "record" : "class";

    private string Parameters => ListParameters("string Name", member => $"{member.Kind.Type} @");

    public override string ToString()
    {
        var lines = PrintState().Concat(PrintCase()).Where(line => !string.IsNullOrWhiteSpace(line));
        return InnerTypes.AddTo(string.Join('\n', lines));
    }

    private static string PrintChange(Member member)
    {
        if (!member.Change.StartsWith('='))
            return member.Change;
        return member.Setter is Setter.Init or Setter.GetOnly
            ? $"Initialize<State, {member.Kind.Type}>(this, \"@\",{member.Change[1..]});"
            : $"@ {member.Change};";
    }

    private IEnumerable<string> PrintState()
    {
        var isRecord = state.Constructor == Constructor.Record;
        yield return $"namespace C{state.Number};";
        var (attribute, bases) = Converters.Declare(state.Conversion);
        yield return $"{attribute}public {Keyword} State{(isRecord ? $"({Parameters})" : "")}{bases} {{";
        yield return "    " + PrintConstructors();
        foreach (var member in state.Members)
        {
            yield return $"    // {member.Kind.Name}";
            yield return "    " + member.Expand(member.IsBelow ? member.Kind.Beside : PrintMember(member));
            yield return "    " + member.Expand(member.IsBelow ? PrintMember(member) : member.Kind.Beside);
        }

        var onRead = Join(member => member.Kind.OnRead);
        if (onRead != "")
            yield return $"    [OnDeserialized] void OnRead(StreamingContext context) {{ {onRead} }}";
        var created = state.Nesting == Nesting.Base ? "Root" : "State";
        var arguments = ListParameters("\"name\"", member => member.Kind.Initial);
        yield return $"    public static State New() => new {created}({arguments});";
        yield return $"    public State Change() {{ {Join(PrintChange)} return this; }}";
        yield return "    public string Observe(int position, bool isRead) => position switch {";
        foreach (var member in state.Members)
            yield return member.Expand($"        # => Show([{member.Kind.Observed}]),");
        yield return state.Constructor == Constructor.None ? "        _ => \"\" }; }" : "        _ => Name }; }";
    }

    private string PrintMember(Member member)
    {
        var kind = member.Kind;
        var initial = member.IsParameter && state.Constructor == Constructor.Record ? "@" : kind.Initial;
        var stored = kind.Attributes.Contains("JsonProperty") ? "" : "[JsonProperty] ";
        var access = member.HasPrivateSetter ? "private " : "";
        var declaration = member.Setter switch
        {
            Setter.Public or Setter.Private => $"public {kind.Type} @ {{ get; {access}set; }}",
            Setter.Init => $"public {kind.Type} @ {{ get; init; }}",
            Setter.GetOnly => $"public {kind.Type} @ {{ get; }}",
            Setter.Field => $"public {kind.Type} @",
            Setter.StoredField => $"{stored}private {kind.Type} @",
            Setter.PrivateField => $"private {kind.Type} @",
            _ => $"public {kind.Type} @ {{ get => _m#; {access}set {{ {kind.SetterCode} }} }} {kind.Type} _m#",
        };
        return $"[Id(#)]{kind.Attributes} {declaration} = {initial};";
    }

    private string PrintConstructors()
    {
        var onCreated = Join(member => member.Kind.OnCreated);
        var assignments = Join(member => member.IsParameter ? "this.@ = @;" : "");
        var empty = $"State() {{ {onCreated} }}";
        var full = $"public State({Parameters}) {{ this.Name = Name; {assignments} {onCreated} }}";
        return state.Constructor switch
        {
            Constructor.None => $"public {empty}",
            Constructor.Parameters => $"{full} [Id(9)] public string Name {{ get; private set; }}",
            Constructor.JsonConstructor => $"public {empty} [JsonConstructor] {full} [Id(9)] public string Name {{ get; }}",
            Constructor.PrivateEmpty => $"private {empty} {full} [Id(9)] public string Name {{ get; set; }}",
            _ => "",
        };
    }

    private IEnumerable<string> PrintCase()
    {
        var (holder, value, states) = PrintNesting();
        var root = state.Nesting == Nesting.Root ? "State" : "Root";
        yield return holder;
        yield return "public static class Case {";
        yield return "    static State Changed() => State.New().Change();";
        yield return $"    public static {root} Create() => {value};";
        yield return $"    public static string Observe({root} root, int position, bool isRead) {{";
        yield return $"        State[] states = [{states}];";
        yield return "        var seen = states[0].Observe(position, isRead);";
        yield return "        for (var i = 1; i < states.Length; i++) seen += \" & \" + states[i].Observe(position, isRead);";
        yield return "        return seen; } }";
    }

    /// <returns>The type around the class, the stored value, and the objects of the class in that value.</returns>
    private (string Holder, string Value, string States) PrintNesting()
    {
        const string Assigned = "new() { Inner = Changed() }";
        const string Boxed = "new() { Inner = new() { Item = Changed() } }";
        const string Box = " public struct Box { [Id(0)] public State Item { get; set; } }";
        const string Both = "new() { Inner = [Changed(), State.New()] }";
        var passed = ListParameters("Name", _ => "@");
        return state.Nesting switch
        {
            Nesting.Root => ("", "Changed()", "root"),
            Nesting.Base => ($"public {Keyword} Root : State {{ public Root({Parameters}) : base({passed}) {{ }} }}",
                "(Root)Changed()", "root"),
            Nesting.Class => (Holder("State?"), Assigned, "root.Inner"),
            Nesting.Initial => (Holder("State", "State.New()"), Assigned, "root.Inner"),
            Nesting.Private => ("public class Root { [Id(0)] public State? Inner { get; private set; } "
                + "public static Root Of(State inner) => new() { Inner = inner }; }", "Root.Of(Changed())", "root.Inner"),
            Nesting.Record => ("public record Root(State Inner);", "new(Changed())", "root.Inner"),
            Nesting.List => (Holder("List<State>", "[]"), Both, ".. root.Inner"),
            Nesting.Dictionary => (Holder("Dictionary<int, State>", "[]"),
                "new() { Inner = { [1] = State.New(), [2] = Changed() } }", "root.Inner[1], root.Inner[2]"),
            Nesting.Set => (Holder("HashSet<State>", "[]"), Both, ".. root.Inner"),
            Nesting.Struct => (Holder("Box") + Box, Boxed, "root.Inner.Item"),
            Nesting.NullableStruct => (Holder("Box?") + Box, Boxed, "root.Inner.Value.Item"),
            _ => (Holder("State[]"), "new() { Inner = [.. Enumerable.Repeat(Changed(), 2)] }",
                "ReferenceEquals(root.Inner[0], root.Inner[1]) ? root.Inner[0] : null"),
        };

        static string Holder(string type, string initial = "default") =>
            $"public class Root {{ [Id(0)] public {type} Inner {{ get; set; }} = {initial}; }}";
    }

    private string Join(Func<Member, string> print) =>
        string.Join(' ', state.Members.Select(member => member.Expand(print(member)))).Trim();

    private string ListParameters(string name, Func<Member, string> print)
    {
        var further = state.Members.Where(member => member.IsParameter).Select(member => member.Expand(print(member)));
        return state.Constructor == Constructor.None ? "" : string.Join(", ", further.Prepend(name));
    }
}
