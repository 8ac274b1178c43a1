using System.Collections.Immutable;
using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.Diagnostics;

namespace Orleans.Replication.Analyzers;

/// <summary>Reports a state or a collection in the constructor of a grain that has no <c>[ReplicatedState]</c>.</summary>
[DiagnosticAnalyzer(LanguageNames.CSharp)]
public sealed class StateParameterAnalyzer : DiagnosticAnalyzer
{
    private static readonly string[] States =
        ["IReplicatedState`1", "IReplicatedDictionary`2", "IReplicatedQueue`1", "IReplicatedLog`1"];

    /// <inheritdoc/>
    public override ImmutableArray<DiagnosticDescriptor> SupportedDiagnostics { get; } = [Rules.StateNotDeclared];

    /// <inheritdoc/>
    public override void Initialize(AnalysisContext context)
    {
        context.ConfigureGeneratedCodeAnalysis(GeneratedCodeAnalysisFlags.None);
        context.EnableConcurrentExecution();
        context.RegisterSymbolAction(Check, SymbolKind.NamedType);
    }

    private static void Check(SymbolAnalysisContext context)
    {
        // A base class gets its states from the class that Orleans creates. Another attribute may inject a state too.
        if (context.Symbol is not INamedTypeSymbol { IsAbstract: false } type || !type.IsOrImplements("Orleans", "IGrain"))
            return;
        var forgotten =
            from constructor in type.InstanceConstructors
            where constructor.DeclaredAccessibility == Accessibility.Public
            from parameter in constructor.Parameters
            where parameter.GetAttributes().IsEmpty && States.Any(name => parameter.Type.Is(Symbols.Library, name))
            select parameter;
        foreach (var parameter in forgotten)
            context.ReportDiagnostic(Diagnostic.Create(Rules.StateNotDeclared, parameter.Locations[0], parameter.Name));
    }
}
