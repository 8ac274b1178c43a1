using Orleans.Configuration;
using Orleans.Replication.Cluster.Migrations;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Providers.Reminders.Migrations;

namespace Orleans.Hosting;

public static partial class RaftReplicationExtensions
{
    /// <summary>
    /// Stores reminders in a Raft group, and copies those of any other provider while the application runs. That provider is only
    /// read. <see cref="Replication.IStoreMoves"/> reports when it can go.
    /// </summary>
    /// <param name="builder">The silo.</param>
    /// <param name="addOldProvider">Adds the former provider, for example with <c>UseRedisReminderService</c>.</param>
    /// <param name="configureOptions">Configures the options; null for the defaults.</param>
    /// <exception cref="Runtime.OrleansConfigurationException">An option is invalid, or the callback adds no reminder table.</exception>
    public static ISiloBuilder MoveRemindersFrom(
        this ISiloBuilder builder, Action<ISiloBuilder> addOldProvider, Action<MoveInOptions>? configureOptions = null)
    {
        ArgumentNullException.ThrowIfNull(builder);
        ArgumentNullException.ThrowIfNull(addOldProvider);
        var options = StoreMoveOptions.Create(configureOptions);
        var create = OtherReminderTable.Capture(builder.UseRaftReminderService(), addOldProvider, options.ServiceId);
        var name = DataNames.Of(DataNames.MoveIn, DataNames.Reminders);
        StoreMigrations.Add(builder.Services, name, services => new ReminderMigrationIn(services, create(services), options)
        {
            HasSecondProvider = builder.Services.Count(OtherReminderTable.IsTable) > 1,
        });
        return builder;
    }

    /// <summary>
    /// Copies all reminders of the Raft group to any other provider while the application runs. Each change also goes to that
    /// provider. <see cref="Replication.IStoreMoves"/> reports when all is equal.
    /// </summary>
    /// <param name="builder">The silo.</param>
    /// <param name="addTarget">Adds the other provider. Reminders of this service that only it has are removed there.</param>
    /// <param name="configureOptions">Configures the options; null for the defaults.</param>
    /// <exception cref="Runtime.OrleansConfigurationException">An option is invalid, or the callback adds no reminder table.</exception>
    public static ISiloBuilder MoveRemindersTo(
        this ISiloBuilder builder, Action<ISiloBuilder> addTarget, Action<StoreMoveOptions>? configureOptions = null)
    {
        ArgumentNullException.ThrowIfNull(builder);
        ArgumentNullException.ThrowIfNull(addTarget);
        var options = StoreMoveOptions.Create(configureOptions);
        var create = OtherReminderTable.Capture(builder.UseRaftReminderService(), addTarget, serviceId: null);
        var name = DataNames.Of(DataNames.MoveOut, DataNames.Reminders);
        StoreMigrations.Add(builder.Services, name, services => new ReminderMigrationOut(services, create(services), options));
        return builder;
    }
}
