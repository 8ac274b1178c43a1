using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Migrations;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Reminders.Migrations;

/// <summary>What moves from and to other stores add to the calls of the reminder table.</summary>
internal sealed class ReminderMigrations : IRemovalNotes
{
    private readonly MigrationMark _inMark;
    private readonly ForgottenClears _clears;
    private readonly ReminderMigrationIn? _in;
    private readonly ReminderMigrationOut? _out;

    public ReminderMigrations(IServiceProvider services)
    {
        _inMark = MigrationMark.In(services.GetRequiredService<DataRoutes>(), DataNames.Reminders);
        _clears = new(services.GetRequiredService<DataRoutes>(), _inMark, deletes: true);
        _in = services.GetKeyedService<ReminderMigrationIn>(_inMark.Name);
        _out = services.GetKeyedService<ReminderMigrationOut>(DataNames.Of(DataNames.MoveOut, DataNames.Reminders));
    }

    public static DataRoute RouteOf(IServiceProvider services) =>
        services.GetRoute(DataNames.Reminders, "", services.GetRequiredService<IOptions<RaftReminderOptions>>().Value.Group);

    /// <summary>The reminders of a service id as they are stored, without regard to moves.</summary>
    public static RaftReminderTable TableOf(IServiceProvider services, string serviceId)
    {
        var route = RouteOf(services);
        return new(Options.Create(new ClusterOptions { ServiceId = serviceId }), route.For, route.All);
    }

    /// <summary>Makes sure that the cluster has the reminders that a call is about.</summary>
    /// <param name="read">Reads these reminders from the old table.</param>
    /// <exception cref="ReplicationException">They may still be in the old store.</exception>
    public async Task PrepareAsync(Func<IReminderTable, Task<ReminderTableData>> read, bool isWrite, CancellationToken cancellationToken)
    {
        await _inMark.ConfirmAsync(isWrite, cancellationToken).ConfigureAwait(false);
        if (isWrite && _out is not null)
            await _out.BeginAsync(cancellationToken).ConfigureAwait(false);
        if (_in is null ? _inMark.IsCopied : !await _in.NeedsOldStoreAsync(cancellationToken).ConfigureAwait(false))
            return;
        if (_in is not null)
            await _in.ReadThroughAsync(read, cancellationToken).ConfigureAwait(false);
        else if (_inMark.Exists)
            throw new ReplicationConfigurationException(_inMark.MissingSetting);
    }

    public Task NoteRemovalAsync(GrainId grain, string name, CancellationToken cancellationToken) =>
        _in?.NoteRemovalAsync(grain, name, cancellationToken) ?? _clears.NoteAsync(cancellationToken);

    /// <summary>Runs after a change.</summary>
    /// <exception cref="ReplicationOutcomeUnknownException">The target of a move out lacks the change.</exception>
    public Task FinishAsync(ReminderId reminder, CancellationToken cancellationToken) =>
        _out?.FollowAsync(reminder, cancellationToken) ?? Task.CompletedTask;
}
