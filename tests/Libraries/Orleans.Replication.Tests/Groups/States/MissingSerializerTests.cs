using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Groups.States;

/// <summary>Types for which somebody forgot [GenerateSerializer].</summary>
public sealed class MissingSerializerTests(OneSilo silo) : IClassFixture<OneSilo>
{
    private const string Remedy = "Add [GenerateSerializer] to the type, and [Id(0)], [Id(1)] and so on to its members.";

    [Fact]
    public async Task The_error_for_an_operation_without_a_serializer_contains_its_type_and_the_solution()
    {
        var error = await Assert.ThrowsAsync<ReplicationConfigurationException>(async () => await State<Number>().ApplyAsync(new PlainAdd()));
        Assert.Contains(nameof(PlainAdd), error.Message, StringComparison.Ordinal);
        Assert.Contains(Remedy, error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_error_for_a_state_without_a_serializer_contains_its_type_and_the_solution()
    {
        var written = await Assert.ThrowsAsync<ReplicationConfigurationException>(async () => await State<PlainNumber>().WriteAsync(new PlainNumber()));
        var applied = await Assert.ThrowsAnyAsync<ReplicationException>(async () => await State<PlainNumber>().ApplyAsync(new AddToPlain()));
        Assert.All([written.Message, applied.Message], message =>
        {
            Assert.Contains(nameof(PlainNumber), message, StringComparison.Ordinal);
            Assert.Contains(Remedy, message, StringComparison.Ordinal);
        });
    }

    private IReplicatedState<TState> State<TState>() =>
        silo.Silo.Services.GetRequiredService<IReplicationGroup>().GetState(new StateReference<TState>(GrainId.Create("test", "missing"), typeof(TState).Name));

    [GenerateSerializer, Immutable]
    internal sealed record Number([property: Id(0)] int Value)
    {
        public Number()
            : this(0)
        {
        }
    }

    internal sealed record PlainNumber;

    internal sealed record PlainAdd : IReplicatedOperation<Number, int>
    {
        public OperationResult<Number, int> Apply(Number state, in OperationContext context) => (state, 0);
    }

    [GenerateSerializer, Immutable]
    internal sealed record AddToPlain : IReplicatedOperation<PlainNumber, int>
    {
        public OperationResult<PlainNumber, int> Apply(PlainNumber state, in OperationContext context) => (new PlainNumber(), 0);
    }
}
