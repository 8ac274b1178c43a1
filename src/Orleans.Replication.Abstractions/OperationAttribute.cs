using System.Linq.Expressions;
using System.Runtime.CompilerServices;
using Orleans.Replication.Methods;

namespace Orleans.Replication;

/// <summary>
/// Makes a method of a state an operation: <c>stock.ApplyAsync(s => s.Reserve(count))</c> runs it on the leader of the
/// group, one at a time with all other changes, and stores the changed state.
/// </summary>
/// <remarks>
/// The method changes its object, and returns a result or nothing. A method of an
/// <see cref="ImmutableAttribute">immutable</see> state returns an <see cref="OperationResult{TState, TResult}"/>. The
/// leader fills a parameter <c>OperationContext context = default</c>. If the method throws, nothing is written.
/// <para>It must not block, and must have no side effects: all other writes of the group wait for it, and after the loss
/// of a leader it may run again. It cannot be async, static or generic, and cannot have <c>ref</c> or <c>out</c>
/// parameters.</para>
/// </remarks>
/// <param name="name">See <see cref="Name"/>.</param>
[AttributeUsage(AttributeTargets.Method)]
public sealed class OperationAttribute(string? name = null) : Attribute
{
    /// <summary>
    /// The name that silos send to each other, unique within the state; null for the name of the method. It is not stored.
    /// After a rename, pass the former name until all silos and clients run the new build.
    /// </summary>
    public string? Name { get; } = name;
}

/// <summary>Runs the methods of a state that have an <see cref="OperationAttribute"/>.</summary>
public static class OperationExtensions
{
    /// <summary>
    /// Runs a method of the state on the leader, exactly once. Waits until the new state is committed and applied by this
    /// silo's replica.
    /// </summary>
    /// <param name="state">The state.</param>
    /// <param name="call">
    /// One call of an operation, such as <c>s => s.Reserve(count)</c>. The caller evaluates its arguments.
    /// </param>
    /// <param name="cancellationToken">Cancels the waiting, not the operation.</param>
    /// <exception cref="OperationRejectedException">
    /// The method threw, took too long, or made a state that cannot be stored. Nothing was written.
    /// </exception>
    /// <exception cref="OperationNotYetAvailableException">
    /// The leader runs another build, which lacks the method, or would lose or misread a value. Nothing was written.
    /// </exception>
    /// <exception cref="ReplicationUnavailableException">
    /// No leader or quorum in time, or too many queued writes. Nothing was written.
    /// </exception>
    /// <exception cref="ReplicationOutcomeUnknownException">
    /// The call timed out. The operation may have been applied.
    /// </exception>
    /// <exception cref="ReplicationConfigurationException">
    /// A type has no serializer, or the state is unreadable. Nothing was written.
    /// </exception>
    /// <exception cref="ArgumentException">
    /// The lambda is not one call of a valid operation, or an argument uses the state or is too large. Nothing was written.
    /// </exception>
    public static ValueTask<TResult> ApplyAsync<TState, TResult>(
        this IReplicatedState<TState> state, Expression<Func<TState, TResult>> call,
            CancellationToken cancellationToken = default) =>
        Send<TState, TResult>(state, call, cancellationToken);

    /// <inheritdoc cref="ApplyAsync{TState, TResult}(IReplicatedState{TState}, Expression{Func{TState, TResult}}, CancellationToken)"/>
    public static ValueTask<TResult> ApplyAsync<TState, TResult>(
        this IReplicatedState<TState> state,
        Expression<Func<TState, OperationResult<TState, TResult>>> call,
        CancellationToken cancellationToken = default) =>
        Send<TState, TResult>(state, call, cancellationToken);

    /// <inheritdoc cref="ApplyAsync{TState, TResult}(IReplicatedState{TState}, Expression{Func{TState, TResult}}, CancellationToken)"/>
    public static async ValueTask ApplyAsync<TState>(
        this IReplicatedState<TState> state, Expression<Action<TState>> call, CancellationToken cancellationToken = default) =>
        await Send<TState, ValueTuple>(state, call, cancellationToken).ConfigureAwait(false);

