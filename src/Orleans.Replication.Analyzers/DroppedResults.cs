using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.Operations;

namespace Orleans.Replication.Analyzers;

/// <summary>Finds the calls of <c>TransactAsync</c> whose caller cannot notice that nothing was committed.</summary>
internal static class DroppedResults
{
    public static IEnumerable<IInvocationOperation> Find(SourceFile file)
    {
        var cancellable = TransactionParts.FindCancellable(file);
        return
            from call in file.All<IInvocationOperation>()
            where call.TargetMethod.Name == "TransactAsync"
                && call.TargetMethod.ContainingType.IsOrImplements(Symbols.Library, "IReplicationGroup")
                && call.Arguments.Any(cancellable.Contains)
                && IsDropped(call, file)
                && !IsExpectedToThrow(call, file)
            select call;
    }

    /// <summary>False for a discard: with <c>_ =</c>, the caller states that both outcomes are right.</summary>
    private static bool IsDropped(IOperation call, SourceFile file)
    {
        var last = Graph.Chain(call, value => NextCarrier(value, file)).Last();
        if (VariableOf(last) is { } variable)
            return variable.Name != "_" && !file.Uses.Contains(variable);
        return last.Parent is IExpressionStatementOperation
            || (last.Parent is IConversionOperation conversion && conversion.Type.Is("System.Threading.Tasks", "Task"));
    }

    /// <summary>Returns the one expression to which a task or its result is passed on unread; null if there is none.</summary>
    private static IOperation? NextCarrier(IOperation value, SourceFile file)
    {
        if (VariableOf(value) is { } variable)
            return file.Uses[variable].Count() == 1 ? file.Uses[variable].First() : null;
        return value.Parent switch
        {
            IAwaitOperation or IPropertyReferenceOperation { Property.Name: "Result" } => value.Parent,
            IInvocationOperation call when OnlyWaits(call) => call,
            _ => null,
        };
    }

    private static ILocalSymbol? VariableOf(IOperation value) =>
        (value.Parent?.Parent as IVariableDeclaratorOperation)?.Symbol;

    private static bool OnlyWaits(IInvocationOperation call) => call.TargetMethod.Name
        is "ConfigureAwait" or "AsTask" or "Preserve" or "WaitAsync" or "Wait" or "GetAwaiter" or "GetResult";

    /// <summary>True in the lambda of an assertion such as <c>Assert.ThrowsAsync</c>, which fails at any result.</summary>
    private static bool IsExpectedToThrow(IOperation call, SourceFile file) =>
        file.LambdaAround(call)?.Receiver() is { } method && method.Name.StartsWith("Throw", StringComparison.Ordinal);
}
