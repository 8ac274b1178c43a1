using System.Reflection;
using Orleans.Replication.Serialization.Binary;
using Orleans.Replication.Serialization.Classes;
using Orleans.Replication.Serialization.TypeNames;
using Orleans.Serialization.Activators;
using Orleans.Serialization.Configuration;

namespace Orleans.Replication.Serialization.Contracts;

/// <summary>What a build knows of its classes beyond their declarations: their subclasses and former names.</summary>
internal sealed class KnownClasses(TypeManifestOptions manifest, IEnumerable<FormerTypeName> formerNames)
{
    private readonly ILookup<Type, string> _formerNames = formerNames.ToLookup(former => former.Type, former => former.Name);
    private readonly Dictionary<Assembly, ILookup<Type, Type>> _ofAssemblies = [];

    private ILookup<Type, Type> Serialized => field ??= ByParents(BinaryModels.SerializedIn(manifest));

    /// <summary>Returns the subclasses that have a serializer, and are neither abstract nor generic.</summary>
    public IEnumerable<Type> SubclassesOf(Type type) => Serialized[type];

    /// <summary>
    /// Like <see cref="SubclassesOf"/>, for JSON. An application that allows all types needs no attributes. Its subclasses
    /// are then searched in the assembly of the type.
    /// </summary>
    public IEnumerable<Type> JsonSubclassesOf(Type type)
    {
        if (type.IsSealed || type.Has<GenerateSerializerAttribute>() || Serialized.Contains(type))
            return Serialized[type];
        if (!_ofAssemblies.TryGetValue(type.Assembly, out var classes))
            _ofAssemblies[type.Assembly] = classes = ByParents(DeclaredTypes.TypesOf(type.Assembly).OfType<Type>());
        return classes[type];
    }

    /// <summary>True if the application creates the objects that the binary serializer fills.</summary>
    public bool HasActivator(Type type) => manifest.Activators
        .Where(activator => activator.IsOfApplication)
        .SelectMany(activator => activator.GetInterfaces())
        .Where(contract => contract.Definition == typeof(IActivator<>))
        .Any(contract => contract.GenericTypeArguments[0].HasSameMetadataDefinitionAs(type));

    public IEnumerable<string> FormerNamesOf(Type type) => _formerNames[type.Definition].Distinct();

    private static ILookup<Type, Type> ByParents(IEnumerable<Type> types) => (
        from type in types.Distinct()
        where type is { IsAbstract: false, ContainsGenericParameters: false }
        from parent in type.Levels.Skip(1).Where(level => level != typeof(object)).Concat(type.GetInterfaces())
        select (Parent: parent, Type: type)).ToLookup(pair => pair.Parent, pair => pair.Type);
}
