using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Providers.States;
using Orleans.Replication.Providers.States.Checks;
using Orleans.Replication.Providers.States.Collections;
using Orleans.Replication.Serialization.States;
using Orleans.Replication.Testing.States;
using Orleans.Runtime;
using Orleans.Serialization;
using Orleans.Serialization.Configuration;

namespace Orleans.Replication.Testing;

/// <summary>Dictionaries, queues, logs, states and transactions for unit tests. It needs no silo, no disk and no network. Thread-safe.</summary>
/// <remarks>It runs the code of the real ones, with the differences of <see cref="InMemoryReplicatedState{TState}"/>.</remarks>
public sealed class InMemoryReplicationGroup : IReplicationGroup, IDeclaringGroup
{
    private static readonly GrainId Placeholder = GrainId.Create("test", "test");

    private readonly IServiceProvider _services;
    private readonly InMemoryGroup _group;
    private readonly CollectionSource _collections;

    /// <summary>Creates an empty group.</summary>
    /// <param name="name">The group that references must name.</param>
    /// <param name="timeProvider">The group's clock, by which items expire; null for the system's.</param>
    /// <param name="configureSerializer">Adds serializers, as on the silos; null for Orleans' generated ones only.</param>
    public InMemoryReplicationGroup(
        string name = ReplicationGroups.Default, TimeProvider? timeProvider = null, Action<ISerializerBuilder>? configureSerializer = null)
    {
        ArgumentException.ThrowIfNullOrEmpty(name);
        timeProvider ??= TimeProvider.System;
        _services = configureSerializer is null ? StateServices.Shared : StateServices.Create(configureSerializer);
        _group = new(name, _services.GetRequiredService<OperationRunner>(), timeProvider);
        _collections = new(name, _ => _group, holder: null, _services) { Time = timeProvider, Guard = StateServices.GuardOf(_group) };
    }

    /// <inheritdoc/>
    public string Name => _group.Name;

    /// <summary>
    /// Whether writes are checked as those of a replicated grain on a silo with the option <c>StrictGrains</c>. A write
    /// without a condition then throws a <see cref="ReplicationConfigurationException"/>. Default: false.
    /// </summary>
    public bool StrictGrains
    {
        get => _collections.Guard!.IsReplicatedGrain;
        init => _collections.Guard = StateServices.GuardOf(_collections.Guard!.Cluster, isReplicatedGrain: value);
    }

    /// <summary>
    /// Queries the states of this group. An index needs no declaration here: each query runs its selector on all states.
    /// So a failing selector fails the query, and not the write.
    /// </summary>
    public IStateIndexes Indexes => new InMemoryIndexes(_group, _services);

    /// <summary>Gets a dictionary of a placeholder grain.</summary>
    public IReplicatedDictionary<TKey, TValue> GetDictionary<TKey, TValue>(string name) =>
        GetDictionary(new DictionaryReference<TKey, TValue>(Placeholder, name, Name));

    /// <summary>Gets a queue of a placeholder grain.</summary>
    public IReplicatedQueue<T> GetQueue<T>(string name) => GetQueue(new LogReference<T>(Placeholder, name, Name));

    /// <summary>Gets a log of a placeholder grain.</summary>
    public IReplicatedLog<T> GetLog<T>(string name) => GetLog(new LogReference<T>(Placeholder, name, Name));

    /// <inheritdoc/>
    public IReplicatedDictionary<TKey, TValue> GetDictionary<TKey, TValue>(DictionaryReference<TKey, TValue> dictionary) =>
        _collections.Open(dictionary);

    /// <inheritdoc/>
    public IReplicatedQueue<T> GetQueue<T>(LogReference<T> queue) => _collections.Open(queue);

    /// <inheritdoc/>
    public IReplicatedLog<T> GetLog<T>(LogReference<T> log) => _collections.Open(log);

    /// <inheritdoc/>
    public IReplicatedState<TState> GetState<TState>(StateReference<TState> state)
    {
        ReplicationGroup.Check(state, Name);
        return new ReplicatedState<TState>(_group, state, holder: null, _services) { Guard = _collections.Guard };
    }

    /// <inheritdoc/>
    public async ValueTask<TransactionResult> TransactAsync(GroupTransaction transaction, CancellationToken cancellationToken = default)
    {
        var encoder = TransactionEncoder.Of(transaction, Name, _collections.Guard, _services);
        return await encoder.ProposeAsync(_group, OriginFormat.Encode(new(_group.PeerId, null)), cancellationToken)
            .ConfigureAwait(false);
    }

    /// <summary>Not supported: watch a state or a collection, or use a test cluster.</summary>
    /// <exception cref="NotSupportedException">Always.</exception>
    public IAsyncEnumerable<GroupChange> WatchAsync(long? fromVersion = null, CancellationToken cancellationToken = default) =>
        throw new NotSupportedException("A group in memory cannot be watched as a whole. Watch a state or a collection, or use a test cluster.");

    /// <inheritdoc/>
    public StateChange<TState> Read<TState>(GroupChange change) => ChangeReader.Read<TState>(change, _services);

    /// <remarks>
    /// Without a silo, a grain id does not lead to its class. So all loaded grain classes must agree on the name.
    /// </remarks>
    StateReference<TState> IDeclaringGroup.ReferenceOf<TState>(GrainId grain) => (
        from grainClass in _services.GetRequiredService<IOptions<TypeManifestOptions>>().Value.InterfaceImplementations
        from declared in ClusterDeclarations.Of(grainClass)
        where declared.Facet == typeof(IReplicatedState<TState>)
        select new StateReference<TState>(grain, declared.State.StateName, declared.State.Group))
            .Distinct().ToList() is [var only]
            ? only
            : throw new ReplicationConfigurationException(
                $"The grain classes of this process do not declare exactly one name for a state of "
                + $"type {typeof(TState)}. Use a test cluster.");
}
