using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Groups;
using Orleans.Replication.Model;
using Orleans.Replication.Providers.Clustering.Connections;
using Orleans.Replication.Providers.Clustering.Gateways;
using Orleans.Runtime;

namespace Orleans.Hosting;

public static partial class RaftReplicationExtensions
{
    /// <summary>
    /// Encrypts the connections of this client, and authenticates it to the gateways of silos with <c>UseRaftClustering</c>. Call it on
    /// a client that finds the gateways in another way, such as <c>UseStaticClustering</c>. The client then refuses a gateway
    /// that does not encrypt, or does not authenticate with the same token. Can be called more than once.
    /// </summary>
    /// <param name="builder">The client.</param>
    /// <param name="token">
    /// The <see cref="RaftReplicationOptions.GatewayToken"/> of the silos, or their <see cref="RaftReplicationOptions.AccessToken"/>.
    /// Null takes it from the configuration section <c>Orleans:Replication</c>.
    /// </param>
    /// <exception cref="ArgumentException">The token is empty.</exception>
    public static IClientBuilder UseGatewayToken(this IClientBuilder builder, string? token = null)
    {
        ArgumentNullException.ThrowIfNull(builder);
        AddClientAuthentication(builder.Services);
        builder.Configure<RaftGatewayListOptions>(options => options.InsistsOnAuthentication = true);
        if (token is null)
            return builder;
        ArgumentException.ThrowIfNullOrEmpty(token);
        return builder.Configure<RaftGatewayListOptions>(options => options.GatewayToken = token);
    }

    /// <summary>Can be called more than once.</summary>
    internal static void AddClientAuthentication(IServiceCollection services)
    {
        if (services.Any(descriptor => descriptor.ServiceType == typeof(ClientAuthentication)))
            return;
        SiloTime.AddTo(services);
        services.AddOptions<RaftGatewayListOptions>().PostConfigure<IServiceProvider>(UseAccessOptions);
        services.AddSingleton<PortHandshakes>().AddSingleton<ClientAuthentication>();
        services.AddOptions<ClientConnectionOptions>().PostConfigure<ClientAuthentication>((options, client) => client.AddTo(options));
    }

    /// <summary>A client writes its seeds and its token only once.</summary>
    private static void UseAccessOptions(RaftGatewayListOptions options, IServiceProvider services)
    {
        var access = services.GetRequiredService<IOptions<RaftAccessOptions>>().Value;
        var section = services.GetService<IConfiguration>()?.GetSection(RaftReplicationOptions.ConfigurationSection);
        if (options.Seeds is null or [])
            options.Seeds = [.. access.Seeds ?? []];
        options.GatewayToken ??= access.GatewayToken ?? section?[nameof(access.GatewayToken)];
        options.AccessToken ??= access.AccessToken ?? section?[nameof(access.AccessToken)] ?? options.GatewayToken;
        options.PreviousAccessToken ??= access.PreviousAccessToken ?? section?[nameof(access.PreviousAccessToken)];
    }

    /// <summary>Adds the checks of Orleans' two ports. They run after all that the application has added, such as TLS.</summary>
    private static void AddPortAuthentication(IServiceCollection services)
    {
        services.AddSingleton<PortLog>().AddSingleton<PortHandshakes>().AddSingleton<SiloCredentials>().AddSingleton<GatewayAdmission>();
        services.AddSingleton<ILifecycleParticipant<ISiloLifecycle>>(provider => provider.GetRequiredService<SiloCredentials>());
        services.AddSingleton(CreateHandshake);
        services.AddOptions<SiloConnectionOptions>()
            .PostConfigure<ClusterHandshake>((options, handshake) => handshake.AddTo(options))
            .PostConfigure<GatewayAdmission>((options, admission) => admission.AddTo(options));
        SingleSilo.AddTo(services);
    }

    private static ClusterHandshake CreateHandshake(IServiceProvider services)
    {
        return ActivatorUtilities.CreateInstance<ClusterHandshake>(services, (Func<IGroupClient>)FindGroup);

        IGroupClient FindGroup() =>
            services.GetRequiredKeyedService<IGroupClient>(services.GetRequiredService<IOptions<RaftClusteringOptions>>().Value.Group);
    }
}
