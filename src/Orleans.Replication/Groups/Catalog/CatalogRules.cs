using Google.Protobuf.Collections;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Groups.Catalog;

/// <summary>What a silo declares, and what else decides how this compares with the catalog.</summary>
/// <param name="Claims">One entry for each name in the silo's settings and attributes.</param>
internal sealed record SiloClaims(IReadOnlyList<CatalogEntry> Claims)
{
    /// <summary>False for a silo without a replica. It does not decide which groups exist.</summary>
    public bool HasReplicas { get; init; } = true;

    /// <summary>True until the silo has agreed with the catalog for the first time.</summary>
    public bool IsStarting { get; init; }

    /// <summary>The conflicts that the operator has allowed (<see cref="CatalogConflict.Permit"/>).</summary>
    public IReadOnlyCollection<string> Permits { get; init; } = [];

    /// <summary>For a name that the catalog lacks: another place with its data, if the claimed place has none.</summary>
    public Func<CatalogEntry, string?> FindElsewhere { get; init; } = _ => null;
}

/// <param name="Conflicts">The names for which the silo must not serve.</param>
/// <param name="Writes">The new and the changed entries, in the order of the claims.</param>
internal sealed record CatalogVerdict(IReadOnlyList<CatalogConflict> Conflicts, IReadOnlyList<CatalogEntry> Writes);

/// <summary>The rules of the catalog, as pure functions (docs/operate/catalog.md).</summary>
internal static class CatalogRules
{
    /// <summary>The maximum number of classes, of types and of serializers that an entry lists.</summary>
    private const int MaxDetails = 8;

    /// <summary>Compares a silo with the catalog. Names that the silo lacks are never a conflict.</summary>
    public static CatalogVerdict Compare(CatalogContent catalog, SiloClaims silo)
    {
        List<CatalogConflict> conflicts = [];
        List<CatalogEntry> writes = [];
        foreach (var claim in silo.Claims)
        {
            var entry = catalog.Find(claim.Name);
            var conflict = entry is null
                ? silo.FindElsewhere(claim) is { } found ? new CatalogConflict(claim, [found], 0) : null
                : Replaces(claim, entry) ? new CatalogConflict(claim, entry.Places, entry.Generation) : null;
            var mayWrite = silo.HasReplicas || DataNames.KindOf(claim.Name) != DataNames.Group;
            if (conflict is not null
                && (conflict.IsOfCount || !mayWrite || !IsPermitted(conflict) || FindObstacle(catalog, claim.Name) is not null))
            {
                conflicts.Add(conflict);
                continue;
            }

            var next = entry is null ? Create(claim, catalog.Version) : conflict is null ? entry.Clone()
                : Set(catalog.Locate(entry), claim.Places);
            foreach (var place in claim.Places.Except(next.Places).Except(next.Aliases).Where(place => Exists(claim.Name, place)).ToList())
            {
                next.Places.Add(place);
                next.Left.Remove(place);
            }

            AddDetails(next.GrainClasses, claim.GrainClasses);
            AddDetails(next.StateTypes, claim.StateTypes);
            AddDetails(next.Serializers, claim.Serializers);
            if (mayWrite && next.Places.Count > 0 && !next.Equals(entry))
                writes.Add(next);
        }

        return new(conflicts, writes);

        bool IsPermitted(CatalogConflict conflict) =>
            silo.Permits.Contains(conflict.Permit) || (silo is { HasReplicas: true, IsStarting: true } && conflict.IsOfDrawnServices);

        // A mistyped group has no data, because every call fails. It must not keep the corrected name out.
        bool Exists(string name, string place) => DataNames.KindOf(name) switch
        {
            DataNames.Service or DataNames.Group => true,
            DataNames.Grain => DataKinds.GroupIn(place) is { } group ? IsGroup(group) : place != DataNames.Outside,
            _ => IsGroup(place),
        };

        bool IsGroup(string group) => DataNames.Of(DataNames.Group, group) is var name
            && (catalog.Find(name) is not null || (silo.HasReplicas && silo.Claims.Any(claim => claim.Name == name)));
    }

    /// <summary>True if a provider has had serializers, but never the one that a silo claims.</summary>
    /// <remarks>An entry does not show which of its serializers is in use. A full list may lack that one.</remarks>
    public static bool ChangesSerializer(CatalogEntry entry, CatalogEntry claim) =>
        DataNames.KindOf(entry.Name) is DataNames.Storage or DataNames.Journals or DataNames.Transactions
        && entry.Serializers.Count is > 0 and < MaxDetails
        && claim.Serializers.Except(entry.Serializers).Any();

