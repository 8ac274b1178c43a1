using Orleans;
using Orleans.Replication;

namespace UpgradeSilo;

/// <summary>Adds one. A negative sequence is refused, with another text in each release.</summary>
[GenerateSerializer, Immutable]
[Alias("Upgrades.Add")]
public sealed record Add([property: Id(0)] int Sequence) : IReplicatedOperation<Counter, long>
{
    public OperationResult<Counter, long> Apply(Counter state, in OperationContext context)
    {
#if VERSION_2
        if (Sequence < 0)
            throw new InvalidOperationException("A sequence number cannot be negative.");
#else
        if (Sequence < 0)
            throw new InvalidOperationException("The sequence is negative.");
#endif
        var total = state.Total + 1;
        return (state with { Total = total, Steps = state.Steps.Add(new Step(Sequence, context.Index)) }, total);
    }
}

#if VERSION_2
/// <summary>Sets the new property: an operation that release 1 does not know.</summary>
[GenerateSerializer, Immutable]
[Alias("Upgrades.Note")]
public sealed record Note([property: Id(0)] string Remark) : IReplicatedOperation<Counter, long>
{
    public OperationResult<Counter, long> Apply(Counter state, in OperationContext context) => (state with { Remark = Remark }, state.Total);
}
#endif
