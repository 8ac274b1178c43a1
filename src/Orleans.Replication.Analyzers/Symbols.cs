using Microsoft.CodeAnalysis;

namespace Orleans.Replication.Analyzers;

/// <summary>Recognizes the types and attributes of Orleans and of this library by their names.</summary>
internal static class Symbols
{
    public const string Library = "Orleans.Replication";

    public static bool Is(this ITypeSymbol? type, string space, string metadataName) =>
        type?.MetadataName == metadataName && type.ContainingNamespace?.ToDisplayString() == space;

    public static bool IsOrImplements(this ITypeSymbol? type, string space, string metadataName) =>
        type is not null && (type.Is(space, metadataName) || type.AllInterfaces.Any(one => one.Is(space, metadataName)));

    public static bool IsSame(this ISymbol? one, ISymbol? other) => SymbolEqualityComparer.Default.Equals(one, other);

    public static AttributeData? FindAttribute(this ISymbol symbol, string space, string metadataName) =>
        symbol.GetAttributes().FirstOrDefault(attribute => attribute.AttributeClass.Is(space, metadataName));

    /// <summary>Returns the name by which the leader finds an operation; null if the method is not an operation.</summary>
    public static string? OperationName(this IMethodSymbol method) =>
        method.AndOverridden().Select(one => one.FindAttribute(Library, "OperationAttribute"))
            .FirstOrDefault(found => found is not null) is { } attribute
            ? attribute.ConstructorArguments.FirstOrDefault().Value as string ?? method.Name
            : null;

    public static IEnumerable<IMethodSymbol> AndOverridden(this IMethodSymbol method) =>
        Graph.Chain(method, one => one.OverriddenMethod);

    public static bool IsReplicatedGrain(this ITypeSymbol? type) =>
        type?.FindAttribute(Library, "ReplicatedAttribute") is not null;

    public static bool IsOperation(this IMethodSymbol method) => method.OperationName() is not null;

    public static bool IsMemberOfState(this ISymbol member) =>
        member.ContainingType.IsOrImplements(Library, "IReplicatedState`1");
}
