using System.Collections.Concurrent;
using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CSharp;
using Microsoft.CodeAnalysis.CSharp.Syntax;

namespace Orleans.Replication.Analyzers;

/// <summary>Facts that need a search of a whole type or method. Each is found once for a compilation. Thread-safe.</summary>
internal sealed class Declarations
{
    /// <summary>The operations that a type declares, by the name that silos send.</summary>
    public Func<ITypeSymbol, ILookup<string, IMethodSymbol>> OperationsOf { get; } = Once((ITypeSymbol type) =>
        type.GetMembers().OfType<IMethodSymbol>().Where(Symbols.IsOperation).ToLookup(method => method.OperationName()!));

    /// <summary>True for a class that writes a whole state somewhere.</summary>
    public Func<ITypeSymbol, bool> WritesState { get; } =
        Once((ITypeSymbol type) => NamesIn(type).Any(name => name is "WriteAsync" or "OverwriteAsync" or "Write"));

    /// <summary>
    /// True if the source of an operation shows that it has no condition of its own, and returns nothing to decide by.
    /// </summary>
    public Func<IMethodSymbol, bool> ChecksNothing { get; } = Once((IMethodSymbol operation) =>
        operation.ReturnType.SpecialType != SpecialType.System_Boolean
        && operation.DeclaringSyntaxReferences.FirstOrDefault()?.GetSyntax() is { } source
        && !source.DescendantNodes().Any(IsCheck));

    /// <summary>The names of the fields and auto-properties that Orleans' generated serializer skips, unless marked so.</summary>
    public Func<ITypeSymbol, HashSet<string>> LostMembersOf { get; } = Once<ITypeSymbol, HashSet<string>>(FindLostMembers);

    /// <summary>Returns the name of the field in which the compiler keeps a captured parameter of a primary constructor.</summary>
    public static string FieldOfParameter(string name) => $"<{name}>P";

    private static HashSet<string> FindLostMembers(ITypeSymbol type)
    {
        if (type.FindAttribute("Orleans", "GenerateSerializerAttribute") is not { } serializer
            || serializer.NamedArguments.Any(argument => argument.Key == "GenerateFieldIds"))
            return [];

        // The parameters of a record are stored without an attribute. So is a field behind a property that has one.
        var lost =
            from variable in type.GetMembers().OfType<IFieldSymbol>()
            let member = variable.AssociatedSymbol ?? variable
            where !HasId(member) && !HasId(variable) && variable.FindAttribute("System", "NonSerializedAttribute") is null
                && !member.DeclaringSyntaxReferences.Any(source => source.GetSyntax() is ParameterSyntax)
            select member.Name;
        var stored = type.GetMembers().OfType<IPropertySymbol>().Where(HasId).ToList();

        // An initializer only copies a parameter.
        var parameters = stored.Where(property => !property.DeclaringSyntaxReferences
            .Any(source => source.GetSyntax() is PropertyDeclarationSyntax { Initializer: not null }));
        return [.. lost.Except(stored.SelectMany(NamesIn)).Except(parameters.SelectMany(NamesIn).Select(FieldOfParameter))];
    }

    private static bool HasId(ISymbol member) => member.FindAttribute("Orleans", "IdAttribute") is not null;

    private static IEnumerable<string> NamesIn(ISymbol symbol) =>
        from source in symbol.DeclaringSyntaxReferences
        from name in source.GetSyntax().DescendantNodes().OfType<IdentifierNameSyntax>()
        select name.Identifier.Text;

    private static bool IsCheck(SyntaxNode node) =>
        node is IfStatementSyntax or ConditionalExpressionSyntax or ThrowStatementSyntax or ThrowExpressionSyntax
            or SwitchStatementSyntax or SwitchExpressionSyntax
        || node.IsKind(SyntaxKind.CoalesceAssignmentExpression)
        || (node is IdentifierNameSyntax { Identifier.Text: var name } && (name.StartsWith("Try", StringComparison.Ordinal)
            || name.StartsWith("Throw", StringComparison.Ordinal) || name is "Max" or "Min"));

    private static Func<TSymbol, TFact> Once<TSymbol, TFact>(Func<TSymbol, TFact> find)
        where TSymbol : ISymbol
    {
        ConcurrentDictionary<ISymbol, TFact> facts = new(SymbolEqualityComparer.Default);
        return symbol => facts.GetOrAdd(symbol, key => find((TSymbol)key));
    }
}
