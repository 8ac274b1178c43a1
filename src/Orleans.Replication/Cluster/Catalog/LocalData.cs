using Orleans.Configuration;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Cluster.Catalog;

/// <summary>Looks for the data of a name in the replicas of this silo. Sends no request.</summary>
internal sealed class LocalData(ILocalReplicas host, ShardReplicas shards, KnownSets sets, RaftReplicationOptions options)
{
    /// <summary>True if this silo has data of an unclaimed place, or cannot rule that out.</summary>
    public bool MayHave(CatalogContent catalog, Unclaimed unclaimed)
    {
        var (entry, place) = (unclaimed.Entry, unclaimed.Place);
        switch (DataNames.Split(entry.Name))
        {
            case (DataNames.Group, var name):
                return DataNames.CountOf(place) is > 0 and var count
                    ? Enumerable.Range(0, count).Any(shard => GroupFolder.Exists(options.DataDirectory, ShardSets.GroupOf(name, shard)))
                    : GroupFolder.Exists(options.DataDirectory, name);
            case (DataNames.Grain, _):
                return DataRange.Of(place, entry.GrainType, entry.StateName) is { } state
                    && catalog.PlaceOf(place) is { } group && Look(group, state).Any(found => found != false);
            default:
                return DataRange.Of(entry.Name) is { } all && Look(place, all).Any(found => found != false);
        }
    }

    /// <summary>True if this silo has all replicas of a provider's place, and they have no data of it.</summary>
    public bool IsEmpty(CatalogEntry provider) => DataRange.Of(provider.Name) is { } all
        && provider.Places.All(place => IsAllHere(place) && Look(place, all).All(found => found == false));

    /// <summary>Returns another place with data of a claim, if the claimed places certainly have none.</summary>
    /// <param name="claims">All claims of this silo. They tell which other places there are.</param>
    public string? FindElsewhere(CatalogEntry claim, IReadOnlyList<CatalogEntry> claims)
    {
        var groups = NamesOf(claims, DataNames.Group).Select(name => DataNames.Split(name).Name);
        if (DataNames.KindOf(claim.Name) != DataNames.Grain)
            return DataRange.Of(claim.Name) is { } all ? FindElsewhere(claim, groups, group => (group, all)) : null;
        var providers = groups.SelectMany(DataKinds.NamesOf)
            .Concat(claims.Select(other => other.Name).Where(DataRange.HasGrains))

            // Keys without a state name would match every state of the grain.
            .Where(provider => DataKinds.Of(provider)!.HasNames == (claim.StateName.Length > 0));
        return claim.Places.Contains(DataNames.Outside) ? null : FindElsewhere(claim, providers, provider => (
            claims.FirstOrDefault(other => other.Name == provider)?.Places[0] ?? DataNames.Split(provider).Name,
            DataRange.Of(provider, claim.GrainType, claim.StateName)!));
    }

    /// <summary>Returns the providers that have records in exactly one place. Empty if this silo lacks a shard.</summary>
    public IReadOnlyList<CatalogEntry> FindProviders()
    {
        try
        {
            return !sets.All.Keys.All(IsAllHere) ? [] :
            [
                .. from replica in host.Groups
                   from provider in DataRange.ProvidersIn(replica)
                   group sets.SetOf(replica.Name) ?? replica.Name by provider into places
                   where places.Distinct().Count() == 1
                   select new CatalogEntry { Name = places.Key, Places = { places.First() } },
            ];
        }
        catch (Exception error) when (error is RaftException or ObjectDisposedException)
        {
            return [];
        }
    }

    private static IEnumerable<string> NamesOf(IEnumerable<CatalogEntry> claims, string kind) =>
        claims.Select(claim => claim.Name).Where(name => DataNames.KindOf(name) == kind);

    private string? FindElsewhere(CatalogEntry claim, IEnumerable<string> places, Func<string, (string Group, DataRange Range)> locate)
    {
        var others = places.Except(claim.Places).ToList();
        if (others.Count == 0 || claim.Places.Select(locate).Any(at => !IsAllHere(at.Group) || Look(at.Group, at.Range).Any(has => has != false)))
            return null;
        return others.Find(other => locate(other) is var at && Look(at.Group, at.Range).Contains(true));
    }

    /// <summary>False for an unknown group, and for a set with a shard that only other silos have.</summary>
    private bool IsAllHere(string place) => sets.All.ContainsKey(place)
        ? GroupsOf(place).All(shard => shards.FindPlacement(shard) is { Genesis: null }
            || shards.FindServing(shard) is { Role: not RaftRole.Learner })
        : host.Find(place) is not null;

    private IEnumerable<string> GroupsOf(string place) =>
        sets.All.TryGetValue(place, out var set) ? Enumerable.Range(0, set.Count).Select(shard => ShardSets.GroupOf(place, shard)) : [place];

    private IEnumerable<bool?> Look(string place, DataRange range) =>
        GroupsOf(place).Select(host.Find).OfType<RaftGroup>().Select(group => Look(group, range));

    private static bool? Look(RaftGroup group, DataRange range)
    {
        try
        {
            // Only the silos with the provider have the table of durable journals. A lease is not data.
            var found = range.Tables
                .Where(name =>
                    name != Groups.ReadLeases.ReadLeaseTable.TableName && group.Tables.Any(table => table.Name == name))
                .Select(name => range.HasRecords(group.GetReader(name))).ToList();
            return found.Contains(true) ? true : found.Count == 0 || found.Contains(null) ? null : false;
        }
        catch (Exception error) when (error is RaftException or ObjectDisposedException)
        {
            return null;
        }
    }
}
