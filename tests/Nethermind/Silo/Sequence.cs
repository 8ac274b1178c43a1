using Orleans.Replication;

namespace NethermindSilo;

/// <summary>The numbers from 1 to <paramref name="Last"/> were written.</summary>
[GenerateSerializer, Immutable, Alias("Drill.Sequence")]
public sealed record Sequence([property: Id(0)] long Last)
{
    public Sequence()
        : this(0)
    {
    }
}

/// <summary>Takes only the next number. So a retry is safe, and later writes cannot hide a lost one.</summary>
[GenerateSerializer, Immutable, Alias("Drill.Append")]
public sealed record Append([property: Id(0)] long Number) : IReplicatedOperation<Sequence, long>
{
    public OperationResult<Sequence, long> Apply(Sequence state, in OperationContext context) =>
        Number == state.Last + 1 ? (new Sequence(Number), Number) : (state, state.Last);
}

[Alias("Drill.IPlaceGrain")]
public interface IPlaceGrain : IGrainWithGuidKey
{
    [Alias("Where")]
    Task<SiloAddress> WhereAsync();
}

public sealed class PlaceGrain(ILocalSiloDetails silo) : Grain, IPlaceGrain
{
    public Task<SiloAddress> WhereAsync() => Task.FromResult(silo.SiloAddress);
}
