using System.Reflection;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Groups.Catalog;
using Orleans.Runtime;

namespace Orleans.Replication.Data;

/// <summary>A table whose rows this silo can give.</summary>
internal sealed record ReadableTable(StateSource Source, Type StateType, DataProvider Provider)
{
    public StateDecoder OpenDecoder(IServiceProvider services) =>
        (StateDecoder)typeof(RecordLayout).GetMethod(nameof(RecordLayout.OpenDecoder))!.MakeGenericMethod(StateType)
            .Invoke(Source.Layout, BindingFlags.DoNotWrapExceptions, binder: null, [Source, services], culture: null)!;
}

/// <summary>
/// Finds the tables of <c>orleans-replication sql</c>. The catalog has their names, so each silo lists the same tables. The columns come
/// from this silo's classes. Lives for one request.
/// </summary>
internal sealed class StateTables(DataMap map, IDeclaredStates declared, IServiceProvider services)
{
    public IEnumerable<StateTable> List(bool withColumns)
    {
        var states = map.Catalog.Entries
            .Where(entry => entry is { GrainType.Length: > 0, StateName.Length: > 0 })
            .Where(entry => !entry.GrainType.StartsWith("sys.", StringComparison.Ordinal))
            .OrderBy(entry => entry.GrainType, StringComparer.Ordinal).ThenBy(entry => entry.StateName, StringComparer.Ordinal);
        foreach (var entry in states)
        {
            var table = new StateTable { GrainType = entry.GrainType, StateName = entry.StateName };
            if (Open(table) is { } readable && withColumns)
                table.Columns.AddRange(StateRows.Open(readable.Source, readable.StateType, services).CreateColumns());
            yield return table;
        }
    }

    /// <returns>Null if this silo cannot give the rows. The table then has a <see cref="StateTable.Problem"/>.</returns>
    public ReadableTable? Open(StateTable table)
    {
        var type = GrainType.Create(table.GrainType);
        if (map.FindDeclaration(new(type, default), table.StateName) is not { } entry)
            return Refuse("No grain class declares this state.");
        if (table.GrainType.Contains('`', StringComparison.Ordinal))
            return Refuse("Its grain class is generic, so its states have no common type. 'export' reads them.");
        if (entry.Places.All(place => place == DataNames.Outside))
            return Refuse("It is stored by a provider of another library.");

        var all = declared.FindLoadedClass(type) is { } grainClass ? declared.StatesOf(grainClass).ToList() : [];
        var own = all.FindAll(state => state.Name == table.StateName && state.Place is not (null or DataNames.Outside));
        if (own.Count == 0)
        {
            table.NeedsOtherSilo = true;
            return Refuse($"This silo lacks the class {entry.GrainClasses.LastOrDefault()} with this state, or its provider. "
                + "Name a silo that hosts the grain with --at. If the class was removed, 'export' still reads the states.");
        }

        var usable = (
            from state in own
            where DataNames.KindOf(state.Place!) is DataNames.Storage or DataNames.States
            let stored = RecordLayout.Of(state.Place!)!.TypeIn(state.Declared)
            where stored is not null
            select (Provider: state.Place!, Stored: stored)).Distinct().ToList();
        if (usable.Count > 1)
            return Refuse("Its class declares several states with this name. 'export' reads them.");
        if (usable is not [var (name, stateType)])
            return Refuse("It is a collection, a journal or a transactional state. 'export' reads those.");
        return map.Find(name) is { } provider
            ? new(new(name, table.GrainType, table.StateName), stateType, provider)
            : Refuse(map.Unknown(name));

        ReadableTable? Refuse(string problem)
        {
            table.Problem = problem;
            return null;
        }
    }
}
