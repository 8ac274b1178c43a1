using System.Collections.Immutable;
using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.Diagnostics;

namespace Orleans.Replication.Analyzers;

/// <summary>Reports replicated states, operations and results that Orleans cannot serialize. Without this warning, the first call of the grain would fail at run time.</summary>
[DiagnosticAnalyzer(LanguageNames.CSharp)]
public sealed class SerializerAnalyzer : DiagnosticAnalyzer
{
    private static readonly DiagnosticDescriptor Rule = new(
        "ORLREP001",
        "A replicated type has no serializer",
        "Add [GenerateSerializer] to '{0}', and [Id(0)], [Id(1)] and so on to its members, because the type is stored and sent between silos",
        "Usage",
        DiagnosticSeverity.Warning,
        isEnabledByDefault: true,
        helpLinkUri: "https://github.com/OWNER/Orleans.Replication/blob/main/docs/repair/alarms.md#a-type-cannot-be-serialized");

    /// <inheritdoc/>
    public override ImmutableArray<DiagnosticDescriptor> SupportedDiagnostics { get; } = [Rule];

    /// <inheritdoc/>
    public override void Initialize(AnalysisContext context)
    {
        context.ConfigureGeneratedCodeAnalysis(GeneratedCodeAnalysisFlags.None);
        context.EnableConcurrentExecution();
        context.RegisterCompilationStartAction(start =>
        {
            if (ReplicatedTypes.Find(start.Compilation) is not { } types)
                return;
            start.RegisterSymbolAction(
                symbol =>
                {
                    if (types.LackSerializer((INamedTypeSymbol)symbol.Symbol))
                        symbol.ReportDiagnostic(Diagnostic.Create(Rule, symbol.Symbol.Locations[0], symbol.Symbol.Name));
                },
                SymbolKind.NamedType);
        });
    }
}