    /// <summary>Points a name to other places. Its data stays behind, so settings that name a former place are refused.</summary>
    /// <exception cref="ArgumentException">The places do not fit the kind of name.</exception>
    public static CatalogEntry Set(CatalogEntry entry, IReadOnlyList<string> places)
    {
        if (FindMistake(entry, places) is { } mistake)
            throw new ArgumentException($"'{entry.Name}' cannot be set to {CatalogConflict.Quote(places)}. {mistake} Nothing was changed.");
        if (entry.Places.ToHashSet().SetEquals(places))
            return entry.Clone();
        var next = new CatalogEntry(entry) { Generation = entry.Generation + 1 };
        Replace(next.Places, places.Distinct());
        Replace(next.Left, entry.Left.Union(entry.Places).Except(places));
        next.Aliases.Clear();
        next.Replicas = 0;
        return next;
    }

    /// <summary>Records that the data of a provider has moved. Settings that name a former place stay valid.</summary>
    public static CatalogEntry Move(CatalogEntry entry, string place)
    {
        var next = Set(entry, [place]);
        Replace(next.Aliases, entry.Aliases.Union(entry.Places).Except([place]));
        return next;
    }

    /// <summary>Returns why a name must keep its place because of a move; null if it need not.</summary>
    public static string? FindObstacle(CatalogContent catalog, string name)
    {
        if (catalog.Find(name)?.Move is { IsActive: true })
            return $"'{name}' is being moved. Wait for the end of that, or cancel it.";
        if (DataNames.Split(name) is (DataNames.Group, var set) && catalog.Entries.FirstOrDefault(entry => entry.Aliases.Count > 0
            && DataNames.KindOf(entry.Name) == DataNames.Streams && entry.Places[0] == set) is { } streams)
            return $"'{set}' has the events of '{streams.Name}'. Give that another place first, with 'catalog set'.";
        return DataNames.Split(name) is (DataNames.Group, var place) && catalog.Entries.FirstOrDefault(entry => entry.Move is { } move
            && (entry.Places[0] == place || (move.IsActive && (move.From == place || move.To == place)))) is { } moved
            ? $"'{place}' has the data of '{moved.Name}'. Move that elsewhere first."
            : null;
    }

    /// <summary>Returns what each group or shard set must refuse: the data that has left it.</summary>
    public static ILookup<string, Fence> Fences(CatalogContent catalog) => (
        from entry in catalog.Entries
        let isGrain = DataNames.KindOf(entry.Name) == DataNames.Grain
        from left in entry.Left

            // Data may return to a place. Its gate refuses the calls until the switch.
        where entry.Move is not { IsCopying: true } || left != entry.Move.To
        let provider = isGrain ? left : entry.Name
        let place = isGrain ? catalog.PlaceOf(left) : left
        where place is not null && DataRange.Of(provider) is not null && (isGrain || left != catalog.PlaceOf(provider))
        select (Place: place, Fence: new Fence
        {
            Provider = provider,
            GrainType = entry.GrainType,
            StateName = entry.StateName,
            SparesQueues = entry.Move is { OwnsPlace: true } || (DataKinds.GroupIn(entry.Name) is not null && catalog.Entries.Any(
                other => DataNames.KindOf(other.Name) == DataNames.Streams && other.Aliases.Count > 0 && other.Places[0] == left)),
            Reason = $"{HasLeft(entry, left)} the catalog has it in {CatalogConflict.Quote(entry.Places)}. "
                + "Update the settings or the program of the caller.",
        })).ToLookup(fence => fence.Place, fence => fence.Fence, StringComparer.Ordinal);

    /// <summary>
    /// False for the refusal of a fence that the catalog no longer wants. The group's leader removes it within moments.
    /// </summary>
    public static bool Explains(CatalogContent catalog, string refusal) =>
        catalog.Entries.Any(entry => entry.Left.Any(left => refusal.Contains(HasLeft(entry, left), StringComparison.Ordinal)));

    /// <summary>The start of a fence's reason. All releases with a catalog store it like this.</summary>
    private static string HasLeft(CatalogEntry entry, string left) => $"The data of '{entry.Name}' has left '{left}':";

    /// <summary>Returns the texts by which a silo publishes a claim, or by which an entry is claimed.</summary>
    public static IEnumerable<string> KeysOf(CatalogEntry entry) => entry.Places.Select(place => KeyOf(entry.Name, place));

