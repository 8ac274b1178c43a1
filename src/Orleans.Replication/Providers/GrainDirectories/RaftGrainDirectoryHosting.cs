using System.Runtime.CompilerServices;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.GrainDirectory;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Model;
using Orleans.Replication.Providers.GrainDirectories;
using Orleans.Replication.ProviderSupport;
using Orleans.Runtime;
using Orleans.Runtime.GrainDirectory;
using Orleans.Runtime.Hosting;

namespace Orleans.Hosting;

public static partial class RaftReplicationExtensions
{
    /// <summary>
    /// Stores the default grain directory in a Raft group. Grains without a <see cref="GrainDirectoryAttribute"/> use it.
    /// Each activation then waits for one round trip to the group, or for more if its state is in another group.
    /// </summary>
    /// <remarks>
    /// <c>UseRaftClustering()</c> already does that. Call this method to set options, or with another clustering provider. A silo does
    /// not start beside silos with another default directory.
    /// </remarks>
    /// <param name="builder">The silo.</param>
    /// <param name="configureOptions">Configures the options; null for the defaults.</param>
    public static ISiloBuilder UseRaftGrainDirectoryAsDefault(
        this ISiloBuilder builder, Action<RaftGrainDirectoryOptions>? configureOptions = null) =>
        builder.AddRaftGrainDirectory(GrainDirectoryAttribute.DEFAULT_GRAIN_DIRECTORY, configureOptions);

    /// <summary>Stores a named grain directory in a Raft group. Grains select it with <see cref="GrainDirectoryAttribute"/>.</summary>
    /// <param name="builder">The silo.</param>
    /// <param name="name">The directory's name. Directories with different names are separate.</param>
    /// <param name="configureOptions">Configures the options; null for the defaults.</param>
    public static ISiloBuilder AddRaftGrainDirectory(
        this ISiloBuilder builder, string name, Action<RaftGrainDirectoryOptions>? configureOptions = null) =>
        builder.AddServices(services => services.AddRaftGrainDirectory(name, configureOptions));

    /// <inheritdoc cref="UseRaftGrainDirectoryAsDefault(ISiloBuilder, Action{RaftGrainDirectoryOptions})"/>
    /// <param name="configureOptions">Configures the options, also from services or a configuration section.</param>
    [OverloadResolutionPriority(-1)]
    public static ISiloBuilder UseRaftGrainDirectoryAsDefault(
        this ISiloBuilder builder, Action<OptionsBuilder<RaftGrainDirectoryOptions>>? configureOptions) =>
        builder.AddRaftGrainDirectory(GrainDirectoryAttribute.DEFAULT_GRAIN_DIRECTORY, configureOptions);

    /// <inheritdoc cref="AddRaftGrainDirectory(ISiloBuilder, string, Action{RaftGrainDirectoryOptions})"/>
    /// <param name="configureOptions">Configures the options, also from services or a configuration section.</param>
    [OverloadResolutionPriority(-1)]
    public static ISiloBuilder AddRaftGrainDirectory(
        this ISiloBuilder builder, string name, Action<OptionsBuilder<RaftGrainDirectoryOptions>>? configureOptions) =>
        builder.AddServices(services => services.AddRaftGrainDirectory(name, configureOptions));
}

/// <summary>Adds a grain directory to the services of a silo.</summary>
public static class RaftGrainDirectoryServiceCollectionExtensions
{
    /// <inheritdoc cref="RaftReplicationExtensions.UseRaftGrainDirectoryAsDefault(ISiloBuilder, Action{RaftGrainDirectoryOptions})"/>
    public static IServiceCollection UseRaftGrainDirectoryAsDefault(
        this IServiceCollection services, Action<RaftGrainDirectoryOptions>? configureOptions = null) =>
        services.AddRaftGrainDirectory(GrainDirectoryAttribute.DEFAULT_GRAIN_DIRECTORY, configureOptions);

