using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Logging;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Migrations;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Internals;
using Orleans.Replication.Providers.Storage.Migrations;
using Orleans.Replication.ProviderSupport;
using Orleans.Replication.Serialization.Json;
using Orleans.Runtime;
using Orleans.Serialization;
using Orleans.Storage;

namespace Orleans.Hosting;

public static partial class RaftReplicationExtensions
{
    /// <summary>
    /// Copies all states of a Raft storage provider to any other provider while the application runs. Each write also goes to that
    /// provider. <see cref="Replication.IStoreMoves"/> reports when all is equal, and when Orleans' own reader gets each value back.
    /// </summary>
    /// <param name="builder">The silo.</param>
    /// <param name="name">The name of the Raft provider, for example "Default".</param>
    /// <param name="target">The name of the other provider of this silo. Its states are overwritten.</param>
    /// <param name="configureOptions">Configures the options; null for the defaults.</param>
    /// <exception cref="OrleansConfigurationException">An option is invalid, or the provider has such a move already.</exception>
    public static ISiloBuilder MoveStatesTo(
        this ISiloBuilder builder, string name, string target, Action<StateMoveOutOptions>? configureOptions = null)
    {
        ArgumentNullException.ThrowIfNull(builder);
        ArgumentException.ThrowIfNullOrEmpty(name);
        ArgumentException.ThrowIfNullOrEmpty(target);
        var options = StoreMoveOptions.Create(configureOptions);
        StoreMigrations.Add(builder.Services, StateMigrations.NameOf(DataNames.MoveOut, name), services =>
            target != name && services.GetRequiredService<IServiceProviderIsKeyedService>().IsKeyedService(typeof(IGrainStorage), target)
                ? new StateMigrationOut(services, StateMigrations.Of(services, name), target, options)
                : throw new OrleansConfigurationException(
                    $"The states of '{name}' cannot move to '{target}'. Name another storage provider of this silo."));
        StartCheck.AddTo(builder.Services, parts => SystemStates.Require(parts, $"The move of states out of '{name}'"));

        // The target must store all that this provider keeps. A class that is corrected for Orleans' reader then finds its values there.
        builder.Services.Replace(ServiceDescriptor.Singleton(
            services => new JsonAdvice(services.GetRequiredService<ILoggerFactory>()) { IsMovingOut = true }));
        builder.Services.AddOptions<OrleansJsonSerializerOptions>().PostConfigure<InternalParts, JsonAdvice, IServiceProvider>(
            (json, parts, advice, all) => json.JsonSerializerSettings.ContractResolver ??=
                JsonContracts.Create(json.JsonSerializerSettings, parts, advice, KnownVersion.ForJson(all))?.WithStockContracts());
        return builder;
    }
}
