using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Journaling;
using Orleans.Providers;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Hosting;
using Orleans.Replication.Journaling;
using Orleans.Replication.Model;
using Orleans.Replication.ProviderSupport;
using Orleans.Runtime;

[assembly: RegisterProvider("Raft", "Journaling", "Silo", typeof(RaftJournalStorageProviderBuilder))]

namespace Orleans.Hosting;

/// <summary>Adds journals in a Raft group to a silo, for durable grains. Requires <c>AddRaftReplication()</c> or <c>UseRemoteRaftReplication()</c>.</summary>
public static class RaftJournalStorageSiloBuilderExtensions
{
    /// <summary>Stores the journals of durable grains in a Raft group. This is the default provider, for grains that do not specify one.</summary>
    /// <param name="builder">The silo.</param>
    /// <param name="configureOptions">Configures the options; null for the defaults.</param>
    public static ISiloBuilder AddRaftJournalStorageAsDefault(this ISiloBuilder builder, Action<RaftJournalStorageOptions>? configureOptions = null) =>
        builder.AddRaftJournalStorage(ProviderConstants.DEFAULT_STORAGE_PROVIDER_NAME, configureOptions);

    /// <summary>
    /// Stores the journals of durable grains in a Raft group, with a named provider. The provider adds a table to the
    /// groups. So add the provider, with the same group, to every silo with a replica. In a running cluster, do this before
    /// any grain uses the provider.
    /// </summary>
    /// <param name="builder">The silo.</param>
    /// <param name="name">The provider's name. Providers with different names have separate journals.</param>
    /// <param name="configureOptions">Configures the options; null for the defaults.</param>
    public static ISiloBuilder AddRaftJournalStorage(this ISiloBuilder builder, string name, Action<RaftJournalStorageOptions>? configureOptions = null)
    {
        ArgumentNullException.ThrowIfNull(builder);
        builder.Services.AddProviderOptions("Journal storage", name, configureOptions, configured => configured.Group);
        ProviderClaim.Add<RaftJournalStorageOptions>(
            builder.Services,
            DataNames.DurableJournals,
            name,
            configured => configured.Group,
            services => services.GetRequiredService<IOptions<JournaledStateManagerOptions>>().Value.JournalFormatKey);
        builder.Services.AddTransient<IConfigurationValidator>(services => new RaftJournalStorageOptionsValidator(
            name, services.GetRequiredService<IOptionsMonitor<RaftJournalStorageOptions>>().Get(name)));

        // Every group gets the table, once, so that the journals can move.
        if (!builder.Services.Any(service => service.ServiceType == typeof(JournalSegmentTable)))
        {
            builder.Services.AddTransient<JournalSegmentTable>();
            GroupTables.Register(builder.Services, (services, _) => services.GetRequiredService<JournalSegmentTable>());
        }

        return builder.AddJournalStorage(name, services => RaftJournalStorageProvider.Create(services, name));
    }
}

/// <summary>Configures journals from <c>Orleans:Journaling:&lt;name&gt;</c> with <c>ProviderType</c> "Raft". Also adds replication, configured from <c>Orleans:Replication</c>.</summary>
internal sealed class RaftJournalStorageProviderBuilder : IProviderBuilder<ISiloBuilder>
{
    /// <inheritdoc/>
    public void Configure(ISiloBuilder builder, string? name, IConfigurationSection configurationSection) =>
        builder.AddImpliedReplication().AddRaftJournalStorage(name ?? ProviderConstants.DEFAULT_STORAGE_PROVIDER_NAME, options => configurationSection.BindKnown(options));
}
