using Orleans.Runtime;

namespace Orleans.Replication;

/// <summary>The result of a transaction.</summary>
public sealed class TransactionResult
{
    private readonly IReadOnlyList<object?> _results;
    private readonly long _version;

    private TransactionResult(long version, IReadOnlyList<object?> results, IReadOnlyList<TransactionConflict> conflicts)
    {
        _version = version;
        _results = results;
        Conflicts = conflicts;
    }

    /// <summary>
    /// True when the transaction was committed.
    /// Otherwise nothing was changed: a condition did not hold, or a step has cancelled it.
    /// </summary>
    public bool Committed => Conflicts.Count == 0 && CancelledBy is null;

    /// <summary>
    /// The step of <c>ApplyOrCancel</c> whose operation returned false; null if there is none. Steps run only if all
    /// conditions hold, so a cancelled transaction has no <see cref="Conflicts"/>.
    /// </summary>
    public TransactionCancellation? CancelledBy { get; private init; }

    /// <summary>All conditions that did not hold, in the order in which they were added.</summary>
    public IReadOnlyList<TransactionConflict> Conflicts { get; }

    /// <summary>The new version of every state that the transaction changed.</summary>
    /// <exception cref="InvalidOperationException">The transaction was not committed.</exception>
    public long Version => Committed ? _version : throw NotCommitted();

    /// <summary>Gets the result of an operation.</summary>
    /// <exception cref="InvalidOperationException">The transaction was not committed.</exception>
    /// <exception cref="ArgumentException"><paramref name="step"/> belongs to another transaction.</exception>
    public TResult ResultOf<TResult>(TransactionStep<TResult> step)
    {
        if (!Committed)
            throw NotCommitted();
        return step.Operation < _results.Count && _results[step.Operation] is (TResult or null) and var result
            ? (TResult)result!
            : throw new ArgumentException($"The transaction has no operation {step.Operation} with a result of type {typeof(TResult)}.", nameof(step));
    }

    /// <summary>Creates the result of a committed transaction.</summary>
    /// <param name="version">The version of the transaction.</param>
    /// <param name="results">The results of the operations, in order.</param>
    public static TransactionResult Of(long version, params IReadOnlyList<object?> results) => new(version, results, []);

    /// <summary>Creates the result of a transaction whose conditions did not hold.</summary>
    /// <exception cref="ArgumentException"><paramref name="conflicts"/> is empty.</exception>
    public static TransactionResult Refused(IReadOnlyList<TransactionConflict> conflicts)
    {
        ArgumentNullException.ThrowIfNull(conflicts);
        return conflicts.Count > 0
            ? new(0, [], conflicts)
            : throw new ArgumentException("A refused transaction needs at least one conflict.", nameof(conflicts));
    }

    /// <summary>Creates the result of a transaction that one of its steps has cancelled.</summary>
    public static TransactionResult Cancelled(TransactionCancellation step)
    {
        ArgumentNullException.ThrowIfNull(step);
        return new(0, [], []) { CancelledBy = step };
    }

    private InvalidOperationException NotCommitted() => new(CancelledBy is { } step
        ? $"The transaction was not committed, so it has no results: an operation on state '{step.StateName}' of {step.Grain} "
            + $"returned false. Check {nameof(Committed)} first."
        : $"The transaction was not committed, so it has no results: state '{Conflicts[0].StateName}' of {Conflicts[0].Grain} "
        + $"had version {Conflicts[0].ActualVersion}"
        + $"{(Conflicts[0].ExpectedVersion is { } expected ? $", and {expected} was required" : ", and was required to exist")}. Check {nameof(Committed)} first.");
}

/// <summary>The step that has cancelled a transaction.</summary>
/// <param name="grain">See <see cref="Grain"/>.</param>
/// <param name="stateName">See <see cref="StateName"/>.</param>
/// <param name="step">See <see cref="Step"/>.</param>
[GenerateSerializer, Immutable]
[Alias("Orleans.Replication.TransactionCancellation")]
public sealed class TransactionCancellation(GrainId grain, string stateName, int step)
{
    /// <summary>The grain on whose state or dictionary the operation ran.</summary>
    [Id(0)]
    public GrainId Grain { get; } = grain;

    /// <summary>The name of the state or dictionary.</summary>
    [Id(1)]
    public string StateName { get; } = stateName;

    /// <summary>The number of the step, from 0. Conditions are not counted.</summary>
    [Id(2)]
    public int Step { get; } = step;
}

/// <summary>A condition of a transaction that did not hold.</summary>
/// <param name="Grain">The grain of the state.</param>
/// <param name="StateName">The state's name.</param>
/// <param name="ExpectedVersion">The required version; 0 when the state must not exist; null when it must exist with any version.</param>
/// <param name="ActualVersion">The version that the state had when the transaction ran; 0 when the state did not exist.</param>
[GenerateSerializer, Immutable]
[Alias("Orleans.Replication.TransactionConflict")]
public sealed record TransactionConflict(
    [property: Id(0)] GrainId Grain,
    [property: Id(1)] string StateName,
    [property: Id(2)] long? ExpectedVersion,
    [property: Id(3)] long ActualVersion);

/// <summary>
/// An operation of a transaction threw, or returned a false that nobody takes. Nothing of the transaction was written.
/// </summary>
[GenerateSerializer]
[Alias("Orleans.Replication.TransactionRejectedException")]
public sealed class TransactionRejectedException : OperationRejectedException
{
    /// <summary>Creates the exception.</summary>
    /// <param name="grain">The grain on whose state the operation ran.</param>
    /// <param name="stateName">The state's name.</param>
    /// <param name="message">The reason.</param>
    /// <param name="errorType">The full type name of the exception that the operation threw.</param>
    public TransactionRejectedException(GrainId grain, string stateName, string message, string errorType = "")
        : base($"The transaction was rejected by an operation on state '{stateName}' of {grain}: {message}", errorType)
    {
        Grain = grain;
        StateName = stateName;
    }

    /// <summary>The grain on whose state the operation ran.</summary>
    [Id(0)]
    public GrainId Grain { get; private set; }

    /// <summary>The state's name.</summary>
    [Id(1)]
    public string StateName { get; private set; }
}