    /// <inheritdoc cref="RaftReplicationExtensions.UseRaftGrainDirectoryAsDefault(ISiloBuilder, Action{RaftGrainDirectoryOptions})"/>
    /// <param name="configureOptions">Configures the options, also from services or a configuration section.</param>
    [OverloadResolutionPriority(-1)]
    public static IServiceCollection UseRaftGrainDirectoryAsDefault(
        this IServiceCollection services, Action<OptionsBuilder<RaftGrainDirectoryOptions>>? configureOptions) =>
        services.AddRaftGrainDirectory(GrainDirectoryAttribute.DEFAULT_GRAIN_DIRECTORY, configureOptions);

    /// <inheritdoc cref="RaftReplicationExtensions.AddRaftGrainDirectory(ISiloBuilder, string, Action{RaftGrainDirectoryOptions})"/>
    public static IServiceCollection AddRaftGrainDirectory(
        this IServiceCollection services, string name, Action<RaftGrainDirectoryOptions>? configureOptions = null)
    {
        var choice = AddCommonServices(services, name, configureOptions);
        if (choice.IsRequested(name))
            return services;
        services.AddGrainDirectory(name, CreateGrainDirectory);
        choice.NoteRequested(name);
        return services;
    }

    /// <inheritdoc cref="RaftReplicationExtensions.AddRaftGrainDirectory(ISiloBuilder, string, Action{RaftGrainDirectoryOptions})"/>
    /// <param name="configureOptions">Configures the options, also from services or a configuration section.</param>
    [OverloadResolutionPriority(-1)]
    public static IServiceCollection AddRaftGrainDirectory(
        this IServiceCollection services, string name, Action<OptionsBuilder<RaftGrainDirectoryOptions>>? configureOptions) =>
        services.AddRaftGrainDirectory(name).BuildOptions(name, configureOptions);

    /// <summary>Adds the <see cref="ImpliedDirectory"/>. Call it once.</summary>
    /// <param name="services">The services of the silo.</param>
    /// <param name="isWanted">Returns false if the application has declined the directory.</param>
    internal static void AddImpliedDirectory(IServiceCollection services, Func<IServiceProvider, bool> isWanted)
    {
        var choice = AddCommonServices(services, GrainDirectoryAttribute.DEFAULT_GRAIN_DIRECTORY, configureOptions: null);
        var directory = ImpliedDirectory.AddTo(services, choice.UsesImplied, CreateGrainDirectory);
        choice.NoteImplied(directory, isWanted);
    }

    private static DirectoryChoice AddCommonServices(
        IServiceCollection services, string name, Action<RaftGrainDirectoryOptions>? configureOptions)
    {
        services.AddProviderOptions("Grain directory", name, configureOptions, options => options.Group);
        var choice = DirectoryChoice.Of(services);
        if (ProviderClaim.IsAdded(services, DataNames.Directory, name))
            return choice;
        ProviderClaim.Add<RaftGrainDirectoryOptions>(
            services, DataNames.Directory, name, options => options.Group, isUsed: provider => choice.Uses(name, provider));
        ShutdownLimit.AddTo(services);
        LeaseHosting.AddTo(services);
        services.TryAddSingleton<DirectoryWriter>();
        services.TryAddEnumerable(ServiceDescriptor.Singleton<IGrainDirectoryResolver, PlacementLookups>());
        services.TryAddEnumerable(ServiceDescriptor.Singleton<IConfigureGrainContextProvider, FirstReads.Configurator>());
        return choice;
    }

    private static RaftGrainDirectory CreateGrainDirectory(IServiceProvider services, string name)
    {
        var options = services.GetRequiredService<IOptionsMonitor<RaftGrainDirectoryOptions>>().Get(name);
        var route = services.GetRoute(DataNames.Directory, name, options.Group);
        return new RaftGrainDirectory(
            name, route.For, route.All, services.GetRequiredService<ShutdownLimit>(), services.GetRequiredService<DirectoryLeases>(),
            services.GetRequiredService<DirectoryWriter>(), SiloTime.Of(services))
        {
            Routes = route.Routes,
        };
    }
}
