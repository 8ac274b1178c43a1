using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Providers.States;
using Orleans.Replication.Testing.States;
using Orleans.Runtime;
using Orleans.Serialization;

namespace Orleans.Replication.Testing;

/// <summary>A replicated state for unit tests. It needs no silo, no disk and no network. Thread-safe.</summary>
/// <remarks>
/// It runs the code of the real state, so it has the same versions, watches, default size limit and errors. States,
/// operations and results are serialized. It is always available, and every read is up to date. An operation runs on the
/// caller's thread, without a time limit. Without a silo, grain references cannot be serialized: store a
/// <see cref="GrainId"/>, or use a test cluster.
/// </remarks>
/// <typeparam name="TState">The type of the state.</typeparam>
public sealed class InMemoryReplicatedState<TState> : IReplicatedState<TState>, IUnsharedReads<TState>
{
    private readonly ReplicatedState<TState> _state;

    /// <summary>Creates a state that does not exist yet: it has the initial value and version 0.</summary>
    /// <param name="reference">The grain that operations see, and the name of the state; null for a placeholder.</param>
    /// <param name="timeProvider">The clock for <see cref="OperationContext.Timestamp"/>; null for the system's.</param>
    /// <param name="configureSerializer">Adds serializers, as on the silos; null for Orleans' generated ones only.</param>
    /// <exception cref="ArgumentException">The reference has no grain or no name.</exception>
    /// <exception cref="ReplicationConfigurationException">Orleans cannot serialize the state.</exception>
    public InMemoryReplicatedState(
        StateReference<TState>? reference = null,
        TimeProvider? timeProvider = null,
        Action<ISerializerBuilder>? configureSerializer = null)
    {
        var named = reference ?? new(GrainId.Create("test", "test"), "state");
        if (named.Grain.IsDefault || string.IsNullOrEmpty(named.StateName))
            throw new ArgumentException("The reference needs a grain and the name of a state.", nameof(reference));
        var services = configureSerializer is null ? StateServices.Shared : StateServices.Create(configureSerializer);
        var group = new InMemoryGroup(named.Group, services.GetRequiredService<OperationRunner>(), timeProvider ?? TimeProvider.System);
        try
        {
            _state = new ReplicatedState<TState>(group, named, named.Grain, services) { Guard = StateServices.GuardOf(group) };
        }
        catch (Exception error) when (MissingSerializer.IsCauseOf(error))
        {
            throw new ReplicationConfigurationException(MissingSerializer.Explain(error), error);
        }
    }

    /// <summary>
    /// Whether writes are checked as those of a replicated grain on a silo with the option <c>StrictGrains</c>. A write
    /// without a condition then throws a <see cref="ReplicationConfigurationException"/>. Default: false.
    /// </summary>
    public bool StrictGrains
    {
        get => _state.Guard!.IsReplicatedGrain;
        init => _state.Guard = StateServices.GuardOf(_state.Guard!.Cluster, isReplicatedGrain: value);
    }

    /// <inheritdoc/>
    public StateReference<TState> Reference => _state.Reference;

    /// <inheritdoc/>
    public TState Value => _state.Value;

    /// <inheritdoc/>
    public long Version => _state.Version;

    /// <inheritdoc/>
    public ValueTask<TState> ReadAsync(ReadConsistency? consistency = null, CancellationToken cancellationToken = default) =>
        _state.ReadAsync(consistency, cancellationToken);

    /// <inheritdoc/>
    public ValueTask<TResult> ReadAsync<TResult>(
        Func<TState, TResult> projection, ReadConsistency? consistency = null, CancellationToken cancellationToken = default) =>
        _state.ReadAsync(projection, consistency, cancellationToken);

    /// <inheritdoc/>
    public ValueTask<VersionedState<TState>> ReadStaleAsync(TimeSpan maxStaleness, CancellationToken cancellationToken = default) =>
        _state.ReadStaleAsync(maxStaleness, cancellationToken);

    /// <inheritdoc/>
    public ValueTask<VersionedState<TState>> ReadRecentAsync(TimeSpan maxAge, CancellationToken cancellationToken = default) =>
        _state.ReadRecentAsync(maxAge, cancellationToken);

    /// <inheritdoc/>
    public ValueTask<VersionedState<TState>> ReadVersionedAsync(
        ReadConsistency? consistency = null, CancellationToken cancellationToken = default) =>
        _state.ReadVersionedAsync(consistency, cancellationToken);

    /// <inheritdoc/>
    public ValueTask<TResult> ApplyAsync<TResult>(
        IReplicatedOperation<TState, TResult> operation, CancellationToken cancellationToken = default) =>
        _state.ApplyAsync(operation, cancellationToken);

    /// <inheritdoc/>
    public ValueTask<long> WriteAsync(TState state, long? expectedVersion = null, CancellationToken cancellationToken = default) =>
        _state.WriteAsync(state, expectedVersion, cancellationToken);

    /// <inheritdoc/>
    public ValueTask<bool> ClearAsync(CancellationToken cancellationToken = default) => _state.ClearAsync(cancellationToken);

    /// <inheritdoc/>
    public ValueTask<bool> ClearAsync(long? expectedVersion, CancellationToken cancellationToken = default) =>
        _state.ClearAsync(expectedVersion, cancellationToken);

    /// <inheritdoc/>
    public IAsyncEnumerable<StateChange<TState>> WatchAsync(long? fromVersion = null, CancellationToken cancellationToken = default) =>
        _state.WatchAsync(fromVersion, cancellationToken);

    /// <inheritdoc/>
    public ValueTask<StateChange<TState>> ReadAtAsync(long version, CancellationToken cancellationToken = default) =>
        _state.ReadAtAsync(version, cancellationToken);

    ValueTask<VersionedState<TState>> IUnsharedReads<TState>.ReadUnsharedAsync(CancellationToken cancellationToken) =>
        _state.ReadUnsharedAsync(cancellationToken);

    Task<TState> IUnsharedReads<TState>.CreateAsync(TState initial, Func<TState, Task<TState>> update) => _state.CreateAsync(initial, update);
}
