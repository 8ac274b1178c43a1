using Microsoft.CodeAnalysis;

namespace Orleans.Replication.Analyzers;

/// <summary>
/// The types of a project that replication stores or sends: operations, their arguments and results, and states. A type
/// is a state if an operation uses it, or if a constructor has a parameter of type
/// <c>IReplicatedState&lt;TState&gt;</c>. The values of collections count as states.
/// </summary>
internal sealed class ReplicatedTypes
{
    private static readonly string[] Collections = ["IReplicatedDictionary`2", "IReplicatedQueue`1", "IReplicatedLog`1"];

    private readonly INamedTypeSymbol _operation;
    private readonly INamedTypeSymbol _state;
    private readonly INamedTypeSymbol _generateSerializer;
    private readonly HashSet<ISymbol> _replicated = new(SymbolEqualityComparer.Default);

    /// <summary>The types for which the application has registered its own serializer or surrogate.</summary>
    private readonly HashSet<ISymbol> _registered = new(SymbolEqualityComparer.Default);

    /// <summary>The types that are created when their record is missing. The values of collections are not.</summary>
    private readonly HashSet<ISymbol> _states = new(SymbolEqualityComparer.Default);

    private readonly HashSet<ISymbol> _activated = new(SymbolEqualityComparer.Default);
    private readonly Lazy<ILookup<ISymbol, bool>> _serialized;

    private ReplicatedTypes(INamedTypeSymbol operation, INamedTypeSymbol state, INamedTypeSymbol generateSerializer, IAssemblySymbol project)
    {
        (_operation, _state, _generateSerializer) = (operation, state, generateSerializer);
        AddTypesOf(project.GlobalNamespace);
        _serialized = new(() => Graph.Spread(_replicated.Select(type => (type, true)), TypesStoredIn));
    }

    /// <summary>Finds the types. Returns null when the project does not use replicated grains.</summary>
    public static ReplicatedTypes? Find(Compilation compilation) =>
        compilation.GetTypeByMetadataName("Orleans.Replication.IReplicatedOperation`2") is { } operation
        && compilation.GetTypeByMetadataName("Orleans.Replication.IReplicatedState`1") is { } state
        && compilation.GetTypeByMetadataName("Orleans.GenerateSerializerAttribute") is { } generateSerializer
            ? new(operation, state, generateSerializer, compilation.Assembly)
            : null;

    public bool LackSerializer(INamedTypeSymbol type) =>
        type is { TypeKind: TypeKind.Class or TypeKind.Struct, IsAbstract: false }
        && _replicated.Contains(type)
        && !_registered.Contains(type)
        && !type.GetAttributes().Any(attribute => Same(attribute.AttributeClass, _generateSerializer));

    public bool IsState(INamedTypeSymbol type) => _states.Contains(type);

    /// <summary>True for a replicated type, its base classes, and the types of its members at any depth.</summary>
    public bool IsSerialized(INamedTypeSymbol type) => _serialized.Value.Contains(type);

    /// <summary>True if the application decides how Orleans creates the objects of a type.</summary>
    public bool HasActivator(INamedTypeSymbol type) => _activated.Contains(type)
        || type.InstanceConstructors.SelectMany(constructor => constructor.GetAttributes()).Any(attribute =>
            attribute.AttributeClass?.Name is "GeneratedActivatorConstructorAttribute" or "ActivatorUtilitiesConstructorAttribute");

    private static IEnumerable<ISymbol> TypesStoredIn(ISymbol owner) =>
        owner is INamedTypeSymbol { DeclaringSyntaxReferences.IsEmpty: false, BaseType: { } parent } type
            ? type.GetMembers().OfType<IFieldSymbol>().Select(member => member.Type).Append(parent).SelectMany(PartsOf)
            : [];

    private void AddTypesOf(INamespaceOrTypeSymbol container)
    {
        var all = Graph.Reach(container, outer => outer.GetMembers().OfType<INamespaceOrTypeSymbol>());
        foreach (var type in all.OfType<INamedTypeSymbol>())
            Add(type);
    }

    private void Add(INamedTypeSymbol type)
    {
        foreach (var operation in type.AllInterfaces.Where(implemented => Same(implemented.OriginalDefinition, _operation)))
        {
            _replicated.Add(type);
            _states.Add(operation.TypeArguments[0].OriginalDefinition);
            _replicated.UnionWith(operation.TypeArguments.Select(argument => argument.OriginalDefinition));
        }

        foreach (var method in type.GetMembers().OfType<IMethodSymbol>().Where(Symbols.IsOperation))
        {
            _replicated.Add(type);
            _states.Add(type);
            _replicated.UnionWith(
                method.Parameters.Select(parameter => parameter.Type).Append(method.ReturnType).SelectMany(PartsOf));
        }

        // Keys have a codec of their own.
        foreach (var operation in type.AllInterfaces.Where(implemented => IsOurs(implemented, "IDictionaryOperation`3")))
        {
            _replicated.Add(type);
            _replicated.UnionWith(operation.TypeArguments.Skip(1).Select(argument => argument.OriginalDefinition));
        }

        foreach (var parameter in type.InstanceConstructors.SelectMany(constructor => constructor.Parameters))
            if (parameter.Type is INamedTypeSymbol injected && (Same(injected.OriginalDefinition, _state) || IsOurs(injected, Collections)))
                _replicated.Add(injected.TypeArguments.Last().OriginalDefinition);

        _states.UnionWith(
            from constructor in type.InstanceConstructors
            from parameter in constructor.Parameters
            where Same(parameter.Type.OriginalDefinition, _state)
            select ((INamedTypeSymbol)parameter.Type).TypeArguments[0].OriginalDefinition);
        _activated.UnionWith(type.AllInterfaces.Where(one => one.Is("Orleans.Serialization.Activators", "IActivator`1"))
            .Where(_ => type.FindAttribute("Orleans", "RegisterActivatorAttribute") is not null)
            .Select(activator => activator.TypeArguments[0].OriginalDefinition));

        // The attribute is [RegisterSerializer] on a codec, or [RegisterConverter] on the converter of a surrogate. The serialized type is a type argument of an interface.
        if (type.GetAttributes().Any(attribute => attribute.AttributeClass is { Name: "RegisterSerializerAttribute" or "RegisterConverterAttribute" }))
            _registered.UnionWith(type.AllInterfaces.SelectMany(implemented => implemented.TypeArguments).Select(argument => argument.OriginalDefinition));
    }

    /// <summary>Returns a type and its type arguments: <c>List</c> and <c>Line</c> for <c>List&lt;Line[]&gt;</c>.</summary>
    private static IEnumerable<ISymbol> PartsOf(ITypeSymbol type) => Graph.Reach(type, part => part switch
    {
        IArrayTypeSymbol array => [array.ElementType],
        INamedTypeSymbol named => named.TypeArguments,
        _ => [],
    }).Select(part => part.OriginalDefinition);

    private bool IsOurs(INamedTypeSymbol type, params string[] names) =>
        names.Contains(type.MetadataName) && Same(type.ContainingNamespace, _state.ContainingNamespace);

    private static bool Same(ISymbol? one, ISymbol other) => SymbolEqualityComparer.Default.Equals(one, other);
}
