using System.Runtime.CompilerServices;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Persistence;
using Orleans.Replication.Providers.Storage.Migrations;
using Orleans.Replication.Redis;
using Orleans.Storage;

namespace Orleans.Hosting;

/// <summary>Moves states from Redis into a Raft storage provider.</summary>
public static class RaftRedisExtensions
{
    /// <summary>
    /// Copies the states of Orleans' Redis provider while the application runs. A state that is not copied yet is read through.
    /// Redis is only read. <see cref="Replication.IStoreMoves"/> reports when it can go.
    /// </summary>
    /// <param name="builder">The silo.</param>
    /// <param name="name">The name of a provider that <c>AddRaftGrainStorage</c> adds, for example "Default".</param>
    /// <param name="configureRedis">Sets the options that the Redis provider had.</param>
    /// <param name="configureOptions">Configures the move; null for the defaults.</param>
    /// <exception cref="Runtime.OrleansConfigurationException">An option is invalid, or the provider has such a move already.</exception>
    public static ISiloBuilder MoveStatesFromRedis(
        this ISiloBuilder builder, string name, Action<RedisStorageOptions> configureRedis, Action<StateMoveInOptions>? configureOptions = null)
    {
        ArgumentNullException.ThrowIfNull(builder);
        ArgumentException.ThrowIfNullOrEmpty(name);
        ArgumentNullException.ThrowIfNull(configureRedis);
        builder.Services.Configure(name, configureRedis);
        builder.Services.AddTransient<
            IPostConfigureOptions<RedisStorageOptions>, DefaultStorageProviderSerializerOptionsConfigurator<RedisStorageOptions>>();
        StateMigrationIn.Add(builder.Services, name, configureOptions, (services, options) => new RedisStates(
            services.GetRequiredService<IOptionsMonitor<RedisStorageOptions>>().Get(name),
            options.ServiceId ?? services.GetRequiredService<IOptions<ClusterOptions>>().Value.ServiceId));
        return builder;
    }

    /// <inheritdoc cref="MoveStatesFromRedis(ISiloBuilder, string, Action{RedisStorageOptions}, Action{StateMoveInOptions})"/>
    [OverloadResolutionPriority(-1)]
    public static ISiloBuilder MoveStatesFromRedis(
        this ISiloBuilder builder, string name, Action<OptionsBuilder<RedisStorageOptions>> configureRedis,
        Action<StateMoveInOptions>? configureOptions = null)
    {
        ArgumentNullException.ThrowIfNull(configureRedis);
        builder.MoveStatesFromRedis(name, (RedisStorageOptions _) => { }, configureOptions);
        configureRedis(builder.Services.AddOptions<RedisStorageOptions>(name));
        return builder;
    }
}
