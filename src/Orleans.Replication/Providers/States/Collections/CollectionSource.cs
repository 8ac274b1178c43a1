using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Collections;
using Orleans.Replication.Model;
using Orleans.Replication.Providers.States.Checks;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.States.Collections;

/// <summary>Creates the collections that applications use.</summary>
/// <param name="group">The name of the group or shard set that references must have.</param>
/// <param name="clientOf">Returns the group of a grain.</param>
/// <param name="holder">The grain that is recorded as the origin of changes; null for none.</param>
/// <param name="services">Contains the serializers.</param>
internal sealed class CollectionSource(string group, Func<GrainId, IGroupClient> clientOf, GrainId? holder, IServiceProvider services)
{
    /// <inheritdoc cref="CollectionClient.Consistency"/>
    public ReadConsistency Consistency { get; init; }

    /// <inheritdoc cref="CollectionClient.MaxStaleness"/>
    public TimeSpan? MaxStaleness { get; init; }

    /// <summary>Null if no write of this caller needs a check.</summary>
    public WriteGuard? Guard { get; set; }

    public TimeProvider Time { get; init; } = SiloTime.Of(services);

    /// <exception cref="ArgumentException">The reference has no grain or no name, or refers to another group.</exception>
    public static byte[] HeaderOf<TKey, TValue>(DictionaryReference<TKey, TValue> dictionary, string group)
    {
        ReplicationGroup.Check(new StateReference<TValue>(dictionary.Grain, dictionary.StateName, dictionary.Group), group);
        return CollectionKeys.OfDictionary(dictionary.Grain, dictionary.StateName);
    }

    /// <exception cref="ArgumentException">The reference has no grain or no name, or refers to another group.</exception>
    public static byte[] HeaderOf<T>(LogReference<T> log, string group)
    {
        ReplicationGroup.Check(new StateReference<T>(log.Grain, log.StateName, log.Group), group);
        return CollectionKeys.OfLog(log.Grain, log.StateName);
    }

    public ReplicatedDictionary<TKey, TValue> Open<TKey, TValue>(DictionaryReference<TKey, TValue> dictionary) => new(
        Connect(HeaderOf(dictionary, group), dictionary.Grain, dictionary.StateName,
            typeof(IReplicatedDictionary<TKey, TValue>)),
        dictionary, Guard, services);

    public ReplicatedLog<T> Open<T>(LogReference<T> log) =>
        new(Connect(HeaderOf(log, group), log.Grain, log.StateName, typeof(IReplicatedLog<T>)), log, services);

    private CollectionClient Connect(byte[] header, GrainId owner, string name, Type facet) =>
        new(clientOf(owner), header, holder, Time)
        {
            Consistency = Consistency,
            MaxStaleness = MaxStaleness,
            BeforeAdding = Guard is { } guard ? () => guard.CheckReference(owner, name, group, facet) : null,
        };
}
