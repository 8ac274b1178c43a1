using Microsoft.AspNetCore.Connections;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Clustering.Gateways;

/// <summary>
/// Lets the clients leave the gateway of a stopping silo. Orleans notifies the connected clients once, and by default goes on
/// with the stop at once. So this class refuses clients that would miss the notice, and gives the others time to receive it.
/// </summary>
internal sealed class GatewayStop(IOptions<SiloMessagingOptions> messaging) : ILifecycleParticipant<ISiloLifecycle>
{
    /// <summary>For the notice, and the calls that are on their way. Orleans logs a warning for a stage that takes a second.</summary>
    private static readonly TimeSpan TimeToLeave = TimeSpan.FromMilliseconds(500);

    private volatile bool _isStopping;
    private int _connections;

    public static void AddTo(IServiceCollection services)
    {
        services.AddSingleton<GatewayStop>();
        services.AddSingleton<ILifecycleParticipant<ISiloLifecycle>>(provider => provider.GetRequiredService<GatewayStop>());
        services.AddOptions<SiloConnectionOptions>().PostConfigure<GatewayStop>(
            (options, stop) => options.ConfigureGatewayInboundConnection(connections => connections.Use(stop.Admit)));
    }

    /// <inheritdoc/>
    public void Participate(ISiloLifecycle lifecycle) =>
        lifecycle.Subscribe(nameof(GatewayStop), ServiceLifecycleStage.Last, static _ => Task.CompletedTask, BeginAsync);

    private Task BeginAsync(CancellationToken cancellationToken)
    {
        _isStopping = true;

        // Orleans reads this option in a later stage of the stop, and nowhere else.
        var options = messaging.Value;
        if (Volatile.Read(ref _connections) > 0 && options.ClientGatewayShutdownNotificationTimeout == TimeSpan.Zero)
            options.ClientGatewayShutdownNotificationTimeout = TimeToLeave;
        return Task.CompletedTask;
    }

    private ConnectionDelegate Admit(ConnectionDelegate next) => async connection =>
    {
        RefuseIfStopping();
        Interlocked.Increment(ref _connections);
        try
        {
            await next(connection).ConfigureAwait(false);
        }
        finally
        {
            Interlocked.Decrement(ref _connections);
        }
    };

    private void RefuseIfStopping()
    {
        if (_isStopping)
            throw new ConnectionAbortedException("This silo is stopping, and accepts no new clients.");
    }
}
