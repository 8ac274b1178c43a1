using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups.Catalog;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Streams;

/// <summary>Streams. Their table has the positions of the agents. Their events are logs among the collections of the group.</summary>
internal sealed class StreamKind() : DataKind(DataNames.Streams, StreamPositionTable.TableName)
{
    public override bool CanMove => false;

    public override bool SortsByGrain => false;

    public override void AddTo(IServiceCollection services) => StreamPositionTable.Register(services);

    /// <remarks>The offsets of a replaced queue would start again, and a running agent would skip new events.</remarks>
    public override string? FindReservation(GrainId grain) => EventLogs.IsOwner(grain)
        ? $"{grain} is a queue of a stream provider, and only that provider can change it. To copy events, restore a backup."
        : null;

    public override string? FindObstacle(CatalogEntry own, string moved, DataMove move) =>
        DataNames.Split(moved) is (DataNames.States, var group) && own.Places.Intersect([group, move.From, move.To]).Any()
            ? $"'{own.Name}' has its events or its state changes in '{own.Places[0]}', and cannot follow. Remove it first."
            : null;

    public override Task NotifyAsync(IReadOnlySet<GrainId> grains, IServiceProvider services) =>
        AgentRestart.AfterLoadAsync(grains, services);

    protected override RecordOwner? ReadOwner(ReadOnlySpan<byte> key) => null;
}
