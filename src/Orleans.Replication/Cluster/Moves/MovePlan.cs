using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Cluster.Moves;

/// <summary>The change of the catalog that starts a move. Planning sends no request.</summary>
/// <param name="Entry">The entry of the data, with the new move.</param>
/// <param name="Set">The entry of the target, if that is a shard set. The cluster keeps it from now on, whatever the settings say.</param>
/// <param name="IsNewSet">True if the move creates that set.</param>
internal sealed record MovePlan(CatalogEntry Entry, CatalogEntry? Set, bool IsNewSet)
{
    private const int DefaultReplicas = 3;

    public DataMove Move => Entry.Move;

    /// <summary>What an operator must know before the move starts.</summary>
    public IEnumerable<string> Warnings
    {
        get
        {
            if (Set is null)
                yield break;
            var scope = DataKinds.GroupIn(Entry.Name) is not null
                ? ""
                : " This concerns replicated states, which stay where they are.";
            yield return "Shards have no transactions over any keys: a GroupTransaction fails unless its grains are in one shard. "
                + $"Orleans' own transactions keep working.{scope}";
            yield return $"Shards have no watch of the whole group: IReplicationGroup.WatchAsync needs one shard, such as '{Move.To}.0'.{scope}";
            if (scope.Length == 0)
                yield return "On a silo without a replica of its shard, 'Value' has only what the activation has read or written.";
            if (Set.Replicas == 1)
                yield return "Each shard has one replica. Its data is gone when that silo is lost.";
        }
    }

    /// <summary>Plans a move.</summary>
    /// <param name="catalog">The current catalog.</param>
    /// <param name="request">What the operator wants.</param>
    /// <param name="replicasOf">Returns the number of replicas of a set in the settings; 0 if they lack it.</param>
    /// <param name="hasMap">True for a set that was created at any time. The folders of a removed one may be deleted.</param>
    /// <param name="services">The silo, for the settings of its providers.</param>
    /// <returns>Null if the data is in that place already, or on its way there.</returns>
    /// <exception cref="ArgumentException">The move is not possible.</exception>
    public static MovePlan? Of(
        CatalogContent catalog, MoveRequest request, Func<string, int> replicasOf, Func<string, bool> hasMap,
        IServiceProvider? services = null)
    {
        var entry = FindEntry(catalog, request.Name);
        if (request.Shards is < 0 or > ShardSets.MaxCount || request.Replicas is not (0 or 1 or 3 or 5) || request is { To: "", Shards: 0 })
            throw Refuse($"Name a group or a shard set, or 1 to {ShardSets.MaxCount} shards. A shard can have 1, 3 or 5 replicas.");
        var isUnderWay = entry.Move is { Phase: MovePhase.Preparing or MovePhase.Copying or MovePhase.Holding };
        var (from, goal) = (entry.Places[0], isUnderWay ? entry.Move.To : entry.Places[0]);
        var to = request.To.Length > 0 ? request.To
            : catalog.CountOf(goal) == request.Shards ? goal
            : NamesFor(from, catalog, request.Shards).First(name => !IsRemoved(name));
        if (IsRemoved(to))
            throw Refuse($"The cluster once had a set '{to}'. Choose another name.");
        var known = catalog.Find(DataNames.Of(DataNames.Group, to));
        var set = known is null ? NewSet(catalog, to, request) : KnownSet(known, to, request, replicasOf(to));
        if (to == goal)
            return null;
        if (entry.Move is { IsActive: true } running)
            throw Refuse($"Its move to '{running.To}' has not ended. Wait for that, or cancel it.");

        var step = MoveRules.StepAfter(catalog);
        var move = new DataMove { Id = step, Step = step, From = from, To = to, Floor = entry.Move?.Floor ?? 0 };
        (move.FromCount, move.ToCount) = (catalog.CountOf(from), set is null ? 0 : DataNames.CountOf(set.Places[0]));
        move.OwnsPlace = DataKinds.GroupIn(entry.Name) is not null;
        foreach (var other in catalog.Entries)
        {
            if (DataKinds.Of(other.Name)?.FindObstacle(other, entry.Name, move, services) is { } obstacle)
                throw Refuse(obstacle);
        }

        if (DataKinds.GroupIn(entry.Name) is not null)
            RequireOwnTables(catalog, entry, to, isInSettings: known is { Replicas: 0 } || replicasOf(to) > 0);
        return new(new(entry) { Move = move }, set, IsNewSet: known is null);

        bool IsRemoved(string name) => catalog.Find(DataNames.Of(DataNames.Group, name)) is null && hasMap(name);
    }

    public static ArgumentException Refuse(string reason) => new($"The data cannot be moved. {reason} Nothing was changed.");

