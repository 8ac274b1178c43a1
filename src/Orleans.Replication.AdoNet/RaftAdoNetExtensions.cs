using System.Runtime.CompilerServices;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Configuration.Overrides;
using Orleans.Replication.AdoNet;
using Orleans.Replication.Providers.Storage.Migrations;
using Orleans.Storage;

namespace Orleans.Hosting;

/// <summary>Moves states from a database into a Raft storage provider.</summary>
public static class RaftAdoNetExtensions
{
    /// <summary>
    /// Copies the states of Orleans' ADO.NET provider while the application runs. A state that is not copied yet is read through.
    /// The table <c>OrleansStorage</c> is only read. <see cref="Replication.IStoreMoves"/> reports when it can go.
    /// </summary>
    /// <param name="builder">The silo.</param>
    /// <param name="name">The name of a provider that <c>AddRaftGrainStorage</c> adds, for example "Default".</param>
    /// <param name="configureDatabase">Sets the options that the ADO.NET provider had.</param>
    /// <param name="configureOptions">Configures the move; null for the defaults.</param>
    /// <exception cref="Runtime.OrleansConfigurationException">An option is invalid, or the provider has such a move already.</exception>
    public static ISiloBuilder MoveStatesFromAdoNet(
        this ISiloBuilder builder, string name, Action<AdoNetGrainStorageOptions> configureDatabase,
        Action<StateMoveInOptions>? configureOptions = null)
    {
        ArgumentNullException.ThrowIfNull(builder);
        ArgumentException.ThrowIfNullOrEmpty(name);
        ArgumentNullException.ThrowIfNull(configureDatabase);
        builder.Services.Configure(name, configureDatabase);
        builder.Services
            .AddTransient<
                IPostConfigureOptions<AdoNetGrainStorageOptions>,
                DefaultStorageProviderSerializerOptionsConfigurator<AdoNetGrainStorageOptions>>();
        StateMigrationIn.Add(builder.Services, name, configureOptions, (services, options) => new AdoNetStates(
            services.GetRequiredService<IOptionsMonitor<AdoNetGrainStorageOptions>>().Get(name),
            options.ServiceId ?? services.GetProviderClusterOptions(name).Value.ServiceId,
            name));
        return builder;
    }

    /// <inheritdoc cref="MoveStatesFromAdoNet(ISiloBuilder, string, Action{AdoNetGrainStorageOptions}, Action{StateMoveInOptions})"/>
    [OverloadResolutionPriority(-1)]
    public static ISiloBuilder MoveStatesFromAdoNet(
        this ISiloBuilder builder, string name, Action<OptionsBuilder<AdoNetGrainStorageOptions>> configureDatabase,
        Action<StateMoveInOptions>? configureOptions = null)
    {
        ArgumentNullException.ThrowIfNull(configureDatabase);
        builder.MoveStatesFromAdoNet(name, (AdoNetGrainStorageOptions _) => { }, configureOptions);
        configureDatabase(builder.Services.AddOptions<AdoNetGrainStorageOptions>(name));
        return builder;
    }
}
