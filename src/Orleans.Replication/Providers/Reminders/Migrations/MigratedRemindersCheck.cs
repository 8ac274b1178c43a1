using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Migrations;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Lifecycle;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Reminders.Migrations;

/// <summary>
/// Stops a silo that has lost its reminder service together with <c>MoveRemindersFrom</c>, which adds one. After a move of
/// release 0.2.0, such a silo must still start. It then has only the alarm for unclaimed data.
/// </summary>
internal sealed class MigratedRemindersCheck(DataRoutes routes, IServiceProviderIsService services, IOptions<GrainTypeOptions> types)
    : ILifecycleParticipant<ISiloLifecycle>
{
    public void Participate(ISiloLifecycle observer)
    {
        if (!services.IsService(typeof(IReminderTable)) && types.Value.Classes.Any(typeof(IRemindable).IsAssignableFrom))
            observer.Subscribe(nameof(MigratedRemindersCheck), ReplicationStages.Accepted, _ => CheckAsync());
    }

    private Task CheckAsync() => MigrationMark.In(routes, DataNames.Reminders) is { Exists: true, IsUnchecked: false, Name: var name }
        ? Task.FromException(new ReplicationConfigurationException(
            "Reminders have moved into this cluster, but this silo has no reminder service, so they would not tick. Add "
            + $"UseRaftReminderService(). To do without reminders, first run: orleans-replication catalog forget {name} --at ADDRESS"))
        : Task.CompletedTask;
}