    private static CatalogEntry FindEntry(CatalogContent catalog, string name)
    {
        if (catalog.Version == 0)
            throw Refuse("The cluster has no catalog before its version is 3. 'status' shows what the version upgrade waits for.");
        var groups = catalog.Entries.Select(entry => DataNames.Split(entry.Name)).Where(group => group.Kind == DataNames.Group)
            .SelectMany(group => DataKinds.NamesOf(group.Name), (group, own) => Create(catalog, own, group.Name));
        var movable = catalog.Entries.Where(entry => DataRange.TablesOf(entry.Name).Count > 0).UnionBy(groups, entry => entry.Name).ToList();
        return movable.Find(entry => entry.Name == name) ?? throw Refuse(
            $"'{name}' is not the data of a provider that can use shards. Name one of: {string.Join(", ", movable.Select(entry => entry.Name))}.");
    }

    private static CatalogEntry Create(CatalogContent catalog, string name, string place) =>
        new() { Name = name, Places = { place }, Generation = 1, Added = catalog.Version };

    /// <summary>Returns <c>orders-16</c> for <c>orders</c> and for <c>orders-4</c>; then <c>orders-2-16</c>, and so on.</summary>
    private static IEnumerable<string> NamesFor(string from, CatalogContent catalog, int shards)
    {
        var suffix = FormattableString.Invariant($"-{catalog.CountOf(from)}");
        var stem = from.EndsWith(suffix, StringComparison.Ordinal) ? from[..^suffix.Length] : from;
        yield return FormattableString.Invariant($"{stem}-{shards}");
        for (var number = 2; ; number++)
            yield return FormattableString.Invariant($"{stem}-{number}-{shards}");
    }

    private static CatalogEntry NewSet(CatalogContent catalog, string name, MoveRequest request)
    {
        if (request.Shards == 0)
            throw Refuse($"The cluster has no group or shard set '{name}'. To create a set, give its number of shards.");
        if (name.Contains('.', StringComparison.Ordinal) || !RaftGroupOptions.IsName(ShardSets.GroupOf(name, ShardSets.MaxCount)))
            throw Refuse($"'{name}' cannot name a shard set. Choose a name of 1 to 61 letters, digits, '-' or '_'.");
        var groups = catalog.Entries.Select(entry => DataNames.Split(entry.Name)).Where(entry => entry.Kind == DataNames.Group).ToList();
        if (groups.Find(group => $"{group.Name}.".StartsWith($"{name}.", StringComparison.OrdinalIgnoreCase)).Name is { } taken)
            throw Refuse($"The folders of '{name}' could not be told from those of '{taken}'. Choose another name.");
        if (groups.Sum(group => catalog.CountOf(group.Name)) is var used && used + request.Shards > ShardSets.MaxCount)
            throw Refuse(
                $"The cluster has {used} shards, and can have {ShardSets.MaxCount}. Choose fewer, or remove a set that has no data.");
        var set = Create(catalog, DataNames.Of(DataNames.Group, name), DataNames.Shards(request.Shards));
        set.Replicas = request.Replicas == 0 ? DefaultReplicas : request.Replicas;
        return set;
    }

    /// <returns>Null for a group.</returns>
    private static CatalogEntry? KnownSet(CatalogEntry known, string name, MoveRequest request, int configured)
    {
        var count = DataNames.CountOf(known.Places[0]);
        var replicas = count == 0 ? 0 : configured > 0 ? configured : known.Replicas > 0 ? known.Replicas : DefaultReplicas;
        if ((request.Shards != 0 && request.Shards != count) || (request.Replicas != 0 && request.Replicas != replicas))
        {
            throw Refuse($"'{name}' exists already, as {(count == 0 ? "a group" : $"a set of {count} shards with {replicas} replicas")}. "
                + "Choose a new name for the new set.");
        }

        return count == 0 ? null : new(known) { Replicas = replicas };
    }

    /// <summary>The keys of replicated states do not contain the name of their group. So no two such names can share a place.</summary>
    private static void RequireOwnTables(CatalogContent catalog, CatalogEntry moved, string to, bool isInSettings)
    {
        var (name, from) = (moved.Name, moved.Places[0]);
        var (kind, group) = DataNames.Split(name);
        if (to == ReplicationGroups.Default && group != to)
            throw Refuse($"'{to}' is for the replicated states that name it. Choose another group.");
        foreach (var entry in catalog.Entries.Where(entry => entry.Name != name))
        {
            var places = DataNames.KindOf(entry.Name) switch
            {
                var same when same == kind =>
                    [.. entry.Places, .. entry.Left, .. entry.Move is { IsActive: true } other ? [other.To] : (string[])[]],
                DataNames.Grain => entry.Places.Where(place => place != name && DataNames.KindOf(place) == kind)
                    .Select(catalog.PlaceOf).ToList(),
                _ => [],
            };
            if (places.Find(place => place == from || place == to) is { } shared)
                throw Refuse($"'{entry.Name}' has or had replicated states in '{shared}' too. They could not be told apart.");
        }

        // Any silo or client may use such a place through IReplicationGroup, and the catalog does not learn of that.
        if (isInSettings && to != group && !moved.Aliases.Contains(to))
        {
            throw Refuse($"'{to}' is in the settings, so it is for the replicated states that name it. "
                + "Let the move create a set: give --shards, which may be 1, and a new name or none.");
        }
    }
}