    /// <summary>
    /// Adds a step that runs a method of the state. When the method throws or returns false, the whole transaction is rejected
    /// with a <see cref="TransactionRejectedException"/>. Use <c>ApplyOrCancel</c> for an expected refusal, or <c>out _</c> to ignore it.
    /// </summary>
    /// <param name="transaction">The transaction.</param>
    /// <param name="state">The state.</param>
    /// <param name="call">
    /// One call of an operation, such as <c>s => s.Add(count)</c>. Its arguments are taken now, so later changes of
    /// their objects have no effect.
    /// </param>
    /// <exception cref="ArgumentException">
    /// The lambda is not one call of a valid operation, or an argument uses the state. Or the method returns something other than a
    /// number or a <see cref="bool"/>, which may be a refusal.
    /// </exception>
    public static GroupTransaction Apply<TState>(
        this GroupTransaction transaction, StateReference<TState> state, Expression<Action<TState>> call)
    {
        ArgumentNullException.ThrowIfNull(transaction);
        ArgumentNullException.ThrowIfNull(call);
        if (call.Body.Type == typeof(bool) || call.Body.Type == typeof(OperationResult<TState, bool>))
            return transaction.Apply(state, CallReader.Read<TState, bool>(call));
        var step = CallReader.Read<TState, ValueTuple>(call);
        GroupTransaction.RequireIgnorable(step.Method!.ResultType, step);
        return transaction.Apply(state, step);
    }

    /// <summary>
    /// Adds a step that runs a method of the state. Pass <paramref name="step"/> to <see cref="TransactionResult.ResultOf"/>
    /// to get its result. When the method throws, the whole transaction is rejected.
    /// </summary>
    /// <exception cref="ArgumentException">
    /// The lambda is not one call of a valid operation, or an argument uses the state.
    /// </exception>
    public static GroupTransaction Apply<TState, TResult>(
        this GroupTransaction transaction,
        StateReference<TState> state,
        Expression<Func<TState, TResult>> call,
        out TransactionStep<TResult> step) =>
        Add(transaction, state, call, out step);

    /// <inheritdoc cref="Apply{TState, TResult}(GroupTransaction, StateReference{TState}, Expression{Func{TState, TResult}}, out TransactionStep{TResult})"/>
    [OverloadResolutionPriority(1)]
    public static GroupTransaction Apply<TState, TResult>(
        this GroupTransaction transaction,
        StateReference<TState> state,
        Expression<Func<TState, OperationResult<TState, TResult>>> call,
        out TransactionStep<TResult> step) =>
        Add(transaction, state, call, out step);

    /// <summary>
    /// Adds a step that runs a method of the state. If it returns false, the transaction changes nothing, and its result
    /// has <see cref="TransactionResult.CancelledBy"/>. If it throws, the whole transaction is rejected.
    /// </summary>
    /// <exception cref="ArgumentException">
    /// The lambda is not one call of a valid operation, or an argument uses the state.
    /// </exception>
    public static GroupTransaction ApplyOrCancel<TState>(
        this GroupTransaction transaction, StateReference<TState> state, Expression<Func<TState, bool>> call)
    {
        ArgumentNullException.ThrowIfNull(transaction);
        return transaction.ApplyOrCancel(state, CallReader.Read<TState, bool>(call));
    }

    /// <inheritdoc cref="ApplyOrCancel{TState}(GroupTransaction, StateReference{TState}, Expression{Func{TState, bool}})"/>
    public static GroupTransaction ApplyOrCancel<TState>(
        this GroupTransaction transaction,
        StateReference<TState> state,
        Expression<Func<TState, OperationResult<TState, bool>>> call)
    {
        ArgumentNullException.ThrowIfNull(transaction);
        return transaction.ApplyOrCancel(state, CallReader.Read<TState, bool>(call));
    }

    private static ValueTask<TResult> Send<TState, TResult>(
        IReplicatedState<TState> state, LambdaExpression call, CancellationToken cancellationToken)
    {
        ArgumentNullException.ThrowIfNull(state);
        return state.ApplyAsync(CallReader.Read<TState, TResult>(call), cancellationToken);
    }

    private static GroupTransaction Add<TState, TResult>(
        GroupTransaction transaction, StateReference<TState> state, LambdaExpression call, out TransactionStep<TResult> step)
    {
        ArgumentNullException.ThrowIfNull(transaction);
        return transaction.Apply(state, CallReader.Read<TState, TResult>(call), out step);
    }
}
