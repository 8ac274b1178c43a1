using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Replication.Providers.Streams.Reading;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Streams;

/// <summary>Streams. Their table has the positions of the agents. Their events are logs among the collections of the group.</summary>
internal sealed class StreamKind() : DataKind(DataNames.Streams, StreamPositionTable.TableName)
{
    public override bool CanMove => false;

    public override bool SortsByGrain => false;

    public override void AddTo(IServiceCollection services) => StreamPositionTable.Register(services);

    /// <remarks>The offsets of a replaced queue would start again, and a running agent would skip new events.</remarks>
    public override string? FindReservation(GrainId grain) => grain.Type == QueueKeys.Owner
        ? $"{grain} is a queue of a stream provider, and only that provider can change it. To copy events, restore a backup."
        : null;

    public override string? FindObstacle(CatalogEntry own, string moved, DataMove move, IServiceProvider? services)
    {
        if (DataNames.Split(moved) is not (DataNames.States, var group))
            return null;
        var logs = services?.GetKeyedService<EventLogs>(DataNames.Split(own.Name).Name);
        if (own.Places[0] == group && move.From == group && move.FromCount == 0 && logs is not { HasStates: false })
        {
            return logs is null
                ? $"This silo lacks '{own.Name}', which may have StateChanges. Ask a silo that has it, or 'catalog forget' a removed provider."
                : $"'{own.Name}' publishes the changes of these states, which needs them in '{group}'. Set its option StateChanges to false "
                    + "on all silos first.";
        }

        return null;
    }

    public override Task PrepareSetAsync(
        CatalogContent catalog, CatalogEntry next, IServiceProvider services, CancellationToken cancellationToken) =>
        new StreamHandover(catalog, next.Name, services).PrepareAsync(catalog.PlaceOf(next), cancellationToken);

    public override Task NotifyAsync(IReadOnlySet<GrainId> grains, IServiceProvider services) =>
        AgentRestart.AfterLoadAsync(grains, services);

    protected override RecordOwner? ReadOwner(ReadOnlySpan<byte> key) => null;
}
