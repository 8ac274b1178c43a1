using System.Collections.Immutable;
using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.Diagnostics;
using Microsoft.CodeAnalysis.Operations;

namespace Orleans.Replication.Analyzers;

/// <summary>Reports a variable outside the lambda of an update that keeps what a lost attempt has assigned.</summary>
[DiagnosticAnalyzer(LanguageNames.CSharp)]
public sealed class UpdateAnalyzer : DiagnosticAnalyzer
{
    /// <summary>The compiler's analysis of data flow reads the whole method for each lambda.</summary>
    private const int MaxUpdatesOfMethod = 16;

    /// <inheritdoc/>
    public override ImmutableArray<DiagnosticDescriptor> SupportedDiagnostics { get; } = [Rules.LostAttemptIsKept];

    /// <inheritdoc/>
    public override void Initialize(AnalysisContext context)
    {
        context.ConfigureGeneratedCodeAnalysis(GeneratedCodeAnalysisFlags.None);
        context.EnableConcurrentExecution();
        context.RegisterOperationBlockAction(block =>
        {
            var updates = block.OperationBlocks.SelectMany(root => root.Descendants()).OfType<IAnonymousFunctionOperation>()
                .Where(lambda => lambda.Receiver()?.ContainingType.Is(Symbols.Library, "StateUpdateExtensions") == true);
            foreach (var lambda in updates.Take(MaxUpdatesOfMethod))
                Check(block, lambda);
        });
    }

    private static void Check(OperationBlockAnalysisContext context, IAnonymousFunctionOperation lambda)
    {
        // "??=" keeps a value for the next attempt on purpose.
        var changes = (
            from step in lambda.Body.Descendants()
            where step is not ICoalesceAssignmentOperation
            from target in OperationMethodAnalyzer.TargetOf(step)?.Elements() ?? []
            where IsOutside(target.Start(), lambda)
            select (Step: step, Variable: target.Start().SymbolOf()!)).ToList();
        if (changes.Count == 0)
            return;

        // A variable is right if each attempt replaces its value. The compiler knows that only of local variables.
        HashSet<ISymbol> assigned = new(
            lambda.SemanticModel!.AnalyzeDataFlow(lambda.Body.Syntax).AlwaysAssigned, SymbolEqualityComparer.Default);
        HashSet<IOperation?> certain =
            [.. lambda.Body.Operations.TakeWhile(step => !step.DescendantsAndSelf().OfType<IReturnOperation>().Any())];
        foreach (var (step, variable) in
            changes.GroupBy(change => change.Variable, (_, all) => all.First(), SymbolEqualityComparer.Default))
        {
            if (!Replaces(step) || !(assigned.Contains(variable) || certain.Contains(step.Parent)))
                context.ReportDiagnostic(Diagnostic.Create(Rules.LostAttemptIsKept, step.Syntax.GetLocation(), variable.Name));
        }
    }

    private static bool Replaces(IOperation step) => step is ISimpleAssignmentOperation or IDeconstructionAssignmentOperation
        or IArgumentOperation { Parameter.RefKind: RefKind.Out } or IInvocationOperation { TargetMethod.Name: "Clear" };

    private static bool IsOutside(IOperation? variable, IAnonymousFunctionOperation lambda) => variable switch
    {
        IMemberReferenceOperation member =>
            member.Instance is null or IInstanceReferenceOperation { ReferenceKind: InstanceReferenceKind.ContainingTypeInstance },
        ILocalReferenceOperation or IParameterReferenceOperation =>
            !variable.SymbolOf()!.Locations.Any(place => lambda.Syntax.FullSpan.Contains(place.SourceSpan)),
        _ => false,
    };
}
