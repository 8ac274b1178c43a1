using Orleans.Concurrency;
using Orleans.Replication.Providers.States;

namespace Orleans.Replication.Recipes;

/// <summary>
/// A value that only the current holder of a lock (<see cref="ILockGrain"/>) can write. It shows how a resource that a lock protects must check fencing tokens: the
/// register stores the greatest token that it has received, and refuses smaller ones. A holder whose lease has expired is therefore refused, even when it does not know
/// that.
/// </summary>
/// <remarks>
/// A new holder must call <see cref="Fence"/> first. After that, writes of earlier holders are refused. Without this call, they are accepted until the new holder's first
/// write.
/// </remarks>
/// <typeparam name="TValue">The type of the value. Orleans must be able to serialize it. Reads are faster if it has <c>[Immutable]</c>.</typeparam>
[Alias("Orleans.Replication.Recipes.IFencedRegisterGrain`1")]
public interface IFencedRegisterGrain<TValue> : IGrainWithStringKey
{
    /// <summary>Reads the value, and the token of the caller that wrote it.</summary>
    [ReadOnly]
    [Alias("Get")]
    ValueTask<FencedValue<TValue>> Get(ReadConsistency consistency = ReadConsistency.Linearizable);

    /// <summary>Refuses all holders with a smaller token from now on.</summary>
    /// <returns>Whether the token was accepted, and the current value.</returns>
    [Alias("Fence")]
    ValueTask<FencedWrite<TValue>> Fence(long token);

    /// <summary>Writes the value.</summary>
    /// <returns>Whether the value was written. If not, the caller no longer holds the lock, and must stop its work.</returns>
    [Alias("Write")]
    ValueTask<FencedWrite<TValue>> Write(long token, TValue value);
}

/// <summary>The content of a fenced register.</summary>
/// <param name="Value">The value; the default when it was never written.</param>
/// <param name="WrittenBy">The token of the caller that wrote the value; 0 when it was never written.</param>
/// <param name="Fence">The greatest token so far. Smaller tokens are refused.</param>
/// <typeparam name="TValue">The type of the value.</typeparam>
[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.FencedValue`1")]
public readonly record struct FencedValue<TValue>([property: Id(0)] TValue? Value, [property: Id(1)] long WrittenBy, [property: Id(2)] long Fence);

/// <summary>The result of a call with a fencing token.</summary>
/// <param name="Accepted">Whether the token was accepted.</param>
/// <param name="Current">The current content.</param>
/// <typeparam name="TValue">The type of the value.</typeparam>
[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.FencedWrite`1")]
public readonly record struct FencedWrite<TValue>([property: Id(0)] bool Accepted, [property: Id(1)] FencedValue<TValue> Current);

/// <inheritdoc cref="IFencedRegisterGrain{TValue}"/>
[Replicated]
internal sealed class FencedRegisterGrain<TValue>([ReplicatedState("fenced")] IReplicatedState<FencedState<TValue>> register) : Grain, IFencedRegisterGrain<TValue>
{
    public ValueTask<FencedValue<TValue>> Get(ReadConsistency consistency) => register.ReadAsync(state => state.Current, consistency);

    public ValueTask<FencedWrite<TValue>> Fence(long token) => register.ApplyAsync(new RaiseFence<TValue>(token));

    public ValueTask<FencedWrite<TValue>> Write(long token, TValue value) => register.ApplyAsync(new WriteFenced<TValue>(token, value));
}

[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.FencedState`1")]
internal sealed record FencedState<TValue> : IHasTokens<FencedState<TValue>>
{
    [Id(0)] public FencedValue<TValue> Current { get; init; }

    public FencedState<TValue> After(FencedState<TValue> former, long version) =>
        new() { Current = Current with { Fence = Math.Max(Current.Fence, former.Current.Fence) } };
}

[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.RaiseFence`1")]
internal sealed record RaiseFence<TValue>([property: Id(0)] long Token) : IReplicatedOperation<FencedState<TValue>, FencedWrite<TValue>>
{
    public OperationResult<FencedState<TValue>, FencedWrite<TValue>> Apply(FencedState<TValue> state, in OperationContext context)
    {
        if (Token <= state.Current.Fence)
            return (state, new(Token == state.Current.Fence, state.Current));
        var raised = state.Current with { Fence = Token };
        return (new FencedState<TValue> { Current = raised }, new(true, raised));
    }
}

[GenerateSerializer, Immutable, Alias("Orleans.Replication.Recipes.WriteFenced`1")]
internal sealed record WriteFenced<TValue>([property: Id(0)] long Token, [property: Id(1)] TValue Value) : IReplicatedOperation<FencedState<TValue>, FencedWrite<TValue>>
{
    public OperationResult<FencedState<TValue>, FencedWrite<TValue>> Apply(FencedState<TValue> state, in OperationContext context)
    {
        if (Token < state.Current.Fence)
            return (state, new(false, state.Current));
        var written = new FencedValue<TValue>(Value, Token, Token);
        return (new FencedState<TValue> { Current = written }, new(true, written));
    }
}
