using System.Collections.Immutable;
using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.Diagnostics;
using Microsoft.CodeAnalysis.Operations;

namespace Orleans.Replication.Analyzers;

/// <summary>Reports calls of operations that compile, but store nothing or fail at run time.</summary>
[DiagnosticAnalyzer(LanguageNames.CSharp)]
public sealed class OperationCallAnalyzer : DiagnosticAnalyzer
{
    /// <inheritdoc/>
    public override ImmutableArray<DiagnosticDescriptor> SupportedDiagnostics { get; } =
        [Rules.CallInRead, Rules.WrongLambda, Rules.CallOnCopy, Rules.DefaultErasesState];

    /// <inheritdoc/>
    public override void Initialize(AnalysisContext context)
    {
        context.ConfigureGeneratedCodeAnalysis(GeneratedCodeAnalysisFlags.None);
        context.EnableConcurrentExecution();
        context.RegisterSemanticModelAction(model =>
        {
            var file = new SourceFile(model.SemanticModel, model.CancellationToken);
            CheckCalls(model, file);
            foreach (var lambda in file.All<IAnonymousFunctionOperation>())
                CheckLambda(model, file, lambda);
            foreach (var erasing in file.All<IConversionOperation>().Where(MakesResult).SelectMany(result => DefaultsIn(result.Operand)))
                model.ReportDiagnostic(Diagnostic.Create(Rules.DefaultErasesState, erasing.Syntax.GetLocation()));
        });
    }

    private static bool MakesResult(IConversionOperation conversion) =>
        conversion.OperatorMethod?.ContainingType.Is(Symbols.Library, "OperationResult`2") == true;

    /// <summary>The leader cannot tell these from <c>(0, false)</c>.</summary>
    private static IEnumerable<IOperation> DefaultsIn(IOperation tuple) => Graph.Reach(tuple, BranchesOf).OfType<IDefaultValueOperation>();

    private static IEnumerable<IOperation> BranchesOf(IOperation value) => value switch
    {
        IConversionOperation conversion => [conversion.Operand],
        IConditionalOperation { WhenFalse: { } other } choice => [choice.WhenTrue, other],
        ISwitchExpressionOperation choice => choice.Arms.Select(arm => arm.Value),
        _ => [],
    };

    private static void CheckCalls(SemanticModelAnalysisContext context, SourceFile file)
    {
        var calls = file.All<IInvocationOperation>().Where(call => call.TargetMethod.IsOperation()).ToList();
        if (calls.Count == 0)
            return;
        var copies = new Copies(file);
        var writes = file.All<IInvocationOperation>().Where(IsWrite).ToLookup(file.BodyOf);
        var inReads = Graph.Spread(
            from lambda in file.All<IAnonymousFunctionOperation>()
            where lambda.Receiver() is { Name: "ReadAsync" } method && method.IsMemberOfState()
            select ((IOperation)lambda, true),
            part => part.ChildOperations);
        foreach (var call in calls)
        {
            var rule = inReads.Contains(call) ? Rules.CallInRead
                : copies.ReadOf(call.Instance) is not null && !writes.Contains(file.BodyOf(call)) ? Rules.CallOnCopy
                : null;
            if (rule is not null)
                context.ReportDiagnostic(Diagnostic.Create(rule, call.Syntax.GetLocation(), call.TargetMethod.Name));
        }
    }

    private static void CheckLambda(SemanticModelAnalysisContext context, SourceFile file, IAnonymousFunctionOperation lambda)
    {
        if (lambda.Receiver()?.ContainingType.Is(Symbols.Library, "OperationExtensions") != true
            || lambda.Symbol.Parameters.Length != 1)
            return;
        var body = lambda.Body.Operations.FirstOrDefault()?.ChildOperations.FirstOrDefault();
        if (body is not IInvocationOperation call || !IsState(call.Instance))
            Report(lambda, "Write exactly one call of an operation, such as 's => s.Reserve(count)', "
                + "and move other code into the method");
        else if (!call.TargetMethod.IsOperation())
            Report(call, $"Add [Operation] to '{call.TargetMethod.Name}', because the leader runs no other methods");
        else if (file.Uses[lambda.Symbol.Parameters[0]].FirstOrDefault(use => use != call.Instance) is { } inner
            && call.Arguments.FirstOrDefault(one => one.Syntax.FullSpan.Contains(inner.Syntax.FullSpan)) is { } argument)
            Report(argument,
                "Move this code into the method, because the caller evaluates the arguments and does not have the state");

        bool IsState(IOperation? value) =>
            value is IParameterReferenceOperation used && used.Parameter.IsSame(lambda.Symbol.Parameters[0]);

        void Report(IOperation place, string advice) =>
            context.ReportDiagnostic(Diagnostic.Create(Rules.WrongLambda, place.Syntax.GetLocation(), advice));
    }

    private static bool IsWrite(IInvocationOperation call) => call.TargetMethod is var method
        && ((method.Name == "WriteAsync" && method.IsMemberOfState())
            || method.ContainingType.Is(Symbols.Library, "OverwriteExtensions")
            || (method.Name == "Write" && method.ContainingType.Is(Symbols.Library, "GroupTransaction")));
}
