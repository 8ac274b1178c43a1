using System.Text.Json.Serialization;

namespace Orleans.Replication.Raft.Tests.Consensus;

/// <summary>A simple state for tests.</summary>
internal sealed record Counter(long Value);

/// <summary>The operations on a <see cref="Counter"/>.</summary>
[JsonDerivedType(typeof(Add), "add")]
[JsonDerivedType(typeof(Fail), "fail")]
[JsonDerivedType(typeof(TakeTime), "time")]
internal abstract record CounterOperation : IConsensusOperation<Counter>
{
    public abstract Counter ApplyTo(Counter state, in ApplyContext context);
}

internal sealed record Add(long Amount) : CounterOperation
{
    public override Counter ApplyTo(Counter state, in ApplyContext context) => new(checked(state.Value + Amount));
}

/// <summary>An operation that always throws.</summary>
internal sealed record Fail : CounterOperation
{
    public override Counter ApplyTo(Counter state, in ApplyContext context) => throw new InvalidOperationException("This must not happen.");
}

/// <summary>An operation that stores the values of its context in the state.</summary>
internal sealed record TakeTime : CounterOperation
{
    public override Counter ApplyTo(Counter state, in ApplyContext context) =>
        new(unchecked((long)(context.Seed * 31) + context.Timestamp.UtcTicks + context.Revision));
}
