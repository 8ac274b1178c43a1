using System.Reflection;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Providers;
using Orleans.Replication.Data;
using Orleans.Replication.Groups.Catalog;
using Orleans.Serialization;

namespace Orleans.Replication.Hosting;

/// <summary>Reads from the attributes of a grain class where its states are. Chooses providers as Orleans does.</summary>
/// <param name="providers">The names in the catalog of this silo's providers that use groups.</param>
/// <param name="registered">Knows the providers of all libraries.</param>
internal sealed class GrainClaims(IReadOnlySet<string> providers, IServiceProviderIsKeyedService registered) : IProviderNames
{
    public IEnumerable<CatalogEntry> Of(Type grainClass, string grainType) =>
        from state in StatesOf(grainClass)
        where state.Place is not null
        group state by state.Name into same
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

    /// <summary>Returns the type of the parameter or base class that declares a state; null if there is none.</summary>
    public Type? FindDeclaration(Type grainClass, string place, string stateName) =>
        StatesOf(grainClass).FirstOrDefault(state => state.Place == place && state.Name == stateName).Declared;

    public string? Find<TProvider>(string kind, string? name)
    {
        var isDefault = string.IsNullOrWhiteSpace(name);
        var own = DataNames.Of(kind, isDefault ? ProviderConstants.DEFAULT_STORAGE_PROVIDER_NAME : name!);
        return providers.Contains(own) ? own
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
}
