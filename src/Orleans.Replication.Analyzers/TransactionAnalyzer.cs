using System.Collections.Immutable;
using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.Diagnostics;
using Microsoft.CodeAnalysis.Operations;

namespace Orleans.Replication.Analyzers;

/// <summary>Reports transactions that ignore a failed check, or rest on an outdated one.</summary>
[DiagnosticAnalyzer(LanguageNames.CSharp)]
public sealed class TransactionAnalyzer : DiagnosticAnalyzer
{
    /// <inheritdoc/>
    public override ImmutableArray<DiagnosticDescriptor> SupportedDiagnostics { get; } =
        [Rules.StaleTransaction, Rules.RefusalIsIgnored, Rules.ResultIsDropped];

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
        var parts = file.All<IInvocationOperation>().Where(TransactionParts.IsPart).ToList();
        if (parts.Count == 0)
            return;
        foreach (var step in parts.Where(step => MayBeRefusal(IgnoredResultOf(step, file))))
            Report(Rules.RefusalIsIgnored, step);

        // The arguments are not marked here, because they would cover the findings of the steps.
        foreach (var call in DroppedResults.Find(file))
            context.ReportDiagnostic(Diagnostic.Create(Rules.ResultIsDropped, call.Syntax.ChildNodes().First().GetLocation()));

        var names = new StateNames(file);
        HashSet<(Body, ISymbol)> required =
        [
            .. from part in parts
               where part.TargetMethod.Name == "Require"
               from state in names.Of(part.Argument("state"))
               select (file.BodyOf(part), state),
        ];
        var changes =
            from part in parts
            where !IsOnlyWriter(file.BodyOf(part).Type, part.Argument("state"))
            from state in names.Of(part.Argument("state"))
            where !required.Contains((file.BodyOf(part), state))
            select ChangeOf(part, state, file, declarations);
        foreach (var (site, _) in new StaleDecisions(file, new(file)).Among(changes.OfType<UncheckedChange>()))
            Report(Rules.StaleTransaction, site);

        // Only the arguments are marked, because a call in a chain also contains all earlier steps.
        void Report(DiagnosticDescriptor rule, IOperation call) => context.ReportDiagnostic(
            Diagnostic.Create(rule, (call.Syntax.ChildNodes().LastOrDefault() ?? call.Syntax).GetLocation()));
    }

    /// <summary>The rule of <c>GroupTransaction.Apply</c>. A type parameter is only known at run time.</summary>
    private static bool MayBeRefusal(ITypeSymbol? type) =>
        type is { TypeKind: not (TypeKind.TypeParameter or TypeKind.Error) }
        && type.SpecialType is not (SpecialType.System_Void or SpecialType.System_Boolean)
        && !type.Is("System", "ValueTuple")
        && (type.SpecialType == SpecialType.System_Char || !type.IsOrImplements("System.Numerics", "INumberBase`1"));

    /// <summary>Returns the result type of an <c>Apply</c> whose result is not taken; null for any other part.</summary>
    private static ITypeSymbol? IgnoredResultOf(IInvocationOperation step, SourceFile file)
    {
        if (step.TargetMethod.Name != "Apply" || step.Argument("step") is not null)
            return null;
        var result = step.Argument("call") is null ? step.TargetMethod.TypeArguments.Last() : MethodOf(step, file)?.ReturnType;
        if (result.Is(Symbols.Library, "OperationResult`2"))
            result = ((INamedTypeSymbol)result!).TypeArguments[1];
        return result;
    }

    /// <summary>Returns the method that a step runs on the leader.</summary>
    private static IMethodSymbol? MethodOf(IInvocationOperation step, SourceFile file) => step.Argument("call") is { } lambda
        ? file.FirstIn<IInvocationOperation>(lambda)?.TargetMethod
        : step.Argument("operation")?.Type?.GetMembers("Apply").FirstOrDefault() as IMethodSymbol;

    /// <summary>True for the own state of a grain that has one activation, and runs one call at a time.</summary>
    private static bool IsOnlyWriter(ITypeSymbol? caller, IOperation? state) =>
        state is IPropertyReferenceOperation { Property.Name: "Reference", Instance: not ILocalReferenceOperation }
        && caller.IsOrImplements("Orleans", "IGrainBase") && !caller.IsReplicatedGrain()
        && caller!.FindAttribute("Orleans.Concurrency", "ReentrantAttribute") is null;

    private static UncheckedChange? ChangeOf(
        IInvocationOperation step, ISymbol state, SourceFile file, Declarations declarations) => step.TargetMethod.Name switch
        {
            "Clear" => new(step, state) { IsWrongAfterRead = true },
            "Write" => new(step, state) { Value = step.Argument("value") },
            "Apply" when MethodOf(step, file) is { IsAbstract: false } method && declarations.ChecksNothing(method) =>
                new(step, state) { Value = step.Argument("call") ?? step.Argument("operation"), IsWrongAfterCondition = true },
            _ => null,
        };

    /// <summary>Connects a state with its reference, as in <c>var wallet = group.GetState(from)</c>.</summary>
    private sealed class StateNames
    {
        private readonly ILookup<ISymbol, ISymbol> _others;

        public StateNames(SourceFile file) => _others = (
            from variable in file.All<IVariableDeclaratorOperation>()
            let source = NameIn(variable.Initializer?.Value)
            where source is not null
            from pair in new (ISymbol One, ISymbol Other)[] { (variable.Symbol, source), (source, variable.Symbol) }
            select pair).ToLookup(pair => pair.One, pair => pair.Other, (IEqualityComparer<ISymbol>)SymbolEqualityComparer.Default);

        /// <summary>Returns the parameters, variables and members that stand for the state of a reference.</summary>
        public IEnumerable<ISymbol> Of(IOperation? reference) =>
            NameIn(reference) is { } name ? _others[name].Take(SourceFile.MaxOrigins).Prepend(name) : [];

        private static ISymbol? NameIn(IOperation? value) =>
            Copies.NameOf(value is IPropertyReferenceOperation { Property.Name: "Reference" } own ? own.Instance : value);
    }
}
