using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CSharp.Syntax;

namespace Orleans.Replication.Analyzers;

/// <summary>Finds the values that an object only gets if a constructor runs.</summary>
internal static class InitialValues
{
    /// <summary>Returns a parameter or member whose declaration gives it a value that an empty object does not have.</summary>
    public static ISymbol? FindFirst(INamedTypeSymbol type)
    {
        var classes = Graph.Chain(type, one => one.BaseType).ToList();
        HashSet<string> parameters =
            [.. classes.SelectMany(one => one.InstanceConstructors).SelectMany(one => one.Parameters).Select(one => one.Name)];
        return type.InstanceConstructors.SelectMany<IMethodSymbol, ISymbol>(constructor => constructor.Parameters)
            .Concat(classes.SelectMany(one => one.GetMembers()).Where(member => !member.IsStatic))
            .FirstOrDefault(symbol => symbol.DeclaringSyntaxReferences
                .SelectMany(source => source.GetSyntax().ChildNodes().OfType<EqualsValueClauseSyntax>())
                .Any(initializer => IsOwnValue(initializer.Value)));

        bool IsOwnValue(ExpressionSyntax value) =>
            !value.DescendantNodesAndSelf().OfType<IdentifierNameSyntax>().Any(name => parameters.Contains(name.Identifier.Text))
            && ((value as PostfixUnaryExpressionSyntax)?.Operand ?? value) is not (DefaultExpressionSyntax
                or LiteralExpressionSyntax { Token: { Text: "default" } or { Value: null or false or 0 or 0L or 0f or 0d or 0m } });
    }
}
