using System.Reflection;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.EventSourcing;
using Orleans.Metadata;
using Orleans.Replication.Data;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Model;
using Orleans.Replication.Providers.Storage.Migrations;
using Orleans.Replication.Serialization.Classes;
using Orleans.Replication.Serialization.Contracts;
using Orleans.Replication.Serialization.TypeNames;
using Orleans.Replication.Serialization.Values;
using Orleans.Runtime;
using Orleans.Serialization.Configuration;

namespace Orleans.Replication.Hosting;

/// <summary>Describes each state that a grain class of this silo keeps in a Raft provider. The silo need not be started.</summary>
internal sealed partial class DeclaredContracts(IServiceProvider services, ILoggerFactory loggers) : IDeclaredContracts
{
    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.Catalog).WithPrintableText();
    private readonly Lock _lock = new();
    private readonly ContractSet _build = new();
    private readonly Dictionary<string, ContractReader> _readers = [];

    /// <summary>Each grain type with a name of a state, also in the providers of other libraries.</summary>
    private readonly HashSet<string> _names = [];
    private List<DeclaredState>? _states;

    public int Count => States.Count;

    private List<DeclaredState> States
    {
        get
        {
            lock (_lock)
                return _states ??= FindStates();
        }
    }

    private KnownClasses Classes => field ??= new(
        services.GetRequiredService<IOptions<TypeManifestOptions>>().Value, services.GetServices<FormerTypeName>());

    private JsonExtensions Extensions => field ??= new(Classes);

    public bool HasName(StateAddress state) => States.Count > 0 && _names.Contains(state.CatalogName);

    public bool Has(StateAddress state) => States.Exists(one => one.Address == state);

    public IReadOnlyList<DeclaredContract> Describe(DescribedStates states, CancellationToken cancellationToken) =>
        Describe(States.Where(state => states == DescribedStates.All || !IsDeferred(state)), cancellationToken);

    public IReadOnlyList<DeclaredContract> DescribeGrain(string grainType, CancellationToken cancellationToken) =>
        Describe(States.Where(state => state.Address.GrainType == grainType), cancellationToken);

    /// <summary>The states of Orleans' grains and of the recipes are kept readable by their packages.</summary>
    private static bool IsOfApplication(Type grainClass) => grainClass.IsOfApplication
        && grainClass.Assembly.GetName().Name is not ("Orleans.Replication" or "Orleans.Replication.Recipes");

    /// <summary>
    /// Events of the type <c>object</c> are known from the methods <c>Apply</c> of the view. Orleans calls those, unless the
    /// grain has its own <c>TransitionState</c>.
    /// </summary>
    private static List<Type> EventsOf(DeclaredState state)
    {
        if (state.View is not { } view)
            return [];
        var transition = Array.Find(state.GrainClass.GetMethods(BindingFlags.Instance | BindingFlags.NonPublic),
            method => method.Name == "TransitionState");
        if (transition?.DeclaringType?.Assembly != typeof(JournaledGrain<>).Assembly || view.ContainsGenericParameters)
            return [];
        var events = from method in view.GetMethods()
                     where method is { Name: "Apply", IsGenericMethod: false } && method.GetParameters().Length == 1
                     select method.GetParameters()[0].ParameterType;
        return events.Contains(typeof(object)) ? [] : [.. events];
    }

    private List<DeclaredContract> Describe(IEnumerable<DeclaredState> states, CancellationToken cancellationToken)
    {
        List<DeclaredContract> described = [];
        lock (_lock)
        {
            foreach (var state in states)
            {
                cancellationToken.ThrowIfCancellationRequested();
                state.Contract ??= Describe(state, cancellationToken) with { GrainClass = state.GrainClass.ToString() };
                _build.States[state.Address] = state.Contract.State;
                described.Add(state.Contract);
            }
        }

        return described;
    }

    private List<DeclaredState> FindStates()
    {
        var declared = services.GetRequiredService<DeclaredStates>();
        var resolver = services.GetRequiredService<GrainTypeResolver>();
        var classes = services.GetRequiredService<IOptions<GrainTypeOptions>>().Value.Classes.Where(IsOfApplication);
        List<DeclaredState?> states = [];
        foreach (var grainClass in classes.OrderBy(one => one.FullName, StringComparer.Ordinal))
        {
            foreach (var state in declared.StatesOf(grainClass))
            {
                var grainType = resolver.GetGrainType(grainClass);
                _names.Add(new StateAddress(grainType.ToString()!, state.Name, Provider: "").CatalogName);
                if (state.Place is not (null or DataNames.Outside))
                    states.Add(FindState(grainClass, grainType, state));
            }
        }

        return [.. states.OfType<DeclaredState>().DistinctBy(state => state.Address)];
    }

    /// <returns>Null if the declaration stores nothing in its place.</returns>
    private DeclaredState? FindState(Type grainClass, GrainType grainType, Declaration declaration)
    {
        var (name, place, declared) = (declaration.Name, declaration.Place!, declaration.Declared);
        if (RecordLayout.All.FirstOrDefault(one => one.TypeIn(declared) is not null) is not { } layout)
            return null;
        var kind = DataNames.KindOf(place);
        var stored = declared.GenericTypeArguments is [_, _] both && layout.HasFixedSerializer
            ? typeof(KeyValuePair<,>).MakeGenericType(both)
            : layout.TypeIn(declared);

        // Orleans' own providers of journals and transactions wrap the state, and keep it in grain storage.
        if (layout.CatalogKind != kind && !grainClass.ContainsGenericParameters)
            stored = FindWrapper(place, new(new GrainId(grainType, default), name));
        if (stored is null)
            return null;
        var address = new StateAddress(grainType.ToString()!, name, layout.HasFixedSerializer ? layout.Kind : place);
        return new(address, place, grainClass, stored, layout.HasFixedSerializer)
        {
            View = kind == DataNames.Journals && stored == typeof(object) ? declared.GenericTypeArguments[0] : null,
        };
    }

    private ProviderValues? ValuesOf(DeclaredState state)
    {
        var (kind, provider) = DataNames.Split(state.Place);
        return state.HasFixedSerializer ? null : ProviderValues.Of(services, kind, provider);
    }

    /// <summary>True if its description runs <see cref="JsonExtensions"/>. The first answer stays.</summary>
    private bool IsDeferred(DeclaredState state)
    {
        try
        {
            return state.IsDeferred ??= ValuesOf(state) is { } values && (values.TextJsonOptions is not null || (values.JsonSettings is { } settings
                && (JsonExtensions.AreIn(settings) || Extensions.AreNamedBy([state.Stored, .. EventsOf(state)]))));
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            // The description fails in the same way, and logs that.
            state.IsDeferred = false;
            return false;
        }
    }

    private DeclaredContract Describe(DeclaredState state, CancellationToken cancellationToken)
    {
        try
        {
            var values = ValuesOf(state);
            var events = EventsOf(state);
            if ((values is null ? Binary() : ReaderOf(values, state.Place)) is not { } reader)
                return Opaque(state, state.Stored) with { OtherSerializer = values!.SerializerType };
            var type = events is []
                ? reader.Read(state.Stored, cancellationToken)
                : reader.ReadEvents(state.View!, events, cancellationToken);
            return new(_build, new(state.Address, reader.Format, reader.Naming, type) { Obstacle = reader.FindObstacle(state.Stored) }, state.Place);
        }
        catch (Exception error) when (error is not OutOfMemoryException && !cancellationToken.IsCancellationRequested)
        {
            LogOpaque(state.Address, error.Message);
            return Opaque(state, typeof(object));
        }
    }

    private DeclaredContract Opaque(DeclaredState state, Type label) =>
        new(_build, new(state.Address, StateContract.Other, StoredNaming.All, ContractReader.Opaque(label)), state.Place);

    private Type? FindWrapper(string place, StateId state)
    {
        try
        {
            return services.GetRequiredService<IStateDeclarations>().TypeOf(place, state);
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
        var (kind, name) = DataNames.Split(place);
        var suffix = $":{kind}/{StoredType.Escape(name)}";
        if (values.TextJsonOptions is { } options)
        {
            var own = (options.PropertyNameCaseInsensitive ? StateContract.TextJsonInAnyCase : StateContract.TextJson) + suffix;
            return Reader(own, () => ContractReader.ForTextJson(own, options, _build, Classes));
        }

        if (values.JsonSettings is not { } settings)
            return values.SerializerType == typeof(Storage.OrleansGrainStorageSerializer) ? Binary() : null;
        var format = StateContract.Json + (ContractReader.IsUsual(settings) ? "" : suffix);
        return Reader(format, () => ContractReader.ForJson(format, settings, _build, Classes));
    }

    private ContractReader Binary() => Reader(StateContract.Binary, () => ContractReader.ForBinary(_build, Classes));

    private ContractReader Reader(string format, Func<ContractReader> create) =>
        _readers.TryGetValue(format, out var known) ? known : _readers[format] = create();

    [LoggerMessage(Level = LogLevel.Information, Message =
        "The classes of {State} cannot be described, so no contract checks their edits. {Reason}")]
    private partial void LogOpaque(StateAddress state, string reason);

    /// <param name="Place">The name of its provider in the catalog.</param>
    /// <param name="Stored">The type that the provider serializes.</param>
    private sealed record DeclaredState(StateAddress Address, string Place, Type GrainClass, Type Stored, bool HasFixedSerializer)
    {
        /// <summary>The view of a journal whose events have the type <c>object</c>; otherwise null.</summary>
        public Type? View { get; init; }

        /// <summary>Null until that is known.</summary>
        public bool? IsDeferred { get; set; }

        /// <summary>Null until it is described.</summary>
        public DeclaredContract? Contract { get; set; }
    }
}
