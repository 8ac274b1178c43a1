using System.Diagnostics.CodeAnalysis;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Model;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Clustering.Gateways;

/// <summary>The client's end of <see cref="IGatewayListSource"/>.</summary>
/// <param name="services">For the grain factory, which depends on the list of gateways, and so cannot be injected.</param>
internal sealed partial class GatewayRefresh(
    GatewayConnections connections, IOptions<RaftGatewayListOptions> options, [SiloClock] TimeProvider time, ILoggerFactory loggers,
    IServiceProvider services)
{
    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.RaftGatewayListProvider);

    /// <summary>The last list whose source has failed. So a silent silo delays only one refresh.</summary>
    private volatile GatewayList? _failed;

    /// <summary>Asks the silo that has returned a list for its current one, within the <c>RequestTimeout</c>.</summary>
    /// <returns>Null if that silo has no usable gateway, or if the call has failed.</returns>
    [SuppressMessage("Design", "CA1031", Justification = "A call filter of the application can throw anything.")]
    public async Task<GatewayList?> TryAskAsync(GatewayList last, CancellationToken cancellationToken)
    {
        if (last.Source is not { } source || ReferenceEquals(last, _failed))
            return null;
        try
        {
            var gateway = source.GetSiloAddress();
            if (!connections.CanCall(gateway.ToGatewayUri()))
                return null;

            // Orleans sends a call straight to a gateway only if the address has the generation 0.
            var target = source.WithSiloAddress(SiloAddress.New(gateway.Endpoint, 0));
            var reading = services.GetRequiredService<IGrainFactory>().GetGrain<IGatewayListSource>(target.GrainId).Read();
            reading.Ignore();
            var reply = await reading.WaitAsync(options.Value.RequestTimeout, time, cancellationToken).ConfigureAwait(false);
            return GatewayList.Read(GatewayReply.Parser.ParseFrom(reply), last.Peer);
        }
        catch (Exception error) when (!cancellationToken.IsCancellationRequested)
        {
            _failed = last;
            LogFailed(error, last.Peer);
            return null;
        }
    }

    [LoggerMessage(Level = LogLevel.Debug, Message = "Peer {Peer} did not return the gateways through its gateway")]
    private partial void LogFailed(Exception exception, string peer);
}
