using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Cluster.Backups.Schedule;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Runtime;

namespace Orleans.Replication.Hosting;

/// <summary>Runs the <see cref="BackupScheduler"/> while the silo is active, if its backups have a place.</summary>
internal sealed partial class ScheduledBackups(IServiceProvider services) : ILifecycleParticipant<ISiloLifecycle>
{
    private static readonly (string Section, string Method)[] OptionalStores =
        [("Orleans:S3Backups", "AddRaftS3Backups"), ("Orleans:AzureBackups", "AddRaftAzureBackups")];

    public static void AddTo(IServiceCollection services)
    {
        services.AddKeyedSingleton<IReplicatedTable, BackupLedgerTable>(ReplicationGroups.Default);
        services.AddSingleton<BackupSettings>();
        services.AddSingleton<IConfigurationValidator>(provider => provider.GetRequiredService<BackupSettings>());
        services.AddSingleton<BackupStatusReader>();
        services.AddSingleton<LedgerClient>();
        services.AddSingleton<DiscardedFiles>();
        services.AddSingleton<BackupTaker>();
        services.AddSingleton<ChainCheck>();
        services.AddSingleton<ForeignFiles>();
        services.AddSingleton<BackupScheduler>();
        services.AddSingleton<ILifecycleParticipant<ISiloLifecycle>, ScheduledBackups>();
    }

    public void Participate(ISiloLifecycle lifecycle) => services.GetRequiredService<LifecycleLoops>().Subscribe(
        lifecycle,
        "scheduled backups",
        ServiceLifecycleStage.Active,
        stopping => services.GetRequiredService<BackupSettings>().Store is null
            ? WarnOfUnusedSettingsAsync()
            : services.GetRequiredService<BackupScheduler>().RunAsync(stopping));

    private Task WarnOfUnusedSettingsAsync()
    {
        foreach (var (section, method) in OptionalStores)
        {
            if (services.GetService<IConfiguration>()?.GetSection(section).Exists() == true)
                LogNoStore(services.GetRequiredService<ILoggerFactory>().CreateLogger(LogCategories.Backups), section, method);
        }

        return Task.CompletedTask;
    }

    [LoggerMessage(
        Level = LogLevel.Warning,
        Message = "This silo takes no backups, although it has the settings '{Section}'. Call {Method}() on the silo builder.")]
    private static partial void LogNoStore(ILogger logger, string section, string method);
}
