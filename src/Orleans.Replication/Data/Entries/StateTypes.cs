using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Serialization.Kept;
using Orleans.Runtime;
using Orleans.Storage;

namespace Orleans.Replication.Data;

/// <summary>Reads the attributes of this silo's grain classes.</summary>
internal interface IDeclaredStates
{
    bool HasClass(GrainType grainType);

    /// <summary>Returns the class of a grain type, also one that this silo has in its program but does not host; null if it has none.</summary>
    Type? FindLoadedClass(GrainType grainType);

    GrainKeys KeysOf(GrainType grainType);

    /// <summary>Returns what a grain class declares; nothing if this silo lacks the class.</summary>
    IEnumerable<Declaration> StatesOf(GrainType grainType);

    /// <summary>Returns what a class declares, also one that this silo does not host.</summary>
    IEnumerable<Declaration> StatesOf(Type grainClass);

    /// <summary>Returns the type of the parameter or base class that declares a state; null if this silo knows none.</summary>
    Type? FindDeclaration(GrainType grainType, string place, string stateName);
}

/// <summary>Finds the <see cref="ValueFormat"/> of entries. Lives for one request.</summary>
/// <param name="services">The silo's services; null in the tool, which knows only the catalog.</param>
internal sealed class StateTypes(DataMap map, IServiceProvider? services)
{
    /// <summary>An application may use any number of state names.</summary>
    private const int MaxKept = 1024;

    private readonly Dictionary<(string Provider, GrainType Type, string Name), ValueFormat> _formats = [];

    public ValueFormat FormatOf(RecordLayout layout, EntryId entry)
    {
        if (layout.Format is { } own)
            return own;
        if (_formats.Count >= MaxKept)
            _formats.Clear();
        var key = (entry.Provider, entry.Grain.Type, entry.Name);
        return _formats.TryGetValue(key, out var known) ? known : _formats[key] = Create(layout, entry);
    }

    private ValueFormat Create(RecordLayout layout, EntryId entry)
    {
        // The records that this library keeps among those of a provider have formats of their own.
        if (entry.Grain.Type.AsSpan().StartsWith("sys."u8))
            return new(isJson: null);
        var values = services is null ? null : layout.ValuesOf(services, DataNames.Split(entry.Provider).Name);
        if (services is null || values is null)
        {
            var isBinary = layout.HasFixedSerializer
                || map.Catalog.Find(entry.Provider)?.Serializers.LastOrDefault() == typeof(OrleansGrainStorageSerializer)
                    .ToString();
            return new(isBinary ? false : null);
        }

        var place = layout.CatalogNameOf(entry.Provider);
        var declared = services.GetRequiredService<IDeclaredStates>().FindDeclaration(entry.Grain.Type, place, entry.Name);

        // The contract of a replicated state does not name its group.
        var state = new KeptState(entry.Grain, entry.Name, DataNames.KindOf(place) == DataNames.States ? DataNames.States : place);
        return declared is not null && layout.TypeIn(declared) is { } type
            ? (ValueFormat)Activator.CreateInstance(typeof(ValueFormat<>).MakeGenericType(type), values, values.WritesJson(), services, state)!
            : new(values.WritesJson());
    }
}
