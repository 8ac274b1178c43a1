using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.Operations;

namespace Orleans.Replication.Analyzers;

/// <summary>
/// Finds the values that come from <c>Value</c> or from a read of a replicated state. It follows local variables, and the
/// methods and properties in the same file. Use one object for one question.
/// </summary>
internal sealed class Copies
{
    private readonly List<ISymbol> _followed = [];

    public static IEnumerable<IOperation> Ancestors(IOperation operation)
    {
        for (var next = operation; next is not null; next = next.Parent)
            yield return next;
    }

    /// <summary>Returns the read of which a value is the result, or a part of it; null if there is none.</summary>
    public IOperation? ReadOf(IOperation? value) => value switch
    {
        ILocalReferenceOperation => First(Sources(value), ReadOf),
        IPropertyReferenceOperation { Property: { Name: "Value" } property } when property.IsMemberOfState() => value,
        IInvocationOperation { TargetMethod: var method } when method.IsMemberOfState() =>
            method.Name.StartsWith("Read", StringComparison.Ordinal) ? value : null,
        IInvocationOperation { TargetMethod.Name: "ConfigureAwait" or "AsTask" } call => ReadOf(call.Instance),
        IInvocationOperation or IPropertyReferenceOperation { Instance: IInstanceReferenceOperation } =>
            First(Sources(value), ReadOf),
        IMemberReferenceOperation member => ReadOf(member.Instance),
        IArrayElementReferenceOperation item => ReadOf(item.ArrayReference),
        IAwaitOperation or IConversionOperation => ReadOf(value.ChildOperations.First()),
        IConditionalAccessInstanceOperation => ReadOf(Ancestors(value).OfType<IConditionalAccessOperation>().First().Operation),
        _ => null,
    };

    /// <summary>True if a value is computed from a read of this state.</summary>
    /// <param name="value">The value.</param>
    /// <param name="state">The parameter, field or property that has the state.</param>
    public bool DependsOn(IOperation value, ISymbol state) => value.DescendantsAndSelf().Any(part =>
        (new Copies().ReadOf(part) is { } read && state.IsSame(SymbolOf(read.ChildOperations.First())))
        || Sources(part).Any(source => DependsOn(source, state)));

    public static ISymbol? SymbolOf(IOperation? value) => value switch
    {
        IParameterReferenceOperation parameter => parameter.Parameter,
        IMemberReferenceOperation member => member.Member,
        ILocalReferenceOperation local => local.Local,
        IConversionOperation conversion => SymbolOf(conversion.Operand),
        _ => null,
    };

    /// <summary>Returns the bodies of a method or property, if they are in the same file as an operation.</summary>
    public static IEnumerable<IOperation> BodiesOf(ISymbol member, IOperation user) =>
        from source in member.DeclaringSyntaxReferences
        where source.SyntaxTree == user.Syntax.SyntaxTree
        from node in source.GetSyntax().DescendantNodesAndSelf()
        let body = user.SemanticModel!.GetOperation(node)
        where body is { Parent: null }
        select body;

    private static IOperation? First(IEnumerable<IOperation> values, Func<IOperation, IOperation?> find) =>
        values.Select(find).FirstOrDefault(found => found is not null);

    private static IOperation? ValueAssigned(IOperation step, ILocalSymbol local) => step switch
    {
        IVariableDeclaratorOperation declarator when declarator.Symbol.IsSame(local) => declarator.Initializer?.Value,
        ISimpleAssignmentOperation { Target: ILocalReferenceOperation target } simple when target.Local.IsSame(local) =>
            simple.Value,
        IDeconstructionAssignmentOperation parts
            when parts.Target.Descendants()
                .Any(part => part is ILocalReferenceOperation target && target.Local.IsSame(local)) => parts.Value,
        _ => null,
    };

    /// <summary>
    /// Returns what was assigned to a local variable, or what a member of the same class returns. Each only once.
    /// </summary>
    private IEnumerable<IOperation> Sources(IOperation value)
    {
        ISymbol? symbol = value switch
        {
            ILocalReferenceOperation local => local.Local,
            IInvocationOperation { Instance: IInstanceReferenceOperation } call => call.TargetMethod,
            IPropertyReferenceOperation { Instance: IInstanceReferenceOperation } property => property.Property,
            _ => null,
        };
        if (symbol is null || _followed.Any(symbol.IsSame))
            return [];
        _followed.Add(symbol);
        var sources = symbol is ILocalSymbol variable
            ? Ancestors(value).Last().Descendants().Select(step => ValueAssigned(step, variable))
            : BodiesOf(symbol, value).SelectMany(body => body.Descendants().OfType<IReturnOperation>())
                .Where(step => !Ancestors(step).OfType<IAnonymousFunctionOperation>().Any()).Select(step => step.ReturnedValue);
        return sources.OfType<IOperation>();
    }
}
