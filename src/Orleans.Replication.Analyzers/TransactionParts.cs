using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.Operations;

namespace Orleans.Replication.Analyzers;

/// <summary>Follows the conditions and steps of transactions through chains of calls, variables and parameters.</summary>
internal static class TransactionParts
{
    /// <summary>True for a method of this library that adds to a transaction, and returns the same object.</summary>
    public static bool IsPart(IInvocationOperation call) => call.Type.Is(Symbols.Library, "GroupTransaction")
        && call.TargetMethod.ContainingAssembly.IsSame(call.Type!.ContainingAssembly);

    /// <summary>Returns the expressions whose transaction can end without a commit and without an exception.</summary>
    public static HashSet<IOperation> FindCancellable(SourceFile file)
    {
        var reused = FindReusedVariables(file);
        var origins =
            from call in file.All<IInvocationOperation>()
            where IsPart(call) && CanCancel(call)
            select ((object)call, true);
        var reached = Graph.Spread(origins, Next);
        return [.. reached.Select(node => node.Key).OfType<IOperation>()];

        // A variable is a node of its own, so that its uses are listed only once.
        IEnumerable<object> Next(object node) => node switch
        {
            IOperation value => new[] { SourceOf(value), DestinationOf(value) }.OfType<object>(),
            ISymbol variable and (ILocalSymbol or IParameterSymbol) when !reused.Contains(variable) => file.Uses[variable],
            _ => [],
        };
    }

    private static bool CanCancel(IInvocationOperation part) =>
        part.TargetMethod.Name is "ApplyOrCancel" or "Require" or "RequireExists" or "RequireFirst";

    /// <summary>Returns <c>t</c> for <c>t.Apply(…)</c>.</summary>
    private static IOperation? EarlierInChain(IOperation value) =>
        value is IInvocationOperation call && IsPart(call) ? call.Instance ?? call.Argument("transaction") : null;

    private static object? SourceOf(IOperation value) => (object?)EarlierInChain(value) ?? value.SymbolOf();

    private static object? DestinationOf(IOperation value) => value.Parent switch
    {
        IInvocationOperation call when IsPart(call) => call,
        IArgumentOperation or IConversionOperation or IConditionalOperation => value.Parent,
        ISwitchExpressionArmOperation arm => arm.Parent,
        IVariableInitializerOperation { Parent: IVariableDeclaratorOperation variable } => variable.Symbol,
        ISimpleAssignmentOperation assignment => assignment.Target,
        _ => null,
    };

    /// <summary>Returns the variables that hold several transactions in turn. A part belongs to only one of these.</summary>
    private static HashSet<ISymbol> FindReusedVariables(SourceFile file)
    {
        var initialized = file.All<IVariableDeclaratorOperation>().Where(variable => variable.Initializer is not null);
        HashSet<ISymbol> filled = new(initialized.Select(variable => variable.Symbol), SymbolEqualityComparer.Default);
        HashSet<ISymbol> reused = new(SymbolEqualityComparer.Default);
        foreach (var assignment in file.All<ISimpleAssignmentOperation>())
        {
            // t = t.Apply(…) keeps the transaction.
            var start = Graph.Chain(assignment.Value, EarlierInChain).Last();
            if (assignment.Target.SymbolOf() is not { } variable || variable.IsSame(start.SymbolOf()))
                continue;
            if (variable is IParameterSymbol || !filled.Add(variable))
                reused.Add(variable);
        }

        return reused;
    }
}
