using System.Collections.Immutable;
using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.Diagnostics;
using Microsoft.CodeAnalysis.Operations;

namespace Orleans.Replication.Analyzers;

/// <summary>
/// Reports habits of ordinary grains that lose data with a replicated state, and that no check at run time can see.
/// </summary>
/// <remarks>
/// A finding is a warning if the state has methods as operations. Otherwise it is only a suggestion, because a program of
/// an earlier release must still compile.
/// </remarks>
[DiagnosticAnalyzer(LanguageNames.CSharp)]
public sealed class OneActivationAnalyzer : DiagnosticAnalyzer
{
    /// <inheritdoc/>
    public override ImmutableArray<DiagnosticDescriptor> SupportedDiagnostics { get; } =
        [Rules.ChangeNotStored, Rules.StaleDecision];

    /// <inheritdoc/>
    public override void Initialize(AnalysisContext context)
    {
        context.ConfigureGeneratedCodeAnalysis(GeneratedCodeAnalysisFlags.None);
        context.EnableConcurrentExecution();
        context.RegisterCompilationStartAction(start =>
        {
            var declarations = new Declarations();
            start.RegisterSemanticModelAction(model => Check(model, declarations));
        });
    }

    private static void Check(SemanticModelAnalysisContext context, Declarations declarations)
    {
        var file = new SourceFile(context.SemanticModel, context.CancellationToken);
        var copies = new Copies(file);
        if (copies.Reads.Count == 0)
            return;

        foreach (var step in file.All<IExpressionStatementOperation>().Select(statement => statement.Operation))
        {
            if (ReadChangedBy(step, file, copies) is { } read
                && file.BodyOf(step).Type is { } type && !declarations.WritesState(type))
                Report(Rules.ChangeNotStored, step, Copies.StateOf(read));
        }

        var changes = file.All<IInvocationOperation>().Select(call => ChangeOf(call, file, declarations));
        foreach (var (site, change) in new StaleDecisions(file, copies).Among(changes.OfType<UncheckedChange>()))
        {
            if (file.BodyOf(site).Type.IsReplicatedGrain())
                Report(Rules.StaleDecision, site, FacetOf(change.Call));
        }

        void Report(DiagnosticDescriptor rule, IOperation place, IOperation? facet)
        {
            var hasMethods = (facet?.Type as INamedTypeSymbol)?.TypeArguments.FirstOrDefault() is { } state
                && declarations.OperationsOf(state).Count > 0;
            context.ReportDiagnostic(Diagnostic.Create(
                rule, place.Syntax.GetLocation(), hasMethods ? rule.DefaultSeverity : DiagnosticSeverity.Info, null, null));
        }
    }

    private static IOperation? ReadChangedBy(IOperation step, SourceFile file, Copies copies)
    {
        if (OperationMethodAnalyzer.TargetOf(step) is not { } target
            || (target is ILocalReferenceOperation && step is not IInvocationOperation)
            || copies.ReadOf(target) is not { } read)
            return null;

        // The result of a read is the caller's own object. It may be filtered, and then returned or passed on.
        var isUsed = read is IInvocationOperation && target.Start() is ILocalReferenceOperation { Local: var local }
            && file.Uses[local].Last().Syntax.FullSpan.Start >= step.Syntax.FullSpan.End;
        return isUsed ? null : read;
    }

    private static IOperation? FacetOf(IInvocationOperation change) =>
        change.Instance ?? change.Arguments.FirstOrDefault()?.Value;

    private static UncheckedChange? ChangeOf(IInvocationOperation call, SourceFile file, Declarations declarations)
    {
        if (call.TargetMethod.Name is not ("ApplyAsync" or "UpdateAsync" or "OverwriteAsync" or "ClearAsync")
            || FacetOf(call)?.Type.IsOrImplements(Symbols.Library, "IReplicatedState`1") != true
            || FacetOf(call).SymbolOf() is not { } state)
            return null;
        var lambda = file.FirstIn<IAnonymousFunctionOperation>(call);
        return call.TargetMethod.Name switch
        {
            "ClearAsync" when !call.Arguments.Any(argument => argument.Parameter?.Name == "expectedVersion") =>
                new(call, state) { IsWrongAfterRead = true },
            "OverwriteAsync" =>
                new(call, state) { Value = call.Arguments.FirstOrDefault(argument => argument.Parameter?.Ordinal == 1) },
            "UpdateAsync" when lambda is not null && !lambda.Symbol.Parameters.Any(file.Uses.Contains) =>
                new(call, state) { Value = lambda },
            "ApplyAsync" when lambda is not null && file.FirstIn<IInvocationOperation>(lambda)?.TargetMethod is { } method
                && method.IsOperation() && declarations.ChecksNothing(method) =>
                new(call, state) { Value = lambda, IsWrongAfterCondition = true },
            _ => null,
        };
    }
}
