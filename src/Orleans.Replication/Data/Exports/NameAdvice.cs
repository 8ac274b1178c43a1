using System.Text;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Model;
using Orleans.Runtime;

namespace Orleans.Replication.Data;

/// <summary>
/// Names the nearest known grain types or state names, after a command has found nothing under the typed ones. It reads only
/// the catalog, so its cost does not grow with the data.
/// </summary>
/// <remarks>It is never a reason to refuse. Reminders, and states that code opens by a reference, are not in the catalog.</remarks>
internal static class NameAdvice
{
    private const int MaxNames = 3;

    /// <summary>The cost of a comparison grows with the length of the typed name.</summary>
    private const int MaxComparedCharacters = 200;

    /// <inheritdoc cref="For(DataMap, StateFilter, GrainId?)"/>
    public static string For(DataMap map, EntryId entry) => For(
        map,
        new() { Provider = entry.Provider, Name = RecordLayout.Of(entry.Provider) is { HasNames: false } ? null : entry.Name },
        entry.Grain);

    /// <returns>Whole sentences; empty if the names are known, or if the catalog cannot tell.</returns>
    public static string For(DataMap map, StateFilter filter, GrainId? grain)
    {
        // The names of reminders and of durable journals are not declared.
        if (filter.Provider is { } provider && RecordLayout.Of(provider) is { SortsByGrain: false })
            return "";
        var states = map.Catalog.Entries.Where(entry => entry.GrainType.Length > 0).ToList();
        if ((grain?.Type ?? filter.GrainType) is not { } typed)
            return ForName("No grain class declares a state", filter.Name, states);

        var type = Encoding.UTF8.GetString(DataNames.WithoutArguments(typed.AsSpan()));
        if (type.StartsWith("sys.", StringComparison.Ordinal) || states.Count == 0)
            return "";
        if (states.FindAll(state => state.GrainType == type) is { Count: > 0 } own)
            return ForName($"The grain type '{type}' declares no state", filter.Name, own);

        // People know a grain by its class, and [GrainType] may give it a quite different type.
        var spellings =
            from state in states
            from spelling in state.GrainClasses.Select(WithoutNamespace).Append(state.GrainType)
            select (state.GrainType, spelling);
        return $"No state is declared for the grain type '{type}'. {Nearest("type", type, spellings)}";
    }

    private static string ForName(string subject, string? name, List<CatalogEntry> states)
    {
        var known = states.Select(state => state.StateName).Where(one => one.Length > 0).ToList();
        if (name is null || known.Count == 0 || states.Exists(state => state.StateName == name))
            return "";
        return $"{subject} '{name}'. {Nearest("name", name, known.Select(one => (one, one)))}";
    }

    /// <summary>Returns a sentence with the known names that are nearest to a typed one. There must be at least one.</summary>
    public static string Nearest(string noun, string typed, IEnumerable<(string Name, string Spelling)> known)
    {
        var compared = typed[..Math.Min(typed.Length, MaxComparedCharacters)].ToUpperInvariant();
        var ranked = known.Distinct()
            .Select(one => (one.Name, Distance: SettingNames.Distance(compared, one.Spelling.ToUpperInvariant())))
            .OrderBy(one => one.Distance).ThenBy(one => one.Name, StringComparer.Ordinal)
            .DistinctBy(one => one.Name).Take(MaxNames).ToList();

        // Beside a name that differs only by a typing error, the others would be noise.
        var best = ranked[0].Distance;
        if (best <= Math.Max(1, compared.Length / 3))
            ranked.RemoveAll(one => one.Distance > best);
        var names = NameList.Of(ranked.Select(one => one.Name));
        return ranked.Count == 1 ? $"The nearest known {noun} is {names}." : $"The nearest known {noun}s are {names}.";
    }

    private static string WithoutNamespace(string grainClass)
    {
        var name = grainClass.Split('`')[0];
        return name[(name.LastIndexOfAny(['.', '+']) + 1)..];
    }
}
