using System.Reflection;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.EventSourcing;
using Orleans.Metadata;
using Orleans.Replication.Data;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.Contracts;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.TypeNames;
using Orleans.Replication.Groups.Values;
using Orleans.Replication.Providers.Storage.Moves;
using Orleans.Replication.ProviderSupport;
using Orleans.Runtime;
using Orleans.Serialization.Configuration;

namespace Orleans.Replication.Hosting;

/// <summary>Describes each state that a grain class of this silo keeps in a Raft provider. The silo need not be started.</summary>
internal sealed class DeclaredContracts : IDeclaredContracts
{
    private readonly IServiceProvider _services;
    private readonly Lazy<List<DeclaredContract>> _all;
    private readonly ContractSet _build = new();
    private readonly Dictionary<string, ContractReader> _readers = [];

    public DeclaredContracts(IServiceProvider services)
    {
        _services = services;
        _all = new(Describe);
    }

    public IReadOnlyList<DeclaredContract> All => _all.Value;

    private KnownClasses Classes => field ??= new(
        _services.GetRequiredService<IOptions<TypeManifestOptions>>().Value, _services.GetServices<FormerTypeName>());

    /// <summary>The states of Orleans' grains and of the recipes are kept readable by their packages.</summary>
    private static bool IsOfApplication(Type grainClass) => StoredMembers.IsOfApplication(grainClass)
        && grainClass.Assembly.GetName().Name is not ("Orleans.Replication" or "Orleans.Replication.Recipes");

    /// <summary>
    /// Events of the type <c>object</c> are known from the methods <c>Apply</c> of the view. Orleans calls those, unless the
    /// grain has its own <c>TransitionState</c>.
    /// </summary>
    private static List<Type> EventsOf(Type grainClass, Type view)
    {
        var transition = Array.Find(grainClass.GetMethods(BindingFlags.Instance | BindingFlags.NonPublic),
            method => method.Name == "TransitionState");
        if (transition?.DeclaringType?.Assembly != typeof(JournaledGrain<>).Assembly || view.ContainsGenericParameters)
            return [];
        var events = from method in view.GetMethods()
                     where method is { Name: "Apply", IsGenericMethod: false } && method.GetParameters().Length == 1
                     select method.GetParameters()[0].ParameterType;
        return events.Contains(typeof(object)) ? [] : [.. events];
    }

    private List<DeclaredContract> Describe()
    {
        var claims = new GrainClaims(
            _services.GetServices<ProviderClaim>().Select(provider => provider.Name).ToHashSet(),
            _services.GetRequiredService<IServiceProviderIsKeyedService>());
        var resolver = _services.GetRequiredService<GrainTypeResolver>();
        var states =
            from grainClass in _services.GetRequiredService<IOptions<GrainTypeOptions>>().Value.Classes.Where(IsOfApplication)
                .OrderBy(one => one.FullName, StringComparer.Ordinal)
            from state in claims.StatesOf(grainClass)
            where state.Place is not (null or DataNames.Outside)
            select (Class: grainClass, Type: resolver.GetGrainType(grainClass), State: state);
        List<(StateContract State, string Place)> found = [];
        foreach (var (grainClass, grainType, declaration) in states)
        {
            if (Describe(grainClass, grainType, declaration) is { } state && _build.States.TryAdd(state.Address, state))
                found.Add((state, declaration.Place!));
        }

        // A hash needs all classes of its state.
        return found.ConvertAll(one => new DeclaredContract(_build, one.State, one.Place));
    }

    /// <returns>Null if the declaration stores nothing in its place.</returns>
    private StateContract? Describe(Type grainClass, GrainType grainType, Declaration declaration)
    {
        var (name, place, declared) = (declaration.Name, declaration.Place!, declaration.Declared);
        if (RecordLayout.All.FirstOrDefault(one => one.TypeIn(declared) is not null) is not { } layout)
            return null;
        var (kind, provider) = DataNames.Split(place);
        var stored = declared.GenericTypeArguments is [_, _] both && layout.HasFixedSerializer
            ? typeof(KeyValuePair<,>).MakeGenericType(both)
            : layout.TypeIn(declared);

        // Orleans' own providers of journals and transactions wrap the state, and keep it in grain storage.
        if (layout.CatalogKind != kind && !grainClass.ContainsGenericParameters)
            stored = FindWrapper(place, new(new GrainId(grainType, default), name));
        if (stored is null)
            return null;
        var address = new StateAddress(grainType.ToString()!, name, layout.HasFixedSerializer ? layout.Kind : place);
        var reader = layout.HasFixedSerializer ? Binary() : ReaderOf(ProviderValues.Of(_services, kind, provider), place);
        if (reader is null)
            return new(address, StateContract.Other, StoredNaming.All, ContractReader.Opaque(stored));
        var view = declared.GenericTypeArguments[0];
        var type = kind == DataNames.Journals && stored == typeof(object) && EventsOf(grainClass, view) is [_, ..] events
            ? reader.ReadEvents(view, events)
            : reader.Read(stored);
        return new(address, reader.Format, reader.Naming, type);
    }

    private Type? FindWrapper(string place, StateId state)
    {
        try
        {
            return _services.GetRequiredService<IStateDeclarations>().TypeOf(place, state);
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            // Another library's provider of journals cannot be created. The first call of the grain reports that.
            return null;
        }
    }

    /// <returns>Null for a serializer of the application, also for a subclass of one of Orleans.</returns>
    private ContractReader? ReaderOf(ProviderValues values, string place)
    {
        if (values.JsonSettings is not { } settings)
            return values.SerializerType == typeof(Storage.OrleansGrainStorageSerializer) ? Binary() : null;
        var (kind, name) = DataNames.Split(place);
        var format = StateContract.Json + (JsonContractReader.IsUsual(settings) ? "" : $":{kind}/{StoredType.Escape(name)}");
        return Reader(format, () => new JsonContractReader(format, settings, _build, Classes));
    }

    private ContractReader Binary() => Reader(StateContract.Binary, () => new BinaryContractReader(_build, Classes));

    private ContractReader Reader(string format, Func<ContractReader> create) =>
        _readers.TryGetValue(format, out var known) ? known : _readers[format] = create();
}
