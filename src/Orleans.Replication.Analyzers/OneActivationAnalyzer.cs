using System.Collections.Immutable;
using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CSharp;
using Microsoft.CodeAnalysis.CSharp.Syntax;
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
    private static readonly string[] Writes = ["WriteAsync", "OverwriteAsync", "Write"];

    /// <inheritdoc/>
    public override ImmutableArray<DiagnosticDescriptor> SupportedDiagnostics { get; } =
        [Rules.ChangeNotStored, Rules.StaleDecision];

    /// <inheritdoc/>
    public override void Initialize(AnalysisContext context)
    {
        context.ConfigureGeneratedCodeAnalysis(GeneratedCodeAnalysisFlags.None);
        context.EnableConcurrentExecution();
        context.RegisterOperationAction(CheckChange, OperationKind.ExpressionStatement);
        context.RegisterOperationAction(CheckDecision, OperationKind.Invocation);
    }

    private static void CheckChange(OperationAnalysisContext context)
    {
        var step = ((IExpressionStatementOperation)context.Operation).Operation;
        if (OperationMethodAnalyzer.TargetOf(step) is not { } target
            || (target is ILocalReferenceOperation && step is not IInvocationOperation)
            || new Copies().ReadOf(target) is not { } read)
            return;

        // The result of a read is the caller's own object. It may be filtered, and then returned or passed on.
        var isUsed = read is IInvocationOperation && RootOf(target) is ILocalReferenceOperation { Local: var local }
            && Copies.Ancestors(step).Last().Descendants().OfType<ILocalReferenceOperation>()
                .Any(use => use.Local.IsSame(local) && use.Syntax.SpanStart >= step.Syntax.Span.End);
        var isWritten = context.ContainingSymbol.ContainingType.DeclaringSyntaxReferences.Any(source =>
            source.GetSyntax().DescendantNodes().OfType<IdentifierNameSyntax>()
                .Any(name => Writes.Contains(name.Identifier.Text)));
        if (!isUsed && !isWritten)
            Report(context, Rules.ChangeNotStored, step, read.ChildOperations.First().Type);
    }

    private static void CheckDecision(OperationAnalysisContext context)
    {
        var call = (IInvocationOperation)context.Operation;
        if (context.ContainingSymbol.ContainingType.FindAttribute(Symbols.Library, "ReplicatedAttribute") is null)
            return;

        // A method of the same class may make the change. If that is wrong for every caller, it is reported there.
        var changes = call.Instance is IInstanceReferenceOperation
            ? Copies.BodiesOf(call.TargetMethod, call).SelectMany(body => body.Descendants().OfType<IInvocationOperation>())
                .Where(change => !RestsOnRead(change, change))
            : [call];
        if (changes.FirstOrDefault(change => RestsOnRead(change, call)) is { } stale)
            Report(context, Rules.StaleDecision, call, FacetOf(stale)!.Type);
    }

    private static IOperation? FacetOf(IInvocationOperation change) =>
        change.Instance ?? change.Arguments.FirstOrDefault()?.Value;

    /// <param name="change">Any call. Only one that changes a state can rest on a read.</param>
    /// <param name="site">That call itself, or a call of the method which has it.</param>
    private static bool RestsOnRead(IInvocationOperation change, IInvocationOperation site)
    {
        if (change.TargetMethod.Name is not ("ApplyAsync" or "UpdateAsync" or "OverwriteAsync" or "ClearAsync")
            || FacetOf(change)?.Type.IsOrImplements(Symbols.Library, "IReplicatedState`1") != true
            || Copies.SymbolOf(FacetOf(change)) is not { } state)
            return false;
        var lambda = change.Descendants().OfType<IAnonymousFunctionOperation>().FirstOrDefault();
        var earlier = Copies.Ancestors(site).Last().Descendants().Where(one => one.Syntax.Span.End <= site.Syntax.SpanStart);
        return change.TargetMethod.Name switch
        {
            "ClearAsync" => !change.Arguments.Any(argument => argument.Parameter?.Name == "expectedVersion")
                && earlier.Any(one => new Copies().ReadOf(one) is not null && IsFromRead(one)),
            "OverwriteAsync" => change.Arguments.Any(
                argument => argument.Parameter?.Ordinal == 1 && IsFromRead(argument.Value)),
            "UpdateAsync" => lambda is not null && !UsesParameter(lambda) && IsFromRead(lambda),
            _ => lambda?.Body.Descendants().OfType<IInvocationOperation>().FirstOrDefault() is { } call
                && ChecksNothing(call.TargetMethod)
                && (IsFromRead(lambda) || earlier.Any(IsConditionOnRead)),
        };

        bool IsConditionOnRead(IOperation value) =>
            value.Parent is IConditionalOperation choice && choice.Condition == value && IsFromRead(value);

        bool IsFromRead(IOperation value) => ArgumentsIn(value).Prepend(value).Any(one => new Copies().DependsOn(one, state));

        IEnumerable<IOperation> ArgumentsIn(IOperation value) =>
            from use in value.DescendantsAndSelf().OfType<IParameterReferenceOperation>()
            from argument in site.Arguments
            where use.Parameter.IsSame(argument.Parameter)
            select argument.Value;
    }

    private static IOperation RootOf(IOperation value) => value switch
    {
        IMemberReferenceOperation { Instance: { } owner } => RootOf(owner),
        IArrayElementReferenceOperation item => RootOf(item.ArrayReference),
        _ => value,
    };

    private static bool UsesParameter(IAnonymousFunctionOperation lambda) =>
        lambda.Descendants().OfType<IParameterReferenceOperation>()
            .Any(use => lambda.Symbol.Parameters.Any(use.Parameter.IsSame));

    /// <summary>
    /// True if the source of an operation shows that it has no condition of its own, and returns nothing to decide by.
    /// </summary>
    private static bool ChecksNothing(IMethodSymbol operation) => operation.IsOperation()
        && operation.ReturnType.SpecialType != SpecialType.System_Boolean
        && operation.DeclaringSyntaxReferences.FirstOrDefault()?.GetSyntax() is { } source
        && !source.DescendantNodes()
            .Any(node => node is IfStatementSyntax or ConditionalExpressionSyntax or ThrowStatementSyntax
            or ThrowExpressionSyntax or SwitchStatementSyntax or SwitchExpressionSyntax
            || node.IsKind(SyntaxKind.CoalesceAssignmentExpression)
            || (node is IdentifierNameSyntax { Identifier.Text: var name } && (name.StartsWith("Try", StringComparison.Ordinal)
                || name.StartsWith("Throw", StringComparison.Ordinal) || name is "Max" or "Min")));

    private static void Report(
        OperationAnalysisContext context, DiagnosticDescriptor rule, IOperation place, ITypeSymbol? facet)
    {
        var hasMethods = (facet as INamedTypeSymbol)?.TypeArguments.FirstOrDefault()?.GetMembers().OfType<IMethodSymbol>()
            .Any(method => method.IsOperation()) == true;
        context.ReportDiagnostic(Diagnostic.Create(
            rule, place.Syntax.GetLocation(), hasMethods ? rule.DefaultSeverity : DiagnosticSeverity.Info, null, null));
    }
}
