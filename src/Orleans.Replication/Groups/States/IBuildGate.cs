using Orleans.Runtime;

namespace Orleans.Replication.Groups.States;

/// <summary>
/// A silo can lead a group, and run grains, before its start is complete. The gate keeps a build that is about to be refused
/// from reading and writing stored states meanwhile (SAFETY 38). After the start, no member waits or refuses.
/// </summary>
internal interface IBuildGate
{
    /// <summary>Why this build must not decode states yet; null if it may. Sends no request.</summary>
    string? Refusal { get; }

    /// <summary>True while the start has states to judge that wait for the application's startup tasks.</summary>
    bool HasDeferredStates { get; }

    /// <summary>Like <see cref="Refusal"/>, for the states of one grain type, also the deferred ones.</summary>
    bool MayDecode(GrainType grainType);

    /// <summary>Judges the states of a grain type, unless that has happened. Await it before a value is read or written.</summary>
    /// <exception cref="ReplicationConfigurationException">The build has a break.</exception>
    /// <exception cref="ReplicationUnavailableException">The build has not served yet, and no leader has answered.</exception>
    Task BeforeUseAsync(GrainType grainType, CancellationToken cancellationToken);
}
