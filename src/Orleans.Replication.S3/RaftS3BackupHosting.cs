using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication;
using Orleans.Replication.Model;
using Orleans.Replication.S3;

namespace Orleans.Hosting;

/// <summary>Adds backups in S3-compatible storage to a silo.</summary>
public static class RaftS3BackupExtensions
{
    /// <summary>
    /// Takes scheduled backups of the cluster, and stores them in a bucket. Call it on every silo with replicas.
    /// <see cref="RaftReplicationOptions.Backups"/> has the schedule and the retention. Can be called more than once; all options apply.
    /// </summary>
    /// <param name="builder">The silo.</param>
    /// <param name="configure">Sets options. Runs after the configuration section <c>Orleans:S3Backups</c> is bound.</param>
    public static ISiloBuilder AddRaftS3Backups(this ISiloBuilder builder, Action<RaftS3BackupOptions>? configure = null)
    {
        ArgumentNullException.ThrowIfNull(builder);
        var services = builder.Services;
        if (!services.Any(service => service.ServiceType == typeof(S3BackupStore)))
        {
            services.AddOptions<RaftS3BackupOptions>().Configure<IServiceProvider>((options, provider) =>
                provider.GetService<IConfiguration>()?.GetSection(RaftS3BackupOptions.Section).BindKnown(options));
            services.ConfigureFormatter<RaftS3BackupOptions>();
            services.AddSingleton(provider => new PackageSecret(
                $"{nameof(RaftS3BackupOptions)}.{nameof(RaftS3BackupOptions.SecretAccessKey)}",
                provider.GetRequiredService<IOptions<RaftS3BackupOptions>>().Value.SecretAccessKey));
            services.AddSingleton(provider => new S3BackupStore(
                provider.GetRequiredService<IOptions<RaftS3BackupOptions>>().Value, SiloTime.Of(provider)));
            services.AddSingleton<IBackupStore>(provider => provider.GetRequiredService<S3BackupStore>());
        }

        if (configure is not null)
            services.Configure(configure);
        return builder;
    }
}
