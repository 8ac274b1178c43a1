using System.Collections.Concurrent;
using System.Reflection;
using System.Text.Json;
using System.Text.Json.Serialization;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Metadata;
using Orleans.Runtime;
using Orleans.Serialization.TypeSystem;

namespace Orleans.Replication.Providers.States.Checks;

/// <summary>
/// The replicated states that the grain classes of the cluster declare. Each silo publishes its own in its manifest, so a
/// client knows them without the classes. Thread-safe.
/// </summary>
/// <param name="services">The manifest is made from this object, so it cannot be a parameter.</param>
internal sealed class ClusterDeclarations(IServiceProvider services) : IGrainPropertiesProvider
{
    private const string Property = "replication-states";
    private const string Unchecked = "*";

    /// <summary>Stands for <see cref="AllowUndeclaredStatesAttribute"/>. Release 0.8.0 takes it for a state that nobody uses.</summary>
    private static readonly Declared AnyOther = new("*", ReplicationGroups.Default, "undeclared", Types: null);

    private readonly ConcurrentDictionary<Type, string?> _names = [];
    private Tuple<ClusterManifest, Dictionary<GrainType, Declared[]?>>? _known;

    private IClusterManifestProvider? Manifests => field ??= services.GetService<IClusterManifestProvider>();

    /// <summary>Returns the parameters of a grain class that are replicated states or collections.</summary>
    public static IEnumerable<(Type Facet, ReplicatedStateAttribute State)> Of(Type grainClass) =>
        from parameter in grainClass.GetConstructors().SelectMany(constructor => constructor.GetParameters())
        let state = parameter.GetCustomAttribute<ReplicatedStateAttribute>()
        where state is not null && parameter.ParameterType.IsGenericType
        select (parameter.ParameterType, state);

    /// <remarks>Every silo has the management grain. Its property shows that a class without one declares nothing.</remarks>
    public void Populate(Type grainClass, GrainType grainType, Dictionary<string, string> properties)
    {
        var all = Of(grainClass)
            .Select(one => new Declared(one.State.StateName, one.State.Group, KindOf(one.Facet), NameOf(one.Facet))
            {
                ReadLease = ReadChoices.Parse(one.State.ReadLease) ?? default,
            });
        if (grainClass.IsDefined(typeof(AllowUndeclaredStatesAttribute)))
            all = all.Append(AnyOther);
        if (grainClass.IsAssignableTo(typeof(IManagementGrain)))
            properties[Property] = Unchecked;
        else if (all.ToList() is [_, ..] declared)
            properties[Property] = JsonSerializer.Serialize(declared);
    }

    /// <summary>
    /// Returns how a reference differs from what its grain class declares; null if it fits, or the class is unknown.
    /// </summary>
    public Func<string>? FindMismatch(GrainId grain, string name, string group, Type facet)
    {
        if (Find(grain) is not { } declared)
            return null;
        foreach (var one in declared)
        {
            if ((one.Name == name && one.Group == group && Fits(one, facet)) || one == AnyOther)
                return null;
        }

        return Describe(grain, new(name, group, KindOf(facet), NameOf(facet)), declared);
    }

    /// <summary>
    /// Returns the longest read lease that a running build declares for a state; zero if there is none.
    /// </summary>
    public TimeSpan FindReadLease(GrainId grain, string name, string group)
    {
        var longest = TimeSpan.Zero;
        foreach (var one in Find(grain) ?? [])
        {
            if (one.ReadLease > longest && one.Name == name && one.Group == group)
                longest = one.ReadLease;
        }

        return longest;
    }

    /// <inheritdoc cref="IDeclaringGroup.ReferenceOf"/>
    public StateReference<TState> ReferenceOf<TState>(GrainId grain)
    {
        var declared = Find(grain) ?? throw new ReplicationConfigurationException(
            $"No running silo has published the states of the grain class '{grain.Type}'. Start a silo with that class, "
            + "or create the StateReference with the name of the state.");
        return declared.Where(one => Fits(one, typeof(IReplicatedState<TState>)))
            .DistinctBy(one => (one.Name, one.Group)).ToList() is [var only]
            ? new(grain, only.Name, only.Group)
            : throw new ReplicationConfigurationException(
                $"The grain class '{grain.Type}' does not declare exactly one state of type {typeof(TState)}. It declares "
                + $"{List(declared)}. Correct the type, or create the StateReference with the name of the state.");
    }

    private static Func<string> Describe(GrainId grain, Declared used, Declared[] declared) => () =>
        $"A write goes to {used} of {grain}, but its grain class declares {List(declared)}. So the "
        + "grain does not see what is written. "
        + "Correct the reference, or get it with group.ReferenceOf<TState>(grain). For data without "
        + "a grain, use a grain type without a class. If the write is intended, give the grain class [AllowUndeclaredStates].";

    private static string List(Declared[] declared) =>
        declared is [] ? "no replicated state" : string.Join(", ", declared.Select(one => $"{one}").Distinct());

    /// <summary>A queue and a log are the same data.</summary>
    private static string KindOf(Type facet) =>
        facet.GetGenericTypeDefinition() is var kind && kind == typeof(IReplicatedState<>) ? "state"
        : kind == typeof(IReplicatedDictionary<,>) ? "dictionary"
        : "log";

    private bool Fits(Declared declared, Type facet) =>
        declared.Kind == KindOf(facet) && (declared.Types is null || NameOf(facet) is not { } types || declared.Types == types);

    /// <summary>
    /// Returns the type arguments with their aliases; null if they depend on those of the grain, or have no name.
    /// </summary>
    private string? NameOf(Type facet) => _names.GetOrAdd(facet, static (facet, services) =>
    {
        try
        {
            return facet.ContainsGenericParameters ? null
                : string.Join(", ",
                    facet.GenericTypeArguments.Select(type => services.GetRequiredService<TypeConverter>().Format(type)));
        }
        catch (InvalidOperationException)
        {
            return null;
        }
    }, services);

    private Declared[]? Find(GrainId grain)
    {
        if (Manifests?.Current is not { } manifest)
            return null;
        if (_known is not { } known || known.Item1 != manifest)
            _known = known = new(manifest, Read(manifest));
        return known.Item2.GetValueOrDefault(
            GenericGrainType.TryParse(grain.Type, out var generic) ? generic.GetUnconstructedGrainType()
                .GrainType : grain.Type);
    }

    /// <remarks>During a rollout, a state counts if any build declares it.</remarks>
    private static Dictionary<GrainType, Declared[]?> Read(ClusterManifest manifest) => (
        from silo in manifest.AllGrainManifests
        where silo.Grains.Values.Any(grain => grain.Properties.ContainsKey(Property))
        from grain in silo.Grains
        group grain.Value.Properties.GetValueOrDefault(Property, "[]") by grain.Key).ToDictionary(
            builds => builds.Key,
            builds => builds.Contains(Unchecked) ? null
                : builds.Distinct().SelectMany(json => JsonSerializer.Deserialize<Declared[]>(json)!).Distinct().ToArray());

    /// <summary>Silos exchange it as JSON, so the names of its members must stay.</summary>
    private sealed record Declared(string Name, string Group, string Kind, string? Types)
    {
        [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
        public TimeSpan ReadLease { get; init; }

        public override string ToString() =>
            $"the {Kind} "
            + $"'{Name}'{(Types is null ? null : $" ({Types})")}{(Group == ReplicationGroups.Default ? null : $" in group '{Group}'")}";
    }
}
