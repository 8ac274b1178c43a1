using Google.Protobuf;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Orleans.Runtime;
using Orleans.Runtime.Services;
using Orleans.Services;

namespace Orleans.Replication.Providers.Clustering.Gateways;

/// <summary>
/// Returns the gateways over the connection that a client has for its grain calls. So a refresh needs no handshake, and none of
/// the silo's limited libp2p connections. Only a silo with replicas can answer. <see cref="GatewayReply.Source"/> has its address.
/// </summary>
[Alias("Orleans.Replication.IGatewayListSource")]
internal interface IGatewayListSource : IGrainService
{
    /// <summary>Returns an encoded <see cref="GatewayReply"/>.</summary>
    [Alias("Read")]
    Task<byte[]> Read();
}

/// <inheritdoc cref="IGatewayListSource"/>
[Alias("Orleans.Replication.GatewayListSource")]
internal sealed class GatewayListSource(GrainId id, Silo silo, ILoggerFactory loggers, IServiceProvider services)
    : GrainService(id, silo, loggers), IGatewayListSource
{
    public Task<byte[]> Read() => Task.FromResult(services.GetRequiredService<GatewayService>().Read().ToByteArray());

    /// <summary>Finds the address under which clients reach this service of a silo.</summary>
    internal sealed class Addresses(IServiceProvider services) : GrainServiceClient<IGatewayListSource>(services)
    {
        public GrainId At(SiloAddress gateway) => GetGrainService(gateway).GetGrainId();
    }
}
