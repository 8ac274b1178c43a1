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
using Orleans.Replication.ProviderSupport;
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
    private readonly List<DeclaredContract> _described = [];

    /// <summary>The states that have not been described; null before the first call.</summary>
    private List<DeclaredState>? _waiting;

    public bool IsComplete
    {
        get
        {
            lock (_lock)
                return _waiting is [];
        }
    }

    private KnownClasses Classes => field ??= new(
        services.GetRequiredService<IOptions<TypeManifestOptions>>().Value, services.GetServices<FormerTypeName>());

    private JsonExtensions Extensions => field ??= new(Classes);

    public IReadOnlyList<DeclaredContract> Describe(DescribedStates states, CancellationToken cancellationToken)
    {
        lock (_lock)
        {
            _waiting ??= FindStates();
            foreach (var state in _waiting.ToList())
            {
                cancellationToken.ThrowIfCancellationRequested();
                if (TryDescribe(state, states, cancellationToken) is not { } contract)
                    continue;
                _build.States[state.Address] = contract.State;
                _described.Add(contract);
                _waiting.Remove(state);
            }

            return [.. _described];
        }
    }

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

    private List<DeclaredState> FindStates()
    {
        var claims = new GrainClaims(
            services.GetServices<ProviderClaim>().Select(provider => provider.Name).ToHashSet(),
            services.GetRequiredService<IServiceProviderIsKeyedService>());
        var resolver = services.GetRequiredService<GrainTypeResolver>();
        var states =
            from grainClass in services.GetRequiredService<IOptions<GrainTypeOptions>>().Value.Classes.Where(IsOfApplication)
                .OrderBy(one => one.FullName, StringComparer.Ordinal)
            from state in claims.StatesOf(grainClass)
            where state.Place is not (null or DataNames.Outside)
            select FindState(grainClass, resolver.GetGrainType(grainClass), state);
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

    /// <returns>Null if the state is not among these states.</returns>
    private DeclaredContract? TryDescribe(DeclaredState state, DescribedStates states, CancellationToken cancellationToken)
    {
        try
        {
            var (kind, provider) = DataNames.Split(state.Place);
            var values = state.HasFixedSerializer ? null : ProviderValues.Of(services, kind, provider);
            var events = state.View is null ? [] : EventsOf(state.GrainClass, state.View);
            var isDue = states == DescribedStates.All
                || values?.JsonSettings is not { } settings
                || (states == DescribedStates.Used && values.HasUsed(state.Stored))
                || !(state.HasExtensions ??= JsonExtensions.AreIn(settings) || Extensions.AreNamedBy([state.Stored, .. events]));
            if (!isDue)
                return null;
            if ((values is null ? Binary() : ReaderOf(values, state.Place)) is not { } reader)
                return Opaque(state, state.Stored) with { OtherSerializer = values!.SerializerType };
            var type = events is []
                ? reader.Read(state.Stored, cancellationToken)
                : reader.ReadEvents(state.View!, events, cancellationToken);
            return new(_build, new(state.Address, reader.Format, reader.Naming, type), state.Place);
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
        if (values.JsonSettings is not { } settings)
            return values.SerializerType == typeof(Storage.OrleansGrainStorageSerializer) ? Binary() : null;
        var (kind, name) = DataNames.Split(place);
        var format = StateContract.Json + (JsonContractReader.IsUsual(settings) ? "" : $":{kind}/{StoredType.Escape(name)}");
        return Reader(format, () => new JsonContractReader(format, settings, _build, Classes));
    }

    private ContractReader Binary() => Reader(StateContract.Binary, () => new BinaryContractReader(_build, Classes));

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

        /// <summary>True if its description runs <see cref="JsonExtensions"/>; null until that is known.</summary>
        public bool? HasExtensions { get; set; }
    }
}
