using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.Operations;

namespace Orleans.Replication.Analyzers;

/// <summary>Takes single expressions apart.</summary>
internal static class Expressions
{
    /// <summary>Returns the parameter, variable or member that an expression names.</summary>
    public static ISymbol? SymbolOf(this IOperation? value) => value.Unconverted() switch
    {
        IParameterReferenceOperation parameter => parameter.Parameter,
        IMemberReferenceOperation member => member.Member,
        ILocalReferenceOperation local => local.Local,
        _ => null,
    };

    public static IOperation? Unconverted(this IOperation? value)
    {
        while (value is IConversionOperation conversion)
            value = conversion.Operand;
        return value;
    }

    public static IOperation? Argument(this IInvocationOperation call, string parameter) =>
        call.Arguments.FirstOrDefault(argument => argument.Parameter?.Name == parameter)?.Value.Unconverted();

    /// <summary>Returns <c>a</c> for <c>a.B</c> and for <c>a[0]</c>.</summary>
    public static IOperation? Owner(this IOperation value) =>
        (value as IMemberReferenceOperation)?.Instance ?? (value as IArrayElementReferenceOperation)?.ArrayReference;

    /// <summary>Returns the variable or member that an expression starts with: <c>Lines</c> for <c>Lines[0].Count</c>.</summary>
    public static IOperation? Start(this IOperation? value) =>
        Graph.Chain(value, Owner).LastOrDefault(part => part is not IInstanceReferenceOperation);

    /// <summary>Returns an expression, and its elements at any depth if it is a tuple.</summary>
    public static IEnumerable<IOperation> Elements(this IOperation value) => Graph.Reach(
        value, part => part is ITupleOperation or IDeclarationExpressionOperation ? part.ChildOperations.AsEnumerable() : []);

    /// <summary>Returns the method that gets a lambda as its argument.</summary>
    public static IMethodSymbol? Receiver(this IAnonymousFunctionOperation lambda) =>
        Graph.Chain(lambda.Parent, part => part.Parent)
            .FirstOrDefault(parent => parent is not (IConversionOperation or IDelegateCreationOperation))
            is IArgumentOperation { Parent: IInvocationOperation call } ? call.TargetMethod : null;
}
