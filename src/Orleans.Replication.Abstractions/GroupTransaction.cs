using System.Numerics;
using Orleans.Serialization;

namespace Orleans.Replication;

/// <summary>
/// A transaction on several states and collections of one group: conditions, writes and operations.
/// <see cref="IReplicationGroup.TransactAsync"/> commits them together.
/// Building a transaction changes nothing. This type is not thread-safe.
/// </summary>
/// <example>
/// <code>
/// var transfer = new GroupTransaction()
///     .ApplyOrCancel(from, account => account.Withdraw(30))
///     .Apply(to, account => account.Deposit(30));
/// var outcome = await group.TransactAsync(transfer);
/// return outcome.Committed;
/// </code>
/// </example>
public sealed class GroupTransaction
{
    /// <summary>Maximum number of conditions and steps together.</summary>
    public const int MaxParts = 1_024;

    private readonly List<Action<ITransactionVisitor>> _conditions = [];
    private readonly List<Action<ITransactionVisitor>> _steps = [];
    private readonly DeepCopier? _copier;
    private int _operations;

    /// <summary>
    /// Creates a transaction. Each step takes the content of its values, operations and arguments when it is added, so later
    /// changes of those objects have no effect. It uses the serializer of a silo or client that this process has started.
    /// </summary>
    public GroupTransaction()
    {
    }

    /// <summary>
    /// Creates a transaction that copies the objects of each step with a given copier, also before any silo or client has started.
    /// As in a grain call, an object with <see cref="ImmutableAttribute"/> is not copied.
    /// </summary>
    /// <param name="copier">Orleans' copier, which is a service of each silo and client.</param>
    public GroupTransaction(DeepCopier copier)
    {
        ArgumentNullException.ThrowIfNull(copier);
        _copier = copier;
    }

    /// <summary>The number of conditions and steps.</summary>
    public int Parts => _conditions.Count + _steps.Count;

    /// <summary>See <see cref="OverwriteExtensions.AllowOverwrite"/>.</summary>
    internal bool MayOverwrite { get; set; }

