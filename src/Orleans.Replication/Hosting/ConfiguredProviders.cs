using Microsoft.Extensions.Configuration;
using Orleans.Configuration;
using Orleans.GrainDirectory;
using Orleans.Providers;
using Orleans.Replication.Hosting;
using Orleans.Replication.Model;
using Orleans.Replication.ProviderSupport;

[assembly: RegisterProvider("Raft", "Clustering", "Silo", typeof(RaftClusteringProviderBuilder))]
[assembly: RegisterProvider("Raft", "Clustering", "Client", typeof(RaftClusteringProviderBuilder))]
[assembly: RegisterProvider("Raft", "GrainStorage", "Silo", typeof(RaftGrainStorageProviderBuilder))]
[assembly: RegisterProvider("Raft", "Reminders", "Silo", typeof(RaftReminderProviderBuilder))]
[assembly: RegisterProvider("Raft", "GrainDirectory", "Silo", typeof(RaftGrainDirectoryProviderBuilder))]
[assembly: RegisterProvider("Raft", "Streaming", "Silo", typeof(RaftStreamProviderBuilder))]
[assembly: RegisterProvider("Raft", "Streaming", "Client", typeof(RaftStreamProviderBuilder))]

namespace Orleans.Replication.Hosting;

/// <summary>
/// Configures clustering from <c>Orleans:Clustering</c> with <c>ProviderType</c> "Raft". On a silo, also adds replication, configured from <c>Orleans:Replication</c>. A client needs <c>Seeds</c>.
/// </summary>
internal sealed class RaftClusteringProviderBuilder : IProviderBuilder<ISiloBuilder>, IProviderBuilder<IClientBuilder>
{
    /// <inheritdoc/>
    public void Configure(ISiloBuilder builder, string? name, IConfigurationSection configurationSection) =>
        builder.AddImpliedReplication().UseRaftClustering(options => configurationSection.BindKnown(options, typeof(RaftGatewayListOptions)));

    /// <inheritdoc/>
    public void Configure(IClientBuilder builder, string? name, IConfigurationSection configurationSection) =>
        builder.UseRaftClustering(options => configurationSection.BindKnown(options, typeof(RaftClusteringOptions), builder.Configuration));
}

/// <summary>Configures grain storage from <c>Orleans:GrainStorage:&lt;name&gt;</c> with <c>ProviderType</c> "Raft". Also adds replication, configured from <c>Orleans:Replication</c>.</summary>
internal sealed class RaftGrainStorageProviderBuilder : IProviderBuilder<ISiloBuilder>
{
    /// <inheritdoc/>
    public void Configure(ISiloBuilder builder, string? name, IConfigurationSection configurationSection)
    {
        name ??= ProviderConstants.DEFAULT_STORAGE_PROVIDER_NAME;
        builder.AddImpliedReplication().AddRaftGrainStorage(name).Services.BindSerializingProviderOptions<RaftGrainStorageOptions>(name, configurationSection);
    }
}

/// <summary>Configures reminders from <c>Orleans:Reminders</c> with <c>ProviderType</c> "Raft". Also adds replication, configured from <c>Orleans:Replication</c>.</summary>
internal sealed class RaftReminderProviderBuilder : IProviderBuilder<ISiloBuilder>
{
    /// <inheritdoc/>
    public void Configure(ISiloBuilder builder, string? name, IConfigurationSection configurationSection) =>
        builder.AddImpliedReplication().UseRaftReminderService(options => configurationSection.BindKnown(options));
}

/// <summary>Configures a grain directory from <c>Orleans:GrainDirectory:&lt;name&gt;</c> with <c>ProviderType</c> "Raft". Also adds replication, configured from <c>Orleans:Replication</c>.</summary>
internal sealed class RaftGrainDirectoryProviderBuilder : IProviderBuilder<ISiloBuilder>
{
    /// <inheritdoc/>
    public void Configure(ISiloBuilder builder, string? name, IConfigurationSection configurationSection) => builder.AddImpliedReplication().AddRaftGrainDirectory(
        name ?? GrainDirectoryAttribute.DEFAULT_GRAIN_DIRECTORY, options => configurationSection.BindKnown(options));
}

/// <summary>
/// Configures streams from <c>Orleans:Streaming:&lt;name&gt;</c> with <c>ProviderType</c> "Raft". On a silo, also adds
/// replication, configured from <c>Orleans:Replication</c>.
/// </summary>
internal sealed class RaftStreamProviderBuilder : IProviderBuilder<ISiloBuilder>, IProviderBuilder<IClientBuilder>
{
    /// <inheritdoc/>
    public void Configure(ISiloBuilder builder, string? name, IConfigurationSection configurationSection) =>
        builder.AddImpliedReplication().AddRaftStreams(name ?? ProviderConstants.DEFAULT_STORAGE_PROVIDER_NAME, options => configurationSection.BindKnown(options));

    /// <inheritdoc/>
    public void Configure(IClientBuilder builder, string? name, IConfigurationSection configurationSection) =>
        builder.AddRaftStreams(name ?? ProviderConstants.DEFAULT_STORAGE_PROVIDER_NAME, options => configurationSection.BindKnown(options));
}
