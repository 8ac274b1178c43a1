using System.Collections.Concurrent;
using System.Reflection;
using System.Text.Json;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.EventSourcing;
using Orleans.EventSourcing.LogStorage;
using Orleans.EventSourcing.StateStorage;
using Orleans.Metadata;
using Orleans.Providers;
using Orleans.Replication.Cluster.Sites;
using Orleans.Replication.Data;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Internals;
using Orleans.Replication.Providers.Storage.Migrations;
using Orleans.Runtime;
using Orleans.Storage;
using Orleans.Transactions;

namespace Orleans.Replication.Hosting;

/// <summary>Finds what Orleans keeps in grain storage for each grain class, and publishes that in the grain manifest.</summary>
internal sealed class StateDeclarations(IServiceProvider services, SystemStates system)
    : IStateDeclarations, IGrainPropertiesProvider
{
    private readonly ConcurrentDictionary<Type, List<(StateMapping State, Type Declared)>> _classes = [];
    private Tuple<ClusterManifest, IReadOnlyList<StateMapping>>? _all;

    public IReadOnlyList<StateMapping> Own => field ??=
    [
        .. services.GetRequiredService<GrainClasses>().All.SelectMany(Of).Select(one => one.State),
    ];

    public IReadOnlyList<StateMapping> All
    {
        get
        {
            var manifest = services.GetRequiredService<IClusterManifestProvider>().Current;
            if (_all is { } known && known.Item1 == manifest)
                return known.Item2;
            return (_all = new(manifest, [.. Own.Union(StateMapping.In(manifest))])).Item2;
        }
    }

    private DeclaredStates Declared => field ??= services.GetRequiredService<DeclaredStates>();

    public static void AddTo(IServiceCollection services)
    {
        StartCheck.AddTo(services, SystemStates.Check);
        services
            .AddSingleton<GrainClasses>()
            .AddSingleton<DeclaredStates>()
            .AddSingleton<SystemStates>()
            .AddSingleton<StateDeclarations>()
            .AddSingleton<IStateDeclarations>(provider => provider.GetRequiredService<StateDeclarations>())
            .AddSingleton<IGrainPropertiesProvider>(provider =>
            {
                RequireReflection();
                return provider.GetRequiredService<StateDeclarations>();
            });
    }

    public void Populate(Type grainClass, GrainType grainType, Dictionary<string, string> properties)
    {
        if (Of(grainClass) is [_, ..] states)
            properties[StateMapping.Property] = JsonSerializer.Serialize(states.Select(one => one.State));
    }

    public IEnumerable<StateMapping> Of(GrainType type) => ClassOf(type) is { } found ? Of(found).Select(one => one.State) : [];

    /// <remarks>Subscriptions are in the storage provider with the name of their stream provider, if there is one.</remarks>
    public string? PlaceOf(StateMapping declared, GrainId grain) =>
        system.FindStreamProvider(declared.Class, grain) is { } streams ? StorageOf(streams) ?? declared.Place : declared.Place;

    public Type? TypeOf(string? provider, StateId state)
    {
        if (ClassOf(state.Grain.Type) is not { } found)
            return null;
        var (mapping, declared) = Of(found).Find(one => one.State.StateName == state.Name && PlaceOf(one.State, state.Grain) == provider);
        return declared is null or { ContainsGenericParameters: true } ? null
            : mapping.IsTransactional ? typeof(TransactionalStateRecord<>).MakeGenericType(declared.GenericTypeArguments)
            : Is(DataNames.Journals, declared) ? RecordOfJournal(found, declared.GenericTypeArguments)
            : RecordLayout.Of(DataNames.Storage)!.TypeIn(declared) ?? declared;
    }

    /// <summary>
    /// Each silo writes its manifest with reflection, which trimming turns off. Generated JSON code would not be enough,
    /// because trimming also removes members that RocksDB and the checks of stored classes find by reflection.
    /// </summary>
    private static void RequireReflection()
    {
        if (JsonSerializer.IsReflectionEnabledByDefault)
            return;
        throw new ReplicationConfigurationException(
            "Orleans.Replication needs reflection, and this application has turned it off for JSON. A silo cannot be trimmed, "
            + "because trimming removes members that the library and RocksDB use. Remove PublishTrimmed, PublishAot and "
            + "JsonSerializerIsReflectionEnabledByDefault from the project. PublishReadyToRun and PublishSingleFile work.");
    }

    private static bool Is(string kind, Type declared) => RecordLayout.Of(kind)!.TypeIn(declared) is not null;

    private Type? ClassOf(GrainType type) => services.GetRequiredService<GrainClasses>().Find(type);

    private string? StorageOf(string? name) => Declared.Find<IGrainStorage>(DataNames.Storage, name);

    private List<(StateMapping State, Type Declared)> Of(Type grainClass) => _classes.GetOrAdd(grainClass, one => [.. Read(one)]);

    private IEnumerable<(StateMapping, Type)> Read(Type grainClass)
    {
        if (system.FindSubscriptionsState(grainClass) is { } state)
            yield return (Map(grainClass.Name, StorageOf(ProviderConstants.DEFAULT_PUBSUB_PROVIDER_NAME)), state);
        foreach (var (name, place, declared) in Declared.StatesOf(grainClass))
        {
            if (Is(DataNames.Storage, declared))
            {
                // Every silo has this class. With any key, it would fit each row of a database that has the state name "state".
                var only = system.IsVersionStore(grainClass)
                    ? services.GetRequiredService<IOptions<ClusterOptions>>().Value.ClusterId : null;
                yield return (Map(name, place) with { OnlyKey = only }, declared);
            }
            else if (Is(DataNames.Transactions, declared))
            {
                var storage = place is null or DataNames.Outside ? null : StorageOf(DataNames.Split(place).Name);
                yield return (Map(name, place) with { IsTransactional = true, Storage = storage }, declared);
            }
            else if (Is(DataNames.Journals, declared) && name.Length == 0)
            {
                var storage = StorageOf(grainClass.GetCustomAttributes<StorageProviderAttribute>(true).FirstOrDefault()?.ProviderName);
                yield return (Map(grainClass.FullName!, place == DataNames.Outside ? storage : place) with { Storage = storage }, declared);
            }
        }

        StateMapping Map(string name, string? place) =>
            StateMapping.Of(services.GetRequiredService<GrainTypeResolver>().GetGrainType(grainClass), grainClass, name) with { Place = place };
    }

    private Type? RecordOfJournal(Type grainClass, Type[] viewAndEvent)
    {
        var name = grainClass.GetCustomAttributes<LogConsistencyProviderAttribute>(true).FirstOrDefault()?.ProviderName;
        if (Declared.Find<ILogViewAdaptorFactory>(DataNames.Journals, name) is not (null or DataNames.Outside))
            return null;
        return services.GetKeyedService<ILogViewAdaptorFactory>(name) switch
        {
            EventSourcing.LogStorage.LogConsistencyProvider => typeof(LogStateWithMetaData<>).MakeGenericType(viewAndEvent[1]),
            EventSourcing.StateStorage.LogConsistencyProvider or null => typeof(GrainStateWithMetaData<>).MakeGenericType(viewAndEvent[0]),
            _ => null,
        };
    }
}
