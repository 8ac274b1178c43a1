using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Cluster.BackupSchedule;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Raft;
using Orleans.Runtime;

namespace Orleans.Replication.Hosting;

/// <summary>Runs the <see cref="BackupScheduler"/> while the silo is active, if its backups have a place.</summary>
internal sealed class ScheduledBackups(IServiceProvider services) : ILifecycleParticipant<ISiloLifecycle>
{
    public static void AddTo(IServiceCollection services)
    {
        services.AddKeyedSingleton<IReplicatedTable, BackupLedgerTable>(ReplicationGroups.Default);
        services.AddSingleton<BackupSettings>();
        services.AddSingleton<IConfigurationValidator>(provider => provider.GetRequiredService<BackupSettings>());
        services.AddSingleton<BackupStatusReader>();
        services.AddSingleton<BackupTaker>();
        services.AddSingleton<BackupScheduler>();
        services.AddSingleton<ILifecycleParticipant<ISiloLifecycle>, ScheduledBackups>();
    }

    public void Participate(ISiloLifecycle lifecycle) => services.GetRequiredService<LifecycleLoops>().Subscribe(
        lifecycle,
        "scheduled backups",
        ServiceLifecycleStage.Active,
        stopping => services.GetRequiredService<BackupSettings>().Store is null
            ? Task.CompletedTask
            : services.GetRequiredService<BackupScheduler>().RunAsync(stopping));
}
