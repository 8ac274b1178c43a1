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
        [Rules.CallInRead, Rules.WrongLambda, Rules.CallOnCopy];

    /// <inheritdoc/>
    public override void Initialize(AnalysisContext context)
    {
        context.ConfigureGeneratedCodeAnalysis(GeneratedCodeAnalysisFlags.None);
        context.EnableConcurrentExecution();
        context.RegisterOperationAction(CheckCall, OperationKind.Invocation);
        context.RegisterOperationAction(CheckLambda, OperationKind.AnonymousFunction);
    }

    private static void CheckCall(OperationAnalysisContext context)
    {
        var call = (IInvocationOperation)context.Operation;
        if (!call.TargetMethod.IsOperation())
            return;
        var body = Copies.Ancestors(call).Last();
        var receivers = Copies.Ancestors(call).OfType<IAnonymousFunctionOperation>().Select(ReceiverOf);
        if (receivers.Any(method => method?.Name == "ReadAsync" && method.IsMemberOfState()))
            context.ReportDiagnostic(Diagnostic.Create(Rules.CallInRead, call.Syntax.GetLocation(), call.TargetMethod.Name));
        else if (new Copies().ReadOf(call.Instance) is not null
            && !body.Descendants().OfType<IInvocationOperation>().Any(IsWrite))
            context.ReportDiagnostic(Diagnostic.Create(Rules.CallOnCopy, call.Syntax.GetLocation(), call.TargetMethod.Name));
    }

    private static void CheckLambda(OperationAnalysisContext context)
    {
        var lambda = (IAnonymousFunctionOperation)context.Operation;
        if (ReceiverOf(lambda)?.ContainingType.Is(Symbols.Library, "OperationExtensions") != true
            || lambda.Symbol.Parameters.Length != 1)
            return;
        var body = lambda.Body.Operations.FirstOrDefault()?.ChildOperations.FirstOrDefault();
        if (body is not IInvocationOperation call || !IsState(call.Instance))
            Report(lambda, "Write exactly one call of an operation, such as 's => s.Reserve(count)', "
                + "and move other code into the method");
        else if (!call.TargetMethod.IsOperation())
            Report(call, $"Add [Operation] to '{call.TargetMethod.Name}', because the leader runs no other methods");
        else if (call.Arguments.FirstOrDefault(argument => argument.Descendants().Any(IsState)) is { } argument)
            Report(argument,
                "Move this code into the method, because the caller evaluates the arguments and does not have the state");

        bool IsState(IOperation? value) =>
            value is IParameterReferenceOperation used && used.Parameter.IsSame(lambda.Symbol.Parameters[0]);

        void Report(IOperation place, string advice) =>
            context.ReportDiagnostic(Diagnostic.Create(Rules.WrongLambda, place.Syntax.GetLocation(), advice));
    }

    /// <summary>Returns the method that gets a lambda as its argument.</summary>
    private static IMethodSymbol? ReceiverOf(IAnonymousFunctionOperation lambda) =>
        Copies.Ancestors(lambda).Skip(1)
            .FirstOrDefault(parent => parent is not (IConversionOperation or IDelegateCreationOperation))
            is IArgumentOperation { Parent: IInvocationOperation call } ? call.TargetMethod : null;

    private static bool IsWrite(IInvocationOperation call) => call.TargetMethod is var method
        && ((method.Name == "WriteAsync" && method.IsMemberOfState())
            || method.ContainingType.Is(Symbols.Library, "OverwriteExtensions")
            || (method.Name == "Write" && method.ContainingType.Is(Symbols.Library, "GroupTransaction")));
}
