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
    public override ImmutableArray<DiagnosticDescriptor> SupportedDiagnostics { get; } = [Rules.CallInRead, Rules.WrongLambda, Rules.CallOnCopy];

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
        var body = Ancestors(call).Last();
        var receivers = Ancestors(call).OfType<IAnonymousFunctionOperation>().Select(ReceiverOf);
        if (receivers.Any(method => method?.Name == "ReadAsync" && method.IsMemberOfState()))
            context.ReportDiagnostic(Diagnostic.Create(Rules.CallInRead, call.Syntax.GetLocation(), call.TargetMethod.Name));
        else if (IsRead(call.Instance, body, []) && !body.Descendants().OfType<IInvocationOperation>().Any(IsWrite))
            context.ReportDiagnostic(Diagnostic.Create(Rules.CallOnCopy, call.Syntax.GetLocation(), call.TargetMethod.Name));
    }

    private static void CheckLambda(OperationAnalysisContext context)
    {
        var lambda = (IAnonymousFunctionOperation)context.Operation;
        if (ReceiverOf(lambda)?.ContainingType.Is(Symbols.Library, "OperationExtensions") != true || lambda.Symbol.Parameters.Length != 1)
            return;
        var body = lambda.Body.Operations.FirstOrDefault()?.ChildOperations.FirstOrDefault();
        if (body is not IInvocationOperation call || !IsState(call.Instance))
            Report(lambda, "Write exactly one call of an operation, such as 's => s.Reserve(count)', and move other code into the method");
        else if (!call.TargetMethod.IsOperation())
            Report(call, $"Add [Operation] to '{call.TargetMethod.Name}', because the leader runs no other methods");
        else if (call.Arguments.FirstOrDefault(argument => argument.Descendants().Any(IsState)) is { } argument)
            Report(argument, "Move this code into the method, because the caller evaluates the arguments and does not have the state");

        bool IsState(IOperation? value) => value is IParameterReferenceOperation used && used.Parameter.IsSame(lambda.Symbol.Parameters[0]);

        void Report(IOperation place, string advice) =>
            context.ReportDiagnostic(Diagnostic.Create(Rules.WrongLambda, place.Syntax.GetLocation(), advice));
    }

    private static IEnumerable<IOperation> Ancestors(IOperation operation)
    {
        for (var next = operation; next is not null; next = next.Parent)
            yield return next;
    }

    /// <summary>Returns the method that gets a lambda as its argument.</summary>
    private static IMethodSymbol? ReceiverOf(IAnonymousFunctionOperation lambda) =>
        Ancestors(lambda).Skip(1).FirstOrDefault(parent => parent is not (IConversionOperation or IDelegateCreationOperation))
            is IArgumentOperation { Parent: IInvocationOperation call } ? call.TargetMethod : null;

    private static bool IsWrite(IInvocationOperation call) => call.TargetMethod is var method
        && ((method.Name == "WriteAsync" && method.IsMemberOfState())
            || (method.Name == "Write" && method.ContainingType.Is(Symbols.Library, "GroupTransaction")));

    /// <summary>True if a value comes from <c>Value</c> or from a read, directly or through local variables.</summary>
    private static bool IsRead(IOperation? value, IOperation body, List<ILocalSymbol> followed)
    {
        if (value is ILocalReferenceOperation { Local: var local })
        {
            if (followed.Any(local.IsSame))
                return false;
            followed.Add(local);
            return body.Descendants().Any(step => IsRead(ValueAssigned(step, local), body, followed));
        }

        return value switch
        {
            IPropertyReferenceOperation { Property: { Name: "Value" } property } when property.IsMemberOfState() => true,
            IInvocationOperation { TargetMethod: var method } when method.IsMemberOfState() =>
                method.Name.StartsWith("Read", StringComparison.Ordinal),
            IInvocationOperation { TargetMethod.Name: "ConfigureAwait" or "AsTask" } call => IsRead(call.Instance, body, followed),
            IMemberReferenceOperation member => IsRead(member.Instance, body, followed),
            IAwaitOperation or IConversionOperation => IsRead(value.ChildOperations.First(), body, followed),
            IConditionalAccessInstanceOperation => IsRead(Ancestors(value).OfType<IConditionalAccessOperation>().First().Operation, body, followed),
            _ => false,
        };
    }

    private static IOperation? ValueAssigned(IOperation step, ILocalSymbol local) => step switch
    {
        IVariableDeclaratorOperation declarator when declarator.Symbol.IsSame(local) => declarator.Initializer?.Value,
        ISimpleAssignmentOperation { Target: ILocalReferenceOperation target } simple when target.Local.IsSame(local) => simple.Value,
        IDeconstructionAssignmentOperation parts
            when parts.Target.Descendants().Any(part => part is ILocalReferenceOperation target && target.Local.IsSame(local)) => parts.Value,
        _ => null,
    };
}
