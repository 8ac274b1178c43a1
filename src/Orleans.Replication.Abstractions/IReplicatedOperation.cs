using System.Runtime.InteropServices;
using Orleans.Runtime;

namespace Orleans.Replication;

/// <summary>
/// A change to a state. It runs on the leader of the group, one at a time with all other changes. The implementation is a class or record that Orleans can serialize; its fields are
/// the arguments. A method with <see cref="OperationAttribute"/> does the same with less code.
/// </summary>
/// <remarks>
/// The log stores the state that the operation returned, not the operation. The other silos apply that state and run no application code. A type may implement this interface only once.
/// </remarks>
/// <typeparam name="TState">The type of the state that the operation changes.</typeparam>
/// <typeparam name="TResult">The result for the caller; a type that Orleans can serialize.</typeparam>
public interface IReplicatedOperation<TState, TResult>
{
    /// <summary>
    /// Returns the new state and the result. When the leader is lost before the commit, the operation runs again on the next leader, and only one of the runs takes effect. The operation must
    /// therefore have no side effects: no I/O, no grain calls. It must not block, because all other writes to the group wait for it. An operation that runs longer than
    /// <c>RaftReplicationOptions.EvaluationTimeout</c> is rejected.
    /// </summary>
    /// <param name="state">
    /// The current state; a new <typeparamref name="TState"/> when the state does not exist. The operation may change and return this object, or return another one. When the state is
    /// unchanged, nothing is written and the version stays the same.
    /// </param>
    /// <param name="context">The operation's place in the group's history.</param>
    /// <exception cref="Exception">
    /// Any exception rejects the operation. Nothing is written, and the caller gets an <see cref="OperationRejectedException"/> with the type and message of the exception.
    /// </exception>
    OperationResult<TState, TResult> Apply(TState state, in OperationContext context);
}

/// <summary>The place of an operation in the history of its group.</summary>
/// <remarks>
/// An empty context, as an operation gets it when another one calls it without that argument, has the values of the running operation.
/// </remarks>
[StructLayout(LayoutKind.Auto)]
public readonly struct OperationContext
{
    /// <summary>False only for <c>default</c>, because <see cref="Index"/> is required.</summary>
    private readonly bool _isFilled;

    /// <summary>The new version of the state. All operations of one transaction have the same version.</summary>
    public required long Index
    {
        get => IsInner ? OperationScope.Running.Index : field;
        init => (field, _isFilled) = (value, true);
    }

    /// <summary>The group's time. It never goes back, even when another silo becomes the leader. Only an operator can set it back.</summary>
    public required DateTimeOffset Timestamp { get => IsInner && field == default ? OperationScope.Running.Timestamp : field; init; }

    /// <summary>The grain that owns the state.</summary>
    public required GrainId GrainId { get => IsInner && field.IsDefault ? OperationScope.Running.GrainId : field; init; }

    /// <summary>Null outside a group, as when a unit test calls an operation directly.</summary>
    internal OperationScope? Scope { get; init; }

    private bool IsInner => !_isFilled && OperationScope.Running._isFilled;

    /// <summary>
    /// Deletes the state when the operation returns, as <c>ClearAsync</c> does. The caller still gets the result, and the
    /// state that the operation returns or has changed is ignored. If the operation throws, nothing is deleted.
    /// </summary>
    /// <remarks>Does nothing outside a group, as when a unit test calls an operation directly.</remarks>
    /// <exception cref="InvalidOperationException">
    /// An operation has called another one without passing its context on. Or this is an operation of a dictionary.
    /// Remove its items instead: an empty dictionary has no record.
    /// </exception>
    public void DeleteState()
    {
        if (Scope == OperationScope.OfDictionary)
            throw new InvalidOperationException(
                "An operation of a dictionary has no state to delete. Remove its items instead.");

        // The inner operation may belong to a part of the state, and must not delete the whole by accident.
        if (Scope is null && OperationScope.Running.Scope is { } outer && outer != OperationScope.OfDictionary)
        {
            throw new InvalidOperationException(
                "DeleteState was called on an empty context. An operation that calls another one must take an "
                + "OperationContext, and pass it on.");
        }

        Scope?.DeletesState = true;
    }
}

/// <summary>What the leader and one run of an operation share, beside the state and the result.</summary>
internal sealed class OperationScope
{
    public static readonly OperationScope OfDictionary = new();

    /// <summary>The context of the operation that this thread runs for a group; empty if it runs none.</summary>
    [field: ThreadStatic]
    public static OperationContext Running { get; set; }

    /// <summary>False if the operation gets the initial state because no record exists.</summary>
    public bool StateExists { get; init; }

    /// <summary>See <see cref="OperationContext.DeleteState"/>.</summary>
    public bool DeletesState { get; set; }
}

/// <summary>The return value of an operation. A tuple converts to it: <c>return (newState, result);</c></summary>
/// <remarks>An operation that returns <c>default</c> is rejected, because that would erase its state.</remarks>
/// <param name="State">The new state.</param>
/// <param name="Result">The result for the caller.</param>
/// <typeparam name="TState">The state.</typeparam>
/// <typeparam name="TResult">The result.</typeparam>
public readonly record struct OperationResult<TState, TResult>(TState State, TResult Result) : IOperationResult
{
    /// <summary>False only for <c>default</c>. So that differs from <c>(0, false)</c>.</summary>
    private readonly bool _isConstructed = true;

    /// <summary>The new state.</summary>
    public TState State
    {
        get;
        init
        {
            field = value;
            _isConstructed = true;
        }
    } = State;

    internal bool IsDefault => !_isConstructed;

    (object? State, object? Result) IOperationResult.Parts => (IsDefault ? null : State, Result);

    /// <summary>Converts a tuple of the new state and the result for the caller.</summary>
    public static implicit operator OperationResult<TState, TResult>((TState State, TResult Result) outcome) =>
        new(outcome.State, outcome.Result);
}

/// <summary>An <see cref="OperationResult{TState, TResult}"/> of any types.</summary>
internal interface IOperationResult
{
    /// <summary>The state is null for <c>default</c>, also if it is a struct.</summary>
    (object? State, object? Result) Parts { get; }
}

/// <summary>
/// Marks an operation that frees space: for example, it removes an item or releases a lock. The operation is accepted even when the disks of the silos are nearly full. Other operations
/// are then rejected with <see cref="ReplicationDiskFullException"/>.
/// </summary>
[AttributeUsage(AttributeTargets.Class | AttributeTargets.Struct | AttributeTargets.Method, Inherited = false)]
public sealed class FreesSpaceAttribute : Attribute;
