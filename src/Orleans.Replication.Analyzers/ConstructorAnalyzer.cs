using System.Collections.Immutable;
using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CSharp.Syntax;
using Microsoft.CodeAnalysis.Diagnostics;

namespace Orleans.Replication.Analyzers;

/// <summary>Reports values that vanish because Orleans creates an object without running its constructor.</summary>
[DiagnosticAnalyzer(LanguageNames.CSharp)]
public sealed class ConstructorAnalyzer : DiagnosticAnalyzer
{
    /// <inheritdoc/>
    public override ImmutableArray<DiagnosticDescriptor> SupportedDiagnostics { get; } =
        [Rules.DefaultIsSkipped, Rules.ParameterNotStored];

    /// <inheritdoc/>
    public override void Initialize(AnalysisContext context)
    {
        context.ConfigureGeneratedCodeAnalysis(GeneratedCodeAnalysisFlags.None);
        context.EnableConcurrentExecution();
        context.RegisterCompilationStartAction(start =>
        {
            var declarations = new Declarations();
            if (ReplicatedTypes.Find(start.Compilation) is { } types)
                start.RegisterSymbolAction(symbol => Check(symbol, types, declarations), SymbolKind.NamedType);
        });
    }

    private static void Check(SymbolAnalysisContext context, ReplicatedTypes types, Declarations declarations)
    {
        var type = (INamedTypeSymbol)context.Symbol;
        if (!types.IsSerialized(type) || types.HasActivator(type))
            return;
        var constructors = type.InstanceConstructors.Where(constructor => !constructor.IsImplicitlyDeclared).ToList();
        if (types.IsState(type) && !type.IsAbstract && constructors.Count > 0 && !constructors.Any(RunsForMissingState)
            && InitialValues.FindFirst(type) is { } skipped)
            context.ReportDiagnostic(Diagnostic.Create(Rules.DefaultIsSkipped, type.Locations[0], type.Name, skipped.Name));

        var lost = constructors.Where(IsPrimary).SelectMany(constructor => constructor.Parameters)
            .Where(parameter => declarations.LostMembersOf(type).Contains(Declarations.FieldOfParameter(parameter.Name)));
        foreach (var parameter in lost)
            context.ReportDiagnostic(Diagnostic.Create(Rules.ParameterNotStored, parameter.Locations[0], parameter.Name));
    }

    private static bool IsPrimary(IMethodSymbol constructor) =>
        constructor.DeclaringSyntaxReferences.Any(source => source.GetSyntax() is TypeDeclarationSyntax);

    private static bool RunsForMissingState(IMethodSymbol constructor) => constructor.Parameters.IsEmpty
        || (constructor.DeclaredAccessibility == Accessibility.Public && constructor.Parameters.All(one => one.IsOptional));
}
