using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication;
using Orleans.Replication.AzureStorage;
using Orleans.Replication.Model;

namespace Orleans.Hosting;

/// <summary>Adds backups in Azure Blob Storage to a silo.</summary>
public static class RaftAzureBackupExtensions
{
    /// <summary>
    /// Takes scheduled backups of the cluster, and stores them in a container. Call it on every silo with replicas.
    /// <see cref="RaftReplicationOptions.Backups"/> has the schedule and the retention. Can be called more than once;
    /// all options apply.
    /// </summary>
    /// <param name="builder">The silo.</param>
    /// <param name="configure">Sets options. Runs after the configuration section <c>Orleans:AzureBackups</c> is bound.</param>
    public static ISiloBuilder AddRaftAzureBackups(
        this ISiloBuilder builder, Action<RaftAzureBackupOptions>? configure = null)
    {
        ArgumentNullException.ThrowIfNull(builder);
        var services = builder.Services;
        if (!services.Any(service => service.ServiceType == typeof(BlobBackupStore)))
        {
            services.AddOptions<RaftAzureBackupOptions>().Configure<IServiceProvider>((options, provider) =>
                provider.GetService<IConfiguration>()?.GetSection(RaftAzureBackupOptions.Section).BindKnown(options));
            services.ConfigureFormatter<RaftAzureBackupOptions>();
            services.AddSingleton(provider => new PackageSecret(
                $"{nameof(RaftAzureBackupOptions)}.{nameof(RaftAzureBackupOptions.ConnectionString)}",
                provider.GetRequiredService<IOptions<RaftAzureBackupOptions>>().Value.ConnectionString));
            services.AddSingleton(provider => new BlobBackupStore(
                provider.GetRequiredService<IOptions<RaftAzureBackupOptions>>().Value, SiloTime.Of(provider)));
            services.AddSingleton<IBackupStore>(provider => provider.GetRequiredService<BlobBackupStore>());
        }

        if (configure is not null)
            services.Configure(configure);
        return builder;
    }
}
