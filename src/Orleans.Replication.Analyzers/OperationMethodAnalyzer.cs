using System.Collections.Immutable;
using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CSharp.Syntax;
using Microsoft.CodeAnalysis.Diagnostics;
using Microsoft.CodeAnalysis.Operations;

namespace Orleans.Replication.Analyzers;

/// <summary>
/// Checks the signature and the body of each method with <c>[Operation]</c>. It does not follow calls of other methods.
/// </summary>
[DiagnosticAnalyzer(LanguageNames.CSharp)]
public sealed class OperationMethodAnalyzer : DiagnosticAnalyzer
{
    private static readonly string[] ChangingMethods =
        ["Add", "TryAdd", "Insert", "Remove", "TryRemove", "Clear", "Enqueue", "Dequeue", "TryDequeue",
            "Push", "Pop", "TryPop"];

    /// <inheritdoc/>
    public override ImmutableArray<DiagnosticDescriptor> SupportedDiagnostics { get; } =
        [Rules.WrongMethod, Rules.SideEffect, Rules.MemberNotStored];

    /// <inheritdoc/>
    public override void Initialize(AnalysisContext context)
    {
        context.ConfigureGeneratedCodeAnalysis(GeneratedCodeAnalysisFlags.None);
        context.EnableConcurrentExecution();
        context.RegisterCompilationStartAction(start => Register(start, new()));
    }

    private static void Register(CompilationStartAnalysisContext context, Declarations declarations)
    {
        context.RegisterSymbolAction(
            symbol =>
            {
                if (symbol.Symbol is IMethodSymbol method && method.IsOperation()
                    && FindProblem(method, declarations) is { } problem)
                    symbol.ReportDiagnostic(Diagnostic.Create(Rules.WrongMethod, method.Locations[0], method.Name, problem));
            },
            SymbolKind.Method);
        context.RegisterOperationBlockAction(block =>
        {
            if (block.OwningSymbol is not IMethodSymbol method || !method.IsOperation())
                return;
            foreach (var step in block.OperationBlocks.SelectMany(root => root.Descendants()))
            {
                if (Check(step, method.ContainingType, declarations) is { } found)
                    block.ReportDiagnostic(found);
            }
        });
    }

    private static string? FindProblem(IMethodSymbol method, Declarations declarations)
    {
        var (state, returned) = (method.ContainingType, method.ReturnType);
        var parts = returned.Is(Symbols.Library, "OperationResult`2") ? ((INamedTypeSymbol)returned).TypeArguments : default;
        if (HasNamesake(method, declarations))
            return "shares its name with another operation; rename it, or write [Operation(\"AnotherName\")]";
        if (method.IsStatic || method.IsGenericMethod)
            return "must not be static or generic";
        if (method.IsAsync || (parts.IsDefault ? returned : parts[1]).GetMembers("GetAwaiter").Any() || Yields(method))
            return "must not be async, return a task or use yield; for a change that needs I/O, use UpdateAsync";
        if (method.RefKind != RefKind.None || returned.IsRefLikeType
            || method.Parameters.Any(
                parameter => parameter.RefKind is not (RefKind.None or RefKind.In) || parameter.Type.IsRefLikeType))
            return "must not take or return a ref, an out or a span";

        // The state may be a class that derives from this one.
        var isRight = parts.IsDefault
            ? !Contains(returned, state) && state.FindAttribute("Orleans", "ImmutableAttribute") is null
            : parts[0].IsSame(state) || !state.IsSealed;
        return isRight ? null
            : $"must return an OperationResult<{state.Name}, TResult>, or else change a state without "
                + "[Immutable] and not return it";
    }

    private static bool HasNamesake(IMethodSymbol method, Declarations declarations)
    {
        var (name, first) = (method.OperationName()!, First(method));
        HashSet<ISymbol> overridden = new(method.AndOverridden(), SymbolEqualityComparer.Default);
        return Graph.Chain(method.ContainingType, type => type.BaseType)
            .SelectMany(type => declarations.OperationsOf(type)[name])
            .Any(other => !overridden.Contains(other) && !First(other).IsSame(first));

        static IMethodSymbol First(IMethodSymbol one) =>
            one.AndOverridden().Select(former => former.PartialDefinitionPart ?? former).Last();
    }

    private static bool Yields(IMethodSymbol method) => method.DeclaringSyntaxReferences.Any(
        source => source.GetSyntax().DescendantNodes(node => node is not LocalFunctionStatementSyntax)
            .Any(node => node is YieldStatementSyntax));

    private static bool Contains(ITypeSymbol result, ITypeSymbol state) => Graph.Reach(result, part =>
        part is INamedTypeSymbol named && (named.IsTupleType || named.Name is nameof(Tuple) or nameof(Nullable))
            ? named.TypeArguments
            : []).Any(state.IsSame);

    private static Diagnostic? Check(IOperation step, INamedTypeSymbol state, Declarations declarations)
    {
        var changed = MemberOf(TargetOf(step), state);
        var effect = step switch
        {
            IInvocationOperation { TargetMethod: var method } when Blocks(method) => "block",
            IPropertyReferenceOperation { Property: { Name: "Result" } result } when IsIn(result, "System.Threading.Tasks") =>
                "block",
            IInvocationOperation { TargetMethod.ContainingType: var type }
                when type.IsOrImplements("Orleans.Runtime", "IAddressable") => "call a grain",
            _ => changed is { IsStatic: true } ? "change a static member" : null,
        };
        return effect is not null ? Diagnostic.Create(Rules.SideEffect, step.Syntax.GetLocation(), effect)
            : changed?.ContainingType is { } owner && declarations.LostMembersOf(owner).Contains(changed.Name)
                ? Diagnostic.Create(Rules.MemberNotStored, step.Syntax.GetLocation(), changed.Name)
            : null;
    }

    private static bool IsIn(ISymbol member, string space) => member.ContainingNamespace?.ToDisplayString() == space;

    private static bool Blocks(IMethodSymbol method) => method.Name switch
    {
        "Sleep" or "Join" or "WaitOne" => IsIn(method, "System.Threading"),
        "Wait" or "WaitAll" or "WaitAny" => IsIn(method, "System.Threading") || IsIn(method, "System.Threading.Tasks"),
        "GetResult" => IsIn(method, "System.Runtime.CompilerServices"),
        _ => false,
    };

    /// <summary>Returns what a step changes: a variable, or a collection.</summary>
    internal static IOperation? TargetOf(IOperation step) => step switch
    {
        IAssignmentOperation assignment => assignment.Target,
        IIncrementOrDecrementOperation count => count.Target,
        IArgumentOperation { Parameter.RefKind: RefKind.Ref or RefKind.Out } argument => argument.Value,
        IInvocationOperation { TargetMethod: var method } call
            when (IsIn(method, "System.Collections.Generic") || IsIn(method, "System.Collections.Concurrent"))
                && ChangingMethods.Any(name => method.Name.StartsWith(name, StringComparison.Ordinal)) => call.Instance,
        _ => null,
    };

    /// <summary>
    /// Returns the static member, or the member of the state, that a target starts with: <c>Lines</c> for
    /// <c>Lines[0].Count</c>.
    /// </summary>
    private static ISymbol? MemberOf(IOperation? target, INamedTypeSymbol state) => target.Start() switch
    {
        IMemberReferenceOperation { Instance: null } shared => shared.Member,
        IMemberReferenceOperation { Instance: IInstanceReferenceOperation owner } own =>
            owner.Type.IsSame(state) ? own.Member : null,
        _ => null,
    };
}
