using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Serialization.Contracts;

namespace Orleans.Replication.Cluster.Contracts;

/// <summary>
/// Finds a new state that is probably a stored one under another name, or of another kind. Its grains would start empty.
/// </summary>
/// <remarks>
/// A state that this build lacks may belong to silos with another role. So it counts only with evidence that it was this silo's:
/// the last build in the data folder had it, or it has the grain type or the grain class of the new state.
/// </remarks>
/// <param name="folder">Null on a silo without a replica.</param>
internal sealed class RenamedStates(IDeclaredContracts declared, DataRoutes routes, RecordSearch records, ServedContracts? folder)
{
    /// <summary>Returns the former address of each of these states that has one with records.</summary>
    /// <param name="added">States that the cluster has not noted.</param>
    /// <exception cref="ReplicationUnavailableException">The group <c>default</c> has not answered.</exception>
    public async Task<Dictionary<StateAddress, StateAddress>> FindAsync(
        IReadOnlyList<DeclaredContract> added, CatalogContracts noted, CancellationToken cancellationToken)
    {
        Dictionary<StateAddress, StateAddress> found = [];
        if (added.Count == 0 || noted.States.Keys.All(declared.Has))
            return found;
        var catalog = await routes.ReadCatalogAsync(cancellationToken).ConfigureAwait(false);
        var vanished = FindVanished(noted, catalog).FindAll(one => added.Any(one.MayHaveBecome));
        var hasRecords = await records.SearchAsync([.. vanished.Select(one => (one.Address, one.Place))], cancellationToken)
            .ConfigureAwait(false);

        // A doubt counts as a record.
        vanished.RemoveAll(one => !hasRecords.GetValueOrDefault(one.Address, true));
        foreach (var own in added)
        {
            var former = vanished.Where(one => one.MayHaveBecome(own)).MaxBy(one => one.Address.StateName == own.Address.StateName);
            if (former is null)
                continue;
            found[own.Address] = former.Address;
            vanished.Remove(former);
        }

        return found;
    }

    /// <summary>Leaves out a state that the catalog has forgotten, or has in another provider. Its data was given up.</summary>
    private List<VanishedState> FindVanished(CatalogContracts noted, CatalogContent catalog)
    {
        var ofLastBuild = folder?.ReadLastBuild() ?? [];
        return
        [
            .. from state in noted.States
               where !declared.Has(state.Key)
               let entry = catalog.Find(state.Key.CatalogName)
               let place = entry?.Places.FirstOrDefault(one => IsPlaceOf(state.Key, one))
               where place is not null
               select new VanishedState(state.Key, place, state.Value, entry!.GrainClasses, state.Value.Served.Any(ofLastBuild.Contains))
               {
                   KeepsName = declared.HasName(state.Key),
               },
        ];
    }

    /// <summary>The address of a replicated state or a collection names its kind instead of a provider.</summary>
    private static bool IsPlaceOf(StateAddress state, string place) =>
        state.Provider.Contains('/', StringComparison.Ordinal) ? place == state.Provider : DataNames.KindOf(place) == DataNames.States;

    private sealed record VanishedState(
        StateAddress Address, string Place, CatalogContract Noted, IReadOnlyList<string> GrainClasses, bool WasInFolder)
    {
        /// <summary>Unrelated states often have one thing in common. For example, both are queues of strings.</summary>
        private const int MinSigns = 2;

        private readonly Lazy<ContractSet?> _contract = new(() => Noted.Unpack());

        /// <summary>True if this build has the name too. The catalog judges a change of its place, so only another kind counts here.</summary>
        public bool KeepsName { get; init; }

        public bool MayHaveBecome(DeclaredContract own) =>
            (!KeepsName || (Address.CatalogName == own.Address.CatalogName && Place == own.Place))
            && (WasInFolder || HasGrainOf(own))
            && _contract.Value is { } set && set.States.GetValueOrDefault(Address) is { } state
            && ContractRules.IsSuccessor(set, state, own)
            && CountSigns(set, state, own) >= MinSigns;

        private bool HasGrainOf(DeclaredContract own) =>
            Address.GrainType == own.Address.GrainType || GrainClasses.Contains(own.GrainClass);

        /// <summary>Counts what both states share: the grain, the name, the provider or kind, and a class of the application.</summary>
        private int CountSigns(ContractSet set, StateContract state, DeclaredContract own)
        {
            bool[] signs =
            [
                HasGrainOf(own),
                Address.StateName == own.Address.StateName,
                Address.Provider == own.Address.Provider,
                state.Type.Parts.Any(part => set.Find(state.Format, part) is not null),
            ];
            return signs.Count(sign => sign);
        }
    }
}
