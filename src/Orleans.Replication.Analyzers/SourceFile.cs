using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CSharp.Syntax;
using Microsoft.CodeAnalysis.Operations;

namespace Orleans.Replication.Analyzers;

/// <summary>The code of a method, an accessor or an initializer.</summary>
internal sealed class Body(ISymbol? member, INamedTypeSymbol? type)
{
    /// <summary>The method or property; null for the initializer of a field.</summary>
    public ISymbol? Member => member;

    public INamedTypeSymbol? Type => type;
}

/// <summary>
/// An index of the code in one file. Rules ask it instead of searching the code around each statement, so their work is
/// linear in the size of the file. Not thread-safe.
/// </summary>
internal sealed class SourceFile
{
    /// <summary>The most states, or parameters, that are followed into one value. Further ones cause no finding.</summary>
    public const int MaxOrigins = 16;

    private readonly List<IOperation> _all = [];
    private readonly Dictionary<IOperation, (Body Body, IAnonymousFunctionOperation? Lambda, IOperation? Tested)> _places = [];
    private readonly Dictionary<Type, ILookup<IOperation, IOperation>> _firsts = [];

    public SourceFile(SemanticModel model, CancellationToken cancellationToken)
    {
        foreach (var node in model.SyntaxTree.GetRoot(cancellationToken).DescendantNodesAndSelf(HasBodies))
        {
            if (model.GetOperation(node, cancellationToken) is not { Parent: null } root || _places.ContainsKey(root))
                continue;
            var member = model.GetDeclaredSymbol(node.FirstAncestorOrSelf<MemberDeclarationSyntax>() ?? node, cancellationToken);
            var type = node.FirstAncestorOrSelf<TypeDeclarationSyntax>() is { } declaration
                ? model.GetDeclaredSymbol(declaration, cancellationToken) as INamedTypeSymbol
                : member?.ContainingType;
            Add(root, new(member, type));
        }
    }

    /// <summary>The references to each variable, parameter and member, in the order of the text.</summary>
    public ILookup<ISymbol?, IOperation> Uses => field ??= _all
        .Where(one => one is not IConversionOperation && one.SymbolOf() is not null)
        .OrderBy(one => one.Syntax.FullSpan.Start)
        .ToLookup(one => one.SymbolOf(), SymbolEqualityComparer.Default);

    /// <summary>The parameters of its method that an expression contains.</summary>
    public ILookup<IOperation, IParameterSymbol> Parameters => field ??= Graph.Spread(
        from use in All<IParameterReferenceOperation>()
        where use.Parameter.ContainingSymbol.IsSame(BodyOf(use).Member)
        select ((IOperation)use, use.Parameter),
        ParentOf,
        MaxOrigins);

    public static IEnumerable<IOperation> ParentOf(IOperation part) => part.Parent is { } parent ? [parent] : [];

    /// <summary>Returns all operations of a kind, each before its parts.</summary>
    public IEnumerable<T> All<T>() => _all.OfType<T>();

    public Body BodyOf(IOperation part) => _places[part].Body;

    /// <summary>Returns the innermost lambda around an operation.</summary>
    public IAnonymousFunctionOperation? LambdaAround(IOperation part) => _places[part].Lambda;

    /// <summary>Returns <c>a</c> for the owner of <c>B</c> in <c>a?.B</c>.</summary>
    public IOperation? ValueOf(IConditionalAccessInstanceOperation owner) => _places[owner].Tested;

    /// <summary>Returns the first operation of a kind among an operation and its parts.</summary>
    public T? FirstIn<T>(IOperation whole)
        where T : class, IOperation
    {
        if (!_firsts.TryGetValue(typeof(T), out var firsts))
            _firsts[typeof(T)] = firsts = Graph.Spread(_all.Where(one => one is T).Select(one => (one, one)), ParentOf);
        return (T?)firsts[whole].FirstOrDefault();
    }

    private static bool HasBodies(SyntaxNode node) => node is CompilationUnitSyntax or BaseNamespaceDeclarationSyntax
        or TypeDeclarationSyntax or BasePropertyDeclarationSyntax or AccessorListSyntax or BaseFieldDeclarationSyntax
        or VariableDeclarationSyntax or VariableDeclaratorSyntax;

    private void Add(IOperation root, Body body)
    {
        _all.Add(root);
        _places[root] = (body, null, null);
        foreach (var part in root.Descendants())
        {
            var (_, lambda, tested) = _places[part.Parent!];
            _all.Add(part);
            _places[part] = (
                body,
                part.Parent as IAnonymousFunctionOperation ?? lambda,
                part.Parent is IConditionalAccessOperation access && access.WhenNotNull == part ? access.Operation : tested);
        }
    }
}
