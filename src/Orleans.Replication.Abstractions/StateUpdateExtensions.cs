using System.Diagnostics;
using System.Diagnostics.CodeAnalysis;
using System.Runtime.CompilerServices;

namespace Orleans.Replication;

/// <summary>Changes a state with code that runs on the caller's silo, and may do I/O.</summary>
public static class StateUpdateExtensions
{
    /// <summary>Shorter than Orleans' default response timeout, so that the caller of a grain gets the reason.</summary>
    private static readonly TimeSpan DefaultTimeLimit = TimeSpan.FromSeconds(20);

    /// <summary>Concurrent updates through one object would only make each other fail, so they take turns.</summary>
    private static readonly ConditionalWeakTable<object, SemaphoreSlim> Turns = [];

    /// <summary>
    /// Reads the latest state, calls <paramref name="update"/>, and writes its result if the state still has the version
    /// that was read. Otherwise it starts again. Updates through one <see cref="IReplicatedState{TState}"/> take turns.
    /// </summary>
    /// <param name="state">The state.</param>
    /// <param name="update">
    /// Returns the new state. It may run several times, and only the last result is written. If it throws, nothing is
    /// written, and the caller gets that exception. It must not update the same state.
    /// </param>
    /// <param name="timeLimit">No attempt starts after this time. A running one is not ended. Default: 20 seconds.</param>
    /// <param name="cancellationToken">Cancels the waiting and further attempts, but not a write that was sent.</param>
    /// <returns>The state that was written.</returns>
    /// <exception cref="VersionMismatchException">
    /// Other writes came first until the time limit. Nothing was written.
    /// </exception>
    /// <exception cref="ReplicationBusyException">Earlier updates ran until the time limit. Nothing was written.</exception>
    /// <exception cref="ReplicationUnavailableException">
    /// The read or the write was not possible. Nothing was written.
    /// </exception>
    /// <exception cref="ReplicationOutcomeUnknownException">
    /// The write timed out, and may have happened. It is not repeated.
    /// </exception>
    /// <exception cref="ArgumentOutOfRangeException">The time limit is negative, or longer than 24 days.</exception>
    [SuppressMessage(
        "Reliability", "CA2007", Justification = "The update is the caller's code, and must run on the caller's scheduler.")]
    public static async ValueTask<TState> UpdateAsync<TState>(
        this IReplicatedState<TState> state,
        Func<TState, Task<TState>> update,
        TimeSpan? timeLimit = null,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(state);
        ArgumentNullException.ThrowIfNull(update);
        var (limit, began) = (timeLimit ?? DefaultTimeLimit, Stopwatch.GetTimestamp());
        ArgumentOutOfRangeException.ThrowIfLessThan(limit, TimeSpan.Zero, nameof(timeLimit));
        ArgumentOutOfRangeException.ThrowIfGreaterThan(limit, TimeSpan.FromDays(24), nameof(timeLimit));

        var turn = Turns.GetValue(state, static _ => new(1));
        if (!await turn.WaitAsync(limit, cancellationToken))
        {
            throw new ReplicationBusyException(
                $"An update of {state.Reference} has waited {limit} for earlier updates. Nothing was written. "
                + "Use an operation for a state that changes often, and do not call UpdateAsync inside its own lambda.");
        }

        try
        {
            while (true)
            {
                var (before, version) = await (state is IUnsharedReads<TState> own
                    ? own.ReadUnsharedAsync(cancellationToken)
                    : state.ReadVersionedAsync(ReadConsistency.Linearizable, cancellationToken));
                var after = await (version == 0 && state is IUnsharedReads<TState> missing ? missing.CreateAsync(before, update) : update(before));
                cancellationToken.ThrowIfCancellationRequested();
                try
                {
                    await state.WriteAsync(after, version, cancellationToken);
                    return after;
                }
                catch (VersionMismatchException) when (Stopwatch.GetElapsedTime(began) < limit)
                {
                    // Nothing was written, so another attempt is safe.
                }
            }
        }
        finally
        {
            turn.Release();
        }
    }

    /// <inheritdoc cref="UpdateAsync{TState}(IReplicatedState{TState}, Func{TState, Task{TState}}, TimeSpan?, CancellationToken)"/>
    public static ValueTask<TState> UpdateAsync<TState>(
        this IReplicatedState<TState> state,
        Func<TState, TState> update,
        TimeSpan? timeLimit = null,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(update);
        return state.UpdateAsync(before => Task.FromResult(update(before)), timeLimit, cancellationToken);
    }

    /// <summary>Like <c>UpdateAsync</c>, but the lambda also returns a result: <c>return (newState, result);</c></summary>
    /// <param name="state">The state.</param>
    /// <param name="update">
    /// Returns the new state and the result. It may run several times. If it throws, nothing is written.
    /// </param>
    /// <param name="timeLimit">No attempt starts after this time. A running one is not ended. Default: 20 seconds.</param>
    /// <param name="cancellationToken">Cancels the waiting and further attempts, but not a write that was sent.</param>
    /// <returns>The result of the attempt whose state was written.</returns>
    /// <inheritdoc cref="UpdateAsync{TState}(IReplicatedState{TState}, Func{TState, Task{TState}}, TimeSpan?, CancellationToken)" path="/exception"/>
    public static async ValueTask<TResult> UpdateWithResultAsync<TState, TResult>(
        this IReplicatedState<TState> state,
        Func<TState, Task<(TState State, TResult Result)>> update,
        TimeSpan? timeLimit = null,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(update);
        (TState State, TResult Result) last = default;
        await state.UpdateAsync(AttemptAsync, timeLimit, cancellationToken).ConfigureAwait(false);
        return last.Result;

        async Task<TState> AttemptAsync(TState before) => (last = await update(before).ConfigureAwait(false)).State;
    }

    /// <inheritdoc cref="UpdateWithResultAsync{TState, TResult}(IReplicatedState{TState},
    /// Func{TState, Task{ValueTuple{TState, TResult}}}, TimeSpan?, CancellationToken)"/>
    public static ValueTask<TResult> UpdateWithResultAsync<TState, TResult>(
        this IReplicatedState<TState> state,
        Func<TState, (TState State, TResult Result)> update,
        TimeSpan? timeLimit = null,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(update);
        return state.UpdateWithResultAsync(before => Task.FromResult(update(before)), timeLimit, cancellationToken);
    }
}

/// <summary>A state whose ordinary reads may share one object. An update must not change that object.</summary>
internal interface IUnsharedReads<TState>
{
    /// <summary>A linearizable read that always decodes a new object.</summary>
    ValueTask<VersionedState<TState>> ReadUnsharedAsync(CancellationToken cancellationToken);

    /// <summary>Runs the update of a missing state, and rejects a result that lacks an initial value. The last run counts.</summary>
    Task<TState> CreateAsync(TState initial, Func<TState, Task<TState>> update);
}
