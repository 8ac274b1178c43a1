using System.Reflection;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Metadata;
using Orleans.Providers;
using Orleans.Replication.Cluster.Sites;
using Orleans.Replication.Data;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.ProviderSupport;
using Orleans.Runtime;
using Orleans.Serialization;

namespace Orleans.Replication.Hosting;

/// <summary>Reads from the attributes of a grain class where its states are. Chooses providers as Orleans does.</summary>
/// <param name="registered">Knows the providers of all libraries.</param>
internal sealed class DeclaredStates(
    GrainClasses classes, IEnumerable<ProviderClaim> providers, IServiceProviderIsKeyedService registered, GrainTypeResolver types)
    : IDeclaredStates, IProviderNames
{
    /// <summary>The names in the catalog of this silo's providers that use groups.</summary>
    private readonly HashSet<string> _providers = [.. providers.Select(provider => provider.Name)];

    public bool HasClass(GrainType grainType) => FindClass(grainType) is not null;

    public Type? FindLoadedClass(GrainType grainType) => FindClass(grainType)
        ?? (classes.Loaded.Where(one => !one.IsGenericType && types.GetGrainType(one) == grainType).ToList() is [var only] ? only : null);

    public GrainKeys KeysOf(GrainType grainType) => new(FindClass(grainType));

    public IEnumerable<Declaration> StatesOf(GrainType grainType) => FindClass(grainType) is { } found ? StatesOf(found) : [];

    public IEnumerable<CatalogEntry> ClaimsOf(Type grainClass) =>
        from state in StatesOf(grainClass)
        where state.Place is not null
        group state by state.Name into same
        let grainType = types.GetGrainType(grainClass).ToString()!
        select new CatalogEntry
        {
            Name = DataNames.Of(DataNames.Grain, DataNames.Of(grainType, same.Key)),
            Places = { same.Select(state => state.Place!).Distinct() },
            GrainType = grainType,
            StateName = same.Key,
            GrainClasses = { grainClass.ToString() },
            StateTypes = { same.SelectMany(state => state.Declared.GenericTypeArguments).Select(type => type.ToString()).Distinct() },
            Serializers =
            {
                same.Where(state => RecordLayout.Of(state.Place!) is { HasFixedSerializer: true })
                    .Select(_ => typeof(Serializer).ToString()).Distinct(),
            },
        };

    public Type? FindDeclaration(GrainType grainType, string place, string stateName) =>
        StatesOf(grainType).FirstOrDefault(state => state.Place == place && state.Name == stateName).Declared;

    public string? Find<TProvider>(string kind, string? name)
    {
        var isDefault = string.IsNullOrWhiteSpace(name);
        var own = DataNames.Of(kind, isDefault ? ProviderConstants.DEFAULT_STORAGE_PROVIDER_NAME : name!);
        return _providers.Contains(own) ? own
            : (isDefault ? registered.IsService(typeof(TProvider)) : registered.IsKeyedService(typeof(TProvider), name)) ? DataNames.Outside
            : null;
    }

    private static IEnumerable<Type> GenericBasesOf(Type grainClass)
    {
        for (var type = grainClass.BaseType; type is not null; type = type.BaseType)
        {
            if (type.IsGenericType)
                yield return type;
        }
    }

    public IEnumerable<Declaration> StatesOf(Type grainClass) => (
        from parameter in grainClass.GetConstructors().SelectMany(constructor => constructor.GetParameters())
        from facet in parameter.GetCustomAttributes().OfType<IFacetMetadata>().Take(1)
        from kind in RecordLayout.All
        select kind.DeclaredBy(parameter, facet, this)).OfType<Declaration>().Concat(
        from baseClass in GenericBasesOf(grainClass)
        from kind in RecordLayout.All
        from declared in kind.DeclaredBy(grainClass, baseClass, this)
        select declared);

    private Type? FindClass(GrainType grainType) => classes.Find(grainType) is { ContainsGenericParameters: false } found ? found : null;
}
