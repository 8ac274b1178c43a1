using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.Operations;

namespace Orleans.Replication.Analyzers;

/// <summary>
/// Finds the values that come from <c>Value</c> or from a read of a replicated state. It follows local variables, and the
/// methods and properties in the same file. Not thread-safe.
/// </summary>
internal sealed class Copies(SourceFile file)
{
    /// <summary>Calls come first: a variable that may hold their result counts as the caller's own object.</summary>
    public IReadOnlyList<IOperation> Reads { get; } =
        [.. file.All<IOperation>().Where(IsRead).OrderBy(read => read is not IInvocationOperation)];

    /// <summary>Leads from an expression, a variable or a member to those that get its value, or a part of it.</summary>
    private ILookup<object?, object> Flows => field ??= file.All<IOperation>()
        .SelectMany(step => Assignments(step).Append((From: SourceOf(step), To: step)))
        .ToLookup(flow => flow.From, flow => flow.To);

    private ILookup<object, IOperation> Origins => field ??=
        Graph.Spread(Reads.Select(read => ((object)read, read)), node => Flows[node]);

    private ILookup<object, ISymbol> States => field ??= Graph.Spread(
        from read in Reads
        let state = NameOf(StateOf(read))
        where state is not null
        select ((object)read, state),
        node => node is IOperation part ? Flows[node].Concat(SourceFile.ParentOf(part)) : Flows[node],
        SourceFile.MaxOrigins);

    private Dictionary<(Body, ISymbol), int> FirstReads => field ??=
        FirstEnds(file.All<IOperation>().Where(value => ReadOf(value) is not null));

    private Dictionary<(Body, ISymbol), int> FirstConditions => field ??=
        FirstEnds(file.All<IConditionalOperation>().Select(choice => choice.Condition));

    public static IOperation? StateOf(IOperation read) => read.ChildOperations.FirstOrDefault();

    /// <summary>Returns the parameter, variable or member that has a state. For <c>GetState(from)</c>, that is its reference.</summary>
    public static ISymbol? NameOf(IOperation? state) =>
        (state is IInvocationOperation { TargetMethod.Name: "GetState" } call ? call.Argument("state") : state).SymbolOf();

    /// <summary>Returns the read of which a value is the result, or a part of it; null if there is none.</summary>
    public IOperation? ReadOf(IOperation? value) => value is null ? null : Origins[value].FirstOrDefault();

    /// <summary>True if a value is computed from a read of the state in this parameter, variable or member.</summary>
    public bool DependsOn(IOperation value, ISymbol state) => States[value].Any(state.IsSame);

    /// <summary>True if the same method has read the state before this place.</summary>
    public bool IsAfterRead(IOperation place, ISymbol state) => IsAfter(FirstReads, place, state);

    /// <summary>True if an earlier condition of the same method depends on a read of the state.</summary>
    public bool IsAfterCondition(IOperation place, ISymbol state) => IsAfter(FirstConditions, place, state);

    private static bool IsRead(IOperation value) => value switch
    {
        IPropertyReferenceOperation { Property: { Name: "Value" } property } => property.IsMemberOfState(),
        IInvocationOperation { TargetMethod: var method } =>
            method.Name.StartsWith("Read", StringComparison.Ordinal) && method.IsMemberOfState(),
        _ => false,
    };

    private object? SourceOf(IOperation value) => value switch
    {
        _ when IsRead(value) => null,
        ILocalReferenceOperation local => local.Local,
        IInvocationOperation { TargetMethod.Name: "ConfigureAwait" or "AsTask" } call => call.Instance,
        IInvocationOperation { Instance: IInstanceReferenceOperation, TargetMethod: var method } =>
            method.IsMemberOfState() ? null : method.OriginalDefinition,
        IPropertyReferenceOperation { Instance: IInstanceReferenceOperation } own => own.Property.OriginalDefinition,
        IAwaitOperation wait => wait.Operation,
        IConversionOperation conversion => conversion.Operand,
        IConditionalAccessInstanceOperation owner => file.ValueOf(owner),
        _ => value.Owner(),
    };

    private IEnumerable<(object? From, object To)> Assignments(IOperation step) => step switch
    {
        IVariableDeclaratorOperation declarator => [(declarator.Initializer?.Value, declarator.Symbol)],
        ISimpleAssignmentOperation { Target: ILocalReferenceOperation target } simple => [(simple.Value, target.Local)],
        IDeconstructionAssignmentOperation parts => parts.Target.Elements().OfType<ILocalReferenceOperation>()
            .Select(target => ((object?)parts.Value, (object)target.Local)),
        IReturnOperation result when file.LambdaAround(step) is null && file.BodyOf(step).Member is { } member =>
            [(result.ReturnedValue, member)],
        _ => [],
    };

    /// <summary>Returns where the first of these values ends, for each method and each state that they depend on.</summary>
    private Dictionary<(Body, ISymbol), int> FirstEnds(IEnumerable<IOperation> values) => (
        from value in values
        from state in States[value]
        group value.Syntax.FullSpan.End by (file.BodyOf(value), state)).ToDictionary(ends => ends.Key, ends => ends.Min());

    private bool IsAfter(Dictionary<(Body, ISymbol), int> ends, IOperation place, ISymbol state) =>
        ends.TryGetValue((file.BodyOf(place), state), out var end) && end <= place.Syntax.FullSpan.Start;
}