    /// <summary>Returns the places that no silo claims, and those that this silo seems to have renamed.</summary>
    /// <param name="own">The claims of this silo.</param>
    /// <param name="ofAll">Returns the keys (<see cref="KeysOf"/>) of all silos; null while some are unknown.</param>
    public static IEnumerable<Unclaimed> FindUnclaimed(
        CatalogContent catalog, IReadOnlyList<CatalogEntry> own, Func<IReadOnlySet<string>?> ofAll)
    {
        var keys = own.SelectMany(KeysOf).ToHashSet(StringComparer.Ordinal);
        var all = new Lazy<IReadOnlySet<string>?>(ofAll);
        foreach (var entry in catalog.Entries.Where(entry => entry.Replicas == 0 && DataKinds.GroupIn(entry.Name) is null
            && DataNames.KindOf(entry.Name) is not (DataNames.Service or DataNames.MoveIn or DataNames.MoveOut)))
        {
            foreach (var place in entry.Places.Where(place => !keys.Contains(KeyOf(entry.Name, place))))
            {
                // Do not wait for the end of the rollout: meanwhile, two silos keep the same grain under different names.
                var successor = own.FirstOrDefault(claim => IsSameGrain(claim, entry) && catalog.Find(claim.Name)?.Added > entry.Added);
                if (successor is not null || all.Value?.Contains(KeyOf(entry.Name, place)) == false)
                    yield return new(entry, place, successor?.Name);
            }
        }
    }

    private static string KeyOf(string name, string place) => DataNames.KindOf(name) == DataNames.Grain ? $"{name}={place}" : name;

    private static bool IsSameGrain(CatalogEntry one, CatalogEntry other) =>
        one.GrainType.Length > 0 && (one.GrainType == other.GrainType || one.GrainClasses.Intersect(other.GrainClasses).Any());

    /// <summary>True if a claim has a new place instead of a known one. A further place is no conflict: it serves to copy data.</summary>
    private static bool Replaces(CatalogEntry claim, CatalogEntry entry) =>
        claim.Places.Except(entry.Places).Except(entry.Aliases).Any() && entry.Places.Except(claim.Places).Any();

    private static CatalogEntry Create(CatalogEntry claim, long version) =>
        new() { Name = claim.Name, Generation = 1, GrainType = claim.GrainType, StateName = claim.StateName, Added = version };

    private static string? FindMistake(CatalogEntry entry, IReadOnlyList<string> places) => (DataNames.KindOf(entry.Name), places) switch
    {
        (DataNames.Grain, [_, ..]) => places.All(place => place == DataNames.Outside || DataRange.HasGrains(place))
            ? null
            : $"Name {string.Join(", ", PlacesOfGrains())} or outside.",
        (_, not [{ Length: > 0 }]) => "Name one place.",
        (DataNames.Service, _) => null,
        (DataNames.MoveIn or DataNames.MoveOut, _) => "Only the move changes this name. 'catalog forget' gives the move up.",
        (DataNames.Group, _) when places[0] == entry.Places[0] => null,
        (DataNames.Group, _) when DataNames.Split(entry.Name).Name == ReplicationGroups.Default => "This group always exists.",
        (DataNames.Group, [DataNames.Group]) => null,
        (DataNames.Group, _) when DataNames.CountOf(places[0]) == 0 => "Name group, or shards:COUNT.",
        (DataNames.Group, _) => DataNames.CountOf(entry.Places[0]) == 0 ? null : "The number of shards cannot change. Use 'move'.",
        _ => RaftGroupOptions.IsName(places[0]) ? null : "Name a group or a shard set.",
    };

    private static IEnumerable<string> PlacesOfGrains() => DataKinds.All.OrderBy(kind => kind.Scope != DataScope.Group)
        .Select(kind => DataNames.Of(kind.Kind, kind.Scope.ToString().ToUpperInvariant())).Where(DataRange.HasGrains);

    private static void AddDetails(RepeatedField<string> known, IEnumerable<string> reported) =>
        Replace(known, known.Union(reported).Take(MaxDetails));

    private static void Replace(RepeatedField<string> field, IEnumerable<string> values)
    {
        var copy = values.ToList();
        field.Clear();
        field.Add(copy);
    }
}

/// <summary>A place of an entry that is not in use.</summary>
/// <param name="Successor">A newer name of the same grain that this silo uses; null if it has none.</param>
internal sealed record Unclaimed(CatalogEntry Entry, string Place, string? Successor)
{
    public override string ToString() => (Successor is null
        ? $"No silo claims the data of '{Entry.Name}' in '{Place}'. If the silos that use it are stopped or restarting, "
            + "only start them or wait: the alarm then ends. If it was renamed, grains now find empty states."
        : $"This silo does not claim the data of '{Entry.Name}' in '{Place}', and has the new name '{Successor}'. Its grains do not find that data.")
        + " Use the former name again, or give the data up: orleans-replication catalog "
        + (Entry.Places.Count == 1
            ? $"forget {DataNames.ForShell(Entry.Name)}"
            : $"set {string.Join(' ', Entry.Places.Except([Place]).Prepend(Entry.Name).Select(DataNames.ForShell))}")
        + " --at ADDRESS";
}
