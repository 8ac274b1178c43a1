using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Orleans.Configuration;
using Orleans.Replication;
using Orleans.Replication.Model;
using Orleans.Replication.Nethermind;

namespace Orleans.Hosting;

/// <summary>Connects a silo over Nethermind.Libp2p.</summary>
public static class NethermindLibp2pExtensions
{
    /// <summary>
    /// Connects this silo with its peers over Nethermind.Libp2p. The silo keeps its <c>identity.key</c> and its addresses,
    /// so a cluster can change its transport one silo at a time. Can be called more than once; all options apply.
    /// </summary>
    /// <param name="builder">A silo with replicas.</param>
    /// <param name="configure">Sets options. Runs after the section <c>Orleans:NethermindLibp2p</c> is bound.</param>
    public static ISiloBuilder UseNethermindLibp2p(this ISiloBuilder builder, Action<NethermindLibp2pOptions>? configure = null)
    {
        ArgumentNullException.ThrowIfNull(builder);
        var services = builder.AddRaftReplication().Services;
        if (!services.Any(service => !service.IsKeyedService && service.ImplementationType == typeof(NethermindTransport)))
        {
            services.AddOptions<NethermindLibp2pOptions>().Configure<IServiceProvider>((options, provider) =>
                provider.GetService<IConfiguration>()?.GetSection(NethermindLibp2pOptions.Section).BindKnown(options));
            services.ConfigureFormatter<NethermindLibp2pOptions>();
            services.RemoveAll<ISiloTransport>().AddSingleton<ISiloTransport, NethermindTransport>();
        }

        if (configure is not null)
            services.Configure(configure);
        return builder;
    }
}