    /// <summary>Adds a condition: before the transaction, the state must have this version. Otherwise nothing is changed.</summary>
    /// <param name="state">The state.</param>
    /// <param name="version">The expected version; 0 when the state must not exist.</param>
    /// <exception cref="ArgumentOutOfRangeException"><paramref name="version"/> is negative.</exception>
    public GroupTransaction Require<TState>(StateReference<TState> state, long version)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(version);
        _conditions.Add(visitor => visitor.Require(state, version));
        return this;
    }

    /// <summary>Adds a condition: the state must exist before the transaction, with any version. Otherwise nothing is changed.</summary>
    public GroupTransaction RequireExists<TState>(StateReference<TState> state)
    {
        _conditions.Add(visitor => visitor.Require(state, version: null));
        return this;
    }

    /// <summary>Adds a step that replaces the whole state.</summary>
    public GroupTransaction Write<TState>(StateReference<TState> state, TState value)
    {
        var kept = Keep(value);
        _steps.Add(visitor => visitor.Write(state, kept()));
        return this;
    }

    /// <summary>Adds a step that deletes the state, if it exists.</summary>
    public GroupTransaction Clear<TState>(StateReference<TState> state)
    {
        _steps.Add(visitor => visitor.Clear(state));
        return this;
    }

    /// <summary>
    /// Adds a step that runs an operation on the state. An exception rejects the whole transaction, and so does a result of
    /// false: the caller gets a <see cref="TransactionRejectedException"/>. To ignore that result, pass <c>out _</c>.
    /// </summary>
    /// <exception cref="ArgumentException">The result is neither a number nor a <see cref="bool"/>, so it may be a refusal.</exception>
    public GroupTransaction Apply<TState, TResult>(StateReference<TState> state, IReplicatedOperation<TState, TResult> operation)
    {
        RequireIgnorable(typeof(TResult), operation?.GetType());
        return Apply(state, operation!, out _).RejectIfFalse<TResult>();
    }

    /// <summary>
    /// Adds a step that runs an operation on the state.
    /// An exception rejects the whole transaction, but a result of false does not.
    /// </summary>
    /// <param name="state">The state.</param>
    /// <param name="operation">The operation.</param>
    /// <param name="step">Identifies the operation's result for <see cref="TransactionResult.ResultOf"/>.</param>
    public GroupTransaction Apply<TState, TResult>(
        StateReference<TState> state, IReplicatedOperation<TState, TResult> operation, out TransactionStep<TResult> step)
    {
        ArgumentNullException.ThrowIfNull(operation);
        var kept = Keep(operation);
        step = new TransactionStep<TResult>(_operations++);
        _steps.Add(visitor => visitor.Apply(state, kept()));
        return this;
    }

    /// <summary>
    /// Adds a step that runs an operation on the state. If it returns false, the transaction changes nothing, and its
    /// result has <see cref="TransactionResult.CancelledBy"/>. If it throws, the whole transaction is rejected.
    /// </summary>
    public GroupTransaction ApplyOrCancel<TState>(StateReference<TState> state, IReplicatedOperation<TState, bool> operation) =>
        Apply(state, operation, out _).CancelIfFalse(throws: false);

    /// <summary>Adds a condition: before the transaction, an item of a dictionary must have this version.</summary>
    /// <param name="version">The expected version; 0 when the item must not exist.</param>
    /// <exception cref="ArgumentOutOfRangeException"><paramref name="version"/> is negative.</exception>
    public GroupTransaction Require<TKey, TValue>(DictionaryReference<TKey, TValue> dictionary, TKey key, long version)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(version);
        _conditions.Add(visitor => visitor.Collections.Require(dictionary, key, version));
        return this;
    }

    /// <summary>Adds a condition: an item of a dictionary must exist before the transaction, with any version.</summary>
    public GroupTransaction RequireExists<TKey, TValue>(DictionaryReference<TKey, TValue> dictionary, TKey key)
    {
        _conditions.Add(visitor => visitor.Collections.Require(dictionary, key, version: null));
        return this;
    }

    /// <summary>
    /// Adds a condition: before the transaction, a queue or a log must start at this offset. With the offset of an item that was
    /// peeked, it means that nobody has removed the item. A conflict has offsets in place of versions.
    /// </summary>
    /// <exception cref="ArgumentOutOfRangeException"><paramref name="offset"/> is negative.</exception>
    public GroupTransaction RequireFirst<T>(LogReference<T> queue, long offset)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(offset);
        _conditions.Add(visitor => visitor.Collections.RequireFirst(queue, offset));
        return this;
    }

    /// <summary>Adds a step that adds or replaces an item of a dictionary.</summary>
    /// <param name="timeToLive">The item expires after this time; null for never.</param>
    public GroupTransaction Set<TKey, TValue>(DictionaryReference<TKey, TValue> dictionary, TKey key, TValue value, TimeSpan? timeToLive = null)
    {
        var kept = Keep(value);
        _steps.Add(visitor => visitor.Collections.Set(dictionary, key, kept(), timeToLive));
        return this;
    }

    /// <summary>Adds a step that removes an item of a dictionary, if it exists.</summary>
    public GroupTransaction Remove<TKey, TValue>(DictionaryReference<TKey, TValue> dictionary, TKey key)
    {
        _steps.Add(visitor => visitor.Collections.Remove(dictionary, key));
        return this;
    }

    /// <summary>Adds a step that removes all items of a dictionary.</summary>
    public GroupTransaction Clear<TKey, TValue>(DictionaryReference<TKey, TValue> dictionary)
    {
        _steps.Add(visitor => visitor.Collections.Clear(dictionary));
        return this;
    }

    /// <summary>
    /// Adds a step that runs an operation on a dictionary. An exception rejects the whole transaction, and so does a result of
    /// false: the caller gets a <see cref="TransactionRejectedException"/>. To ignore that result, pass <c>out _</c>.
    /// </summary>
    /// <exception cref="ArgumentException">The result is neither a number nor a <see cref="bool"/>, so it may be a refusal.</exception>
    public GroupTransaction Apply<TKey, TValue, TResult>(
        DictionaryReference<TKey, TValue> dictionary, IDictionaryOperation<TKey, TValue, TResult> operation)
    {
        RequireIgnorable(typeof(TResult), operation?.GetType());
        return Apply(dictionary, operation!, out _).RejectIfFalse<TResult>();
    }

    /// <summary>
    /// Adds a step that runs an operation on a dictionary.
    /// An exception rejects the whole transaction, but a result of false does not.
    /// </summary>
    /// <param name="step">Identifies the operation's result for <see cref="TransactionResult.ResultOf"/>.</param>
    public GroupTransaction Apply<TKey, TValue, TResult>(
        DictionaryReference<TKey, TValue> dictionary, IDictionaryOperation<TKey, TValue, TResult> operation, out TransactionStep<TResult> step)
    {
        ArgumentNullException.ThrowIfNull(operation);
        var kept = Keep(operation);
        step = new TransactionStep<TResult>(_operations++);
        _steps.Add(visitor => visitor.Collections.Apply(dictionary, kept()));
        return this;
    }

    /// <summary>
    /// Adds a step that runs an operation on a dictionary. If it returns false, the transaction changes nothing, and its
    /// result has <see cref="TransactionResult.CancelledBy"/>. If it throws, the whole transaction is rejected.
    /// </summary>
    public GroupTransaction ApplyOrCancel<TKey, TValue>(
        DictionaryReference<TKey, TValue> dictionary, IDictionaryOperation<TKey, TValue, bool> operation) =>
        Apply(dictionary, operation, out _).CancelIfFalse(throws: false);

    /// <summary>
    /// Adds a step that appends an item to a queue or a log. If that is full, the whole transaction fails with a
    /// <see cref="CollectionFullException"/>.
    /// </summary>
    public GroupTransaction Enqueue<T>(LogReference<T> queue, T item)
    {
        var kept = Keep(item);
        _steps.Add(visitor => visitor.Collections.Enqueue(queue, kept()));
        return this;
    }

    /// <summary>
    /// Adds a step that removes an item of a queue or a log, and all items before it. Together with <see cref="RequireFirst"/>, it
    /// takes an item that was peeked, exactly once.
    /// </summary>
    /// <exception cref="ArgumentOutOfRangeException"><paramref name="offset"/> is negative.</exception>
    public GroupTransaction RemoveThrough<T>(LogReference<T> queue, long offset)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(offset);
        _steps.Add(visitor => visitor.Collections.RemoveThrough(queue, offset));
        return this;
    }

    /// <summary>Visits the conditions, then the steps.</summary>
    internal void Accept(ITransactionVisitor visitor)
    {
        foreach (var part in _conditions)
            part(visitor);
        foreach (var part in _steps)
            part(visitor);
    }

    /// <summary>Refuses a step whose result nobody takes, if that result could be a refusal which the transaction cannot recognize.</summary>
    /// <param name="operation">Names the step in the error.</param>
    internal static void RequireIgnorable(Type result, object? operation)
    {
        ArgumentNullException.ThrowIfNull(operation);
        if (result == typeof(void) || result == typeof(ValueTuple) || result == typeof(bool) || IsNumber(result))
            return;
        throw new ArgumentException(
            $"The step {operation} returns {result}, and nobody takes that result. If it is a refusal, the other steps would still be "
            + "committed. To refuse, return a bool and add the step with ApplyOrCancel. If the other steps must be committed with any "
            + "result, pass 'out _' to Apply.");
    }

    private static bool IsNumber(Type type) => type != typeof(char)
        && (type.IsPrimitive || type.GetInterfaces().Any(one => one.IsGenericType && one.GetGenericTypeDefinition() == typeof(INumberBase<>)));

    /// <summary>A result of false that nobody takes is probably a refusal, so the other steps must not be committed.</summary>
    private GroupTransaction RejectIfFalse<TResult>() => typeof(TResult) == typeof(bool) ? CancelIfFalse(throws: true) : this;

    private GroupTransaction CancelIfFalse(bool throws)
    {
        _steps[^1] += visitor => visitor.CancelIfFalse(throws);
        return this;
    }

    private Func<T> Keep<T>(T value)
    {
        if (_copier is null)
            return StepValues.Keep(value);
        var copy = _copier.Copy(value)!;
        return () => copy;
    }
}

