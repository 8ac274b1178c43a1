using System.Text.Json;
using Orleans.Metadata;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Storage.Migrations;

/// <summary>A state of a grain class, from its attributes or from <c>MapState</c>. Silos exchange it as JSON.</summary>
/// <param name="Type">The grain type. That of a generic class may lack its arguments.</param>
internal sealed record StateMapping(string Type, string Class, KeyKinds Keys, string StateName)
{
    /// <summary>The property of a grain class in the manifest that has its states.</summary>
    public const string Property = "replication-rows";

    /// <summary>The provider from which the grain reads, as a name of the catalog; null if its silo has none.</summary>
    public string? Place { get; init; }

    /// <summary>For a journal or a transactional state: the grain storage that Orleans uses without a special provider.</summary>
    public string? Storage { get; init; }

    public bool IsTransactional { get; init; }

    /// <summary>The key of the only grain of the class; null if there can be many.</summary>
    public string? OnlyKey { get; init; }

    /// <summary>Returns the states that the silos have published.</summary>
    public static IEnumerable<StateMapping> In(ClusterManifest manifest) =>
        manifest.Silos.Values.SelectMany(silo => silo.Grains.Values)
        .Select(grain => grain.Properties.GetValueOrDefault(Property)).OfType<string>().Distinct()
        .SelectMany(json => JsonSerializer.Deserialize<StateMapping[]>(json)!);

    public static StateMapping Of(GrainType type, Type grainClass, string stateName)
    {
        var keys = Has<IGrainWithStringKey>(KeyKinds.Text) | Has<IGrainWithGuidKey>(KeyKinds.Guid)
            | Has<IGrainWithIntegerKey>(KeyKinds.Integer) | Has<IGrainWithGuidCompoundKey>(KeyKinds.Guid | KeyKinds.Extension)
            | Has<IGrainWithIntegerCompoundKey>(KeyKinds.Integer | KeyKinds.Extension);
        return new(type.ToString()!, grainClass.ToString(), keys == KeyKinds.None ? KeyKinds.Text : keys, stateName);

        KeyKinds Has<TKey>(KeyKinds kinds) => grainClass.IsAssignableTo(typeof(TKey)) ? kinds : KeyKinds.None;
    }
}

/// <summary>The keys that the grains of a class can have.</summary>
[Flags]
internal enum KeyKinds
{
    None = 0,
    Text = 1,
    Guid = 2,
    Integer = 4,
    Extension = 8,
}

/// <summary>A state for which the old provider would read a row.</summary>
/// <param name="IsExact">False if the row does not show the whole grain id. Then the state is only one of many.</param>
internal readonly record struct RowReader(StateMapping Mapping, StateId State, bool IsExact);

/// <summary>Knows what Orleans keeps in grain storage: states, subscriptions, journals and transactional states.</summary>
internal interface IStateDeclarations
{
    /// <summary>The states of this silo's grain classes.</summary>
    IReadOnlyList<StateMapping> Own { get; }

    /// <summary>The states of all silos. Returns the same list until the silos change.</summary>
    IReadOnlyList<StateMapping> All { get; }

    /// <summary>Returns the states of one of this silo's grain types.</summary>
    IEnumerable<StateMapping> Of(GrainType type);

    /// <summary>Returns <see cref="StateMapping.Place"/> for one grain.</summary>
    string? PlaceOf(StateMapping declared, GrainId grain);

    /// <summary>Returns the type of a state's record; null if this silo does not know it.</summary>
    /// <param name="provider">The provider's name in the catalog.</param>
    Type? TypeOf(string? provider, StateId state);

    /// <summary>True if the grain's class declares the state, but only for other providers.</summary>
    bool IsElsewhere(string provider, StateId state) =>
        Of(state.Grain.Type).Where(one => one.StateName == state.Name).ToList() is [_, ..] all
        && all.TrueForAll(one => PlaceOf(one, state.Grain) != provider);
}
