using System.Reflection;
using Microsoft.Extensions.DependencyInjection;
using Orleans.EventSourcing;
using Orleans.Providers;
using Orleans.Replication.Groups.Catalog;
using Orleans.Runtime;
using Orleans.Serialization;
using Orleans.Storage;
using Orleans.Transactions.Abstractions;

namespace Orleans.Replication.Hosting;

/// <summary>Reads from the attributes of a grain class where its states are. Chooses providers as Orleans does.</summary>
/// <param name="providers">The names in the catalog of this silo's providers that use groups.</param>
/// <param name="registered">Knows the providers of all libraries.</param>
internal sealed class GrainClaims(IReadOnlySet<string> providers, IServiceProviderIsKeyedService registered)
{
    /// <summary>The state name that Orleans uses for <see cref="Grain{TGrainState}"/>.</summary>
    private const string DefaultStateName = "state";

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
                same.Where(state => DataNames.KindOf(state.Place!) == DataNames.States).Select(_ => typeof(Serializer).ToString()).Distinct(),
            },
        };

    /// <summary>Returns the type of the parameter or base class that declares a state; null if there is none.</summary>
    public Type? FindDeclaration(Type grainClass, string place, string stateName) =>
        StatesOf(grainClass).FirstOrDefault(state => state.Place == place && state.Name == stateName).Declared;

    /// <summary>Returns the places in which a class declares a state.</summary>
    public IEnumerable<string?> PlacesOf(Type grainClass, string stateName) =>
        StatesOf(grainClass).Where(state => state.Name == stateName).Select(state => state.Place);

    private IEnumerable<State> StatesOf(Type grainClass) => grainClass.GetConstructors()
        .SelectMany(constructor => constructor.GetParameters()).Select(OfParameter).Concat(OfBase(grainClass));

    private State OfParameter(ParameterInfo parameter) => parameter.GetCustomAttributes().OfType<IFacetMetadata>().FirstOrDefault() switch
    {
        ReplicatedStateAttribute { StateName.Length: > 0, Group.Length: > 0 } state =>
            new(state.StateName, DataNames.Of(DataNames.States, state.Group), parameter.ParameterType),
        PersistentStateAttribute state =>
            new(state.StateName is { Length: > 0 } name ? name : parameter.Name!, FindStorage(state.StorageName), parameter.ParameterType),
        TransactionalStateAttribute { StateName.Length: > 0 } state => new(
            state.StateName,
            Find<ITransactionalStateStorageFactory>(DataNames.Transactions, state.StorageName) ?? FindStorage(state.StorageName),
            parameter.ParameterType),
        _ => default,
    };

    private IEnumerable<State> OfBase(Type grainClass)
    {
        var storage = FindStorage(grainClass.GetCustomAttributes<StorageProviderAttribute>(inherit: true).FirstOrDefault()?.ProviderName);
        for (var type = grainClass.BaseType; type is not null; type = type.BaseType)
        {
            var definition = type.IsGenericType ? type.GetGenericTypeDefinition() : null;
            if (definition == typeof(Grain<>))
                yield return new(DefaultStateName, storage, type);
            if (definition != typeof(JournaledGrain<,>))
                continue;
            var name = grainClass.GetCustomAttributes<LogConsistencyProviderAttribute>(inherit: true).FirstOrDefault()?.ProviderName;

            // Without a name and a default, Orleans keeps the view in grain storage, as its other providers do.
            var journal = Find<ILogViewAdaptorFactory>(DataNames.Journals, name) ?? (name is null && storage is not null ? DataNames.Outside : null);
            yield return new("", journal, type);
            if (journal == DataNames.Outside && !grainClass.IsGenericType)
                yield return new(grainClass.FullName!, storage, type);
        }
    }

    private string? FindStorage(string? name) => Find<IGrainStorage>(DataNames.Storage, name);

    /// <returns>Null if the silo has no such provider. Then the grain cannot be activated here.</returns>
    private string? Find<TProvider>(string kind, string? name)
    {
        var isDefault = string.IsNullOrWhiteSpace(name);
        var own = DataNames.Of(kind, isDefault ? ProviderConstants.DEFAULT_STORAGE_PROVIDER_NAME : name!);
        return providers.Contains(own) ? own
            : (isDefault ? registered.IsService(typeof(TProvider)) : registered.IsKeyedService(typeof(TProvider), name)) ? DataNames.Outside
            : null;
    }

    /// <param name="Declared">The parameter's type or the base class. Its arguments are the stored types.</param>
    private readonly record struct State(string Name, string? Place, Type Declared);
}