/// <summary>Identifies an operation in a <see cref="GroupTransaction"/>. Pass it to <see cref="TransactionResult.ResultOf"/> to get the operation's result.</summary>
/// <param name="Operation">The number of the operation in the transaction, from 0.</param>
/// <typeparam name="TResult">The operation's result.</typeparam>
public readonly record struct TransactionStep<TResult>(int Operation);

/// <summary>Visits the parts of a <see cref="GroupTransaction"/>: first the conditions, then the steps.</summary>
internal interface ITransactionVisitor
{
    /// <summary>Visits the parts that use collections.</summary>
    ICollectionVisitor Collections { get; }

    /// <summary>A condition: the state has this version (0: it does not exist). Null means any version except 0.</summary>
    void Require<TState>(in StateReference<TState> state, long? version);

    /// <summary>A write of the whole state.</summary>
    void Write<TState>(in StateReference<TState> state, TState value);

    /// <summary>A deletion.</summary>
    void Clear<TState>(in StateReference<TState> state);

    /// <summary>An operation.</summary>
    void Apply<TState, TResult>(in StateReference<TState> state, IReplicatedOperation<TState, TResult> operation);

    /// <summary>Makes the last step cancel the transaction if its operation returns false.</summary>
    /// <param name="throws">True if the caller then gets an exception, because it does not expect a cancellation.</param>
    void CancelIfFalse(bool throws);
}

/// <summary>The parts of a <see cref="GroupTransaction"/> that use collections. Each is described there.</summary>
internal interface ICollectionVisitor
{
    void Require<TKey, TValue>(DictionaryReference<TKey, TValue> dictionary, TKey key, long? version);

    void RequireFirst<T>(LogReference<T> queue, long offset);

    void Set<TKey, TValue>(DictionaryReference<TKey, TValue> dictionary, TKey key, TValue value, TimeSpan? timeToLive);

    void Remove<TKey, TValue>(DictionaryReference<TKey, TValue> dictionary, TKey key);

    void Clear<TKey, TValue>(DictionaryReference<TKey, TValue> dictionary);

    void Apply<TKey, TValue, TResult>(DictionaryReference<TKey, TValue> dictionary, IDictionaryOperation<TKey, TValue, TResult> operation);

    void Enqueue<T>(LogReference<T> queue, T item);

    void RemoveThrough<T>(LogReference<T> queue, long offset);
}
