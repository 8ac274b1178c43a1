using Orleans.Runtime;

namespace Orleans.Replication;

/// <summary>
/// Lists the stored states of grains, without activating them: replicated states, collections, grain storage,
/// transactional states, journals and reminders. A service of silos, and of clients that have called
/// <c>AddRaftReplication</c>.
/// </summary>
public interface IStateListing
{
    /// <summary>Lists the states of all grains of a type whose keys start with a prefix. Cleared states are left out.</summary>
    /// <param name="grainType">The grain type, as in <see cref="GrainId.Type"/>.</param>
    /// <param name="keyPrefix">The start of <see cref="GrainId.Key"/>, as Orleans prints it. Empty for all grains.</param>
    /// <param name="cancellationToken">Ends the listing.</param>
    /// <inheritdoc cref="ListAsync(StateFilter, CancellationToken)" path="/remarks|/exception"/>
    IAsyncEnumerable<ListedState> ListAsync(
        GrainType grainType, string keyPrefix = "", CancellationToken cancellationToken = default) =>
        ListAsync(new StateFilter { GrainType = grainType, KeyPrefix = keyPrefix }, cancellationToken);

    /// <summary>Lists the states that match a filter. Cleared states are left out.</summary>
    /// <remarks>
    /// The result is read in pages, and is not sorted. It has each state that existed during the whole listing exactly
    /// once. Leave the loop to stop early.
    /// </remarks>
    /// <exception cref="ArgumentException">The catalog does not have the provider.</exception>
    /// <exception cref="ReplicationUnavailableException">
    /// A group did not answer, the cluster version is below 3, or a move from another store has not copied all such states yet.
    /// </exception>
    /// <exception cref="ReplicationConfigurationException">The data has moved during the listing. List again.</exception>
    IAsyncEnumerable<ListedState> ListAsync(StateFilter filter, CancellationToken cancellationToken = default);
}

/// <summary>Selects states. A state must match all properties that are set.</summary>
public sealed class StateFilter
{
    /// <summary>The grain type; null for all. A generic type without arguments matches all its closed types.</summary>
    public GrainType? GrainType { get; init; }

    /// <summary>The start of the grain key, as Orleans prints it. Integer and GUID keys are hexadecimal.</summary>
    public string KeyPrefix { get; init; } = "";

    /// <summary>The name of the state or reminder; null for all.</summary>
    public string? Name { get; init; }

    /// <summary>
    /// A provider's name in the catalog, such as <c>storage/Default</c>, or a kind of providers, such as <c>states</c>;
    /// null for all.
    /// </summary>
    public string? Provider { get; init; }
}

/// <summary>A stored state, without its value.</summary>
/// <param name="Provider">The provider's name in the catalog.</param>
/// <param name="Grain">The grain.</param>
/// <param name="Name">The name of the state or reminder. Empty for the journal of a grain.</param>
/// <param name="Version">The version of the state. As a decimal number, it is the etag.</param>
/// <param name="Bytes">The size of its records, without their keys.</param>
[GenerateSerializer, Immutable, Alias("Orleans.Replication.ListedState")]
public sealed record ListedState(
    [property: Id(0)] string Provider,
    [property: Id(1)] GrainId Grain,
    [property: Id(2)] string Name,
    [property: Id(3)] long Version,
    [property: Id(4)] long Bytes);
