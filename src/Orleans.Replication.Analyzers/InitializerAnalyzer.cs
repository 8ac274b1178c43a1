using System.Collections.Immutable;
using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.Diagnostics;

namespace Orleans.Replication.Analyzers;

/// <summary>Reports initial values that Orleans skips when it reads an object. An added member then lacks its value.</summary>
[DiagnosticAnalyzer(LanguageNames.CSharp)]
public sealed class InitializerAnalyzer : DiagnosticAnalyzer
{
    /// <inheritdoc/>
    public override ImmutableArray<DiagnosticDescriptor> SupportedDiagnostics { get; } = [Rules.InitializerIsSkipped];

    /// <inheritdoc/>
    public override void Initialize(AnalysisContext context)
    {
        context.ConfigureGeneratedCodeAnalysis(GeneratedCodeAnalysisFlags.None);
        context.EnableConcurrentExecution();
        context.RegisterCompilationStartAction(start =>
        {
            if (ReplicatedTypes.Find(start.Compilation) is { } types)
                start.RegisterSymbolAction(symbol => Check(symbol, types), SymbolKind.NamedType);
        });
    }

    private static void Check(SymbolAnalysisContext context, ReplicatedTypes types)
    {
        var type = (INamedTypeSymbol)context.Symbol;
        if (type.IsAbstract || type.FindAttribute("Orleans", "GenerateSerializerAttribute") is null)
            return;
        if (RunsConstructor(type) || types.HasActivator(type) || InitialValues.FindFirst(type) is not { } skipped)
            return;
        var attribute = type.IsValueType ? " and [UseActivator]" : "";
        context.ReportDiagnostic(
            Diagnostic.Create(Rules.InitializerIsSkipped, type.Locations[0], type.Name, attribute, skipped.Name));
    }

    /// <summary>Orleans calls only a public constructor without parameters. It starts a struct as <c>default</c>.</summary>
    private static bool RunsConstructor(INamedTypeSymbol type)
    {
        var empty = type.InstanceConstructors.FirstOrDefault(constructor => constructor.Parameters.IsEmpty);
        return type.IsValueType
            ? empty is { IsImplicitlyDeclared: false } && type.FindAttribute("Orleans", "UseActivatorAttribute") is not null
            : empty is { DeclaredAccessibility: Accessibility.Public };
    }
}
