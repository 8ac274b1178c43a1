namespace Orleans.Replication.Simulator.Applications;

/// <summary>The number of the last write.</summary>
[GenerateSerializer, Alias("Permit"), Immutable]
internal sealed record Permit([property: Id(0)] int Number = 0);

/// <summary>Returns the new version; 0 if the state has the number already.</summary>
[GenerateSerializer, Alias("SetPermit")]
internal sealed record SetPermit([property: Id(0)] int Number) : IReplicatedOperation<Permit, long>
{
    public OperationResult<Permit, long> Apply(Permit state, in OperationContext context) =>
        state.Number == Number ? (state, 0) : (new Permit(Number), context.Index);
}

internal interface IPermit : IGrainWithStringKey
{
    Task<VersionedState<Permit>> Read();

    Task<long> Set(int number);
}

/// <summary>One grain type in three builds. A silo has the class of its <see cref="Settings.ReadLease"/>.</summary>
internal abstract class PermitGrain(IReplicatedState<Permit> state) : Grain, IPermit
{
    public const string Type = "permit";
    public const string State = "permit";

    public static readonly TimeSpan Short = Ms(500);
    public static readonly TimeSpan Long = Seconds(2);

    public static IEnumerable<Type> ClassesOtherThan(TimeSpan lease) =>
        new[] { typeof(PlainPermitGrain), typeof(ShortPermitGrain), typeof(LongPermitGrain) }
            .Where((_, build) => build != (lease == Short ? 1 : lease == Long ? 2 : 0));

    public Task<VersionedState<Permit>> Read() => state.ReadVersionedAsync().AsTask();

    public Task<long> Set(int number) => state.ApplyAsync(new SetPermit(number)).AsTask();
}

[Replicated, GrainType(Type)]
internal sealed class PlainPermitGrain([ReplicatedState(PermitGrain.State)] IReplicatedState<Permit> state)
    : PermitGrain(state);

[Replicated, GrainType(Type)]
internal sealed class ShortPermitGrain(
    [ReplicatedState(PermitGrain.State, ReadLease = "00:00:00.5")] IReplicatedState<Permit> state)
    : PermitGrain(state);

[Replicated, GrainType(Type)]
internal sealed class LongPermitGrain(
    [ReplicatedState(PermitGrain.State, ReadLease = "00:00:02")] IReplicatedState<Permit> state)
    : PermitGrain(state);
