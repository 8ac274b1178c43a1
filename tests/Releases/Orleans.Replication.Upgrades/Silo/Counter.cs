using System.Collections.Immutable;
using Orleans;

namespace UpgradeSilo;

/// <summary>A counter with all its steps. Release 2 adds a property.</summary>
[GenerateSerializer, Immutable]
[Alias("Upgrades.Counter")]
public sealed record Counter
{
    [Id(0)]
    public long Total { get; init; }

    [Id(1)]
    public ImmutableArray<Step> Steps { get; init; } = [];

#if VERSION_2
    [Id(2)]
    public string? Remark { get; init; }
#endif
}

/// <summary>What an operation did, and where in the group's history.</summary>
[GenerateSerializer, Immutable]
[Alias("Upgrades.Step")]
public readonly record struct Step([property: Id(0)] int Sequence, [property: Id(1)] long Index);
