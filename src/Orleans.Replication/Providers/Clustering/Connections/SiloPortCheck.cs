using System.Net;
using System.Net.Sockets;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Internals;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Replication.Providers.Clustering.Membership;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Clustering.Connections;

/// <summary>
/// Refuses a silo on whose silo port another process listens. Orleans would share the port, take the other silo for an
/// earlier incarnation of this one, and declare it dead.
/// </summary>
/// <param name="hasSockets">False if a test cluster or libp2p carries Orleans' connections.</param>
/// <param name="onlyWarns">True for the setups of development. Test hosts often run in parallel on the default port.</param>
internal sealed partial class SiloPortCheck(
    Func<bool> hasSockets, Func<bool> onlyWarns, IOptions<EndpointOptions> endPoints, TimeProvider time, ILogger logger)
    : ILifecycleParticipant<ISiloLifecycle>
{
    /// <summary>A process that is just ending, or a child that has inherited its socket, holds the port for a moment.</summary>
    private const int Attempts = 10;

    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(200);

    /// <summary>Can be called more than once.</summary>
    public static void AddTo(IServiceCollection services) => services.TryAddEnumerable(
        ServiceDescriptor.Singleton<ILifecycleParticipant<ISiloLifecycle>, SiloPortCheck>(provider => new(
            () => SiloSockets.AreUsed(provider),
            () => IsForDevelopment(provider),
            provider.GetRequiredService<IOptions<EndpointOptions>>(),
            SiloTime.Of(provider),
            provider.GetRequiredService<ILoggerFactory>().CreateLogger(LogCategories.ReplicationHost))));

    /// <remarks>Runs before the silo joins a group, so that it leaves no member behind.</remarks>
    public void Participate(ISiloLifecycle observer) =>
        observer.Subscribe(nameof(SiloPortCheck), ReplicationStages.PortCheck, CheckAsync);

    /// <summary>True with Orleans' development clustering, and for a single silo that has its own membership table.</summary>
    private static bool IsForDevelopment(IServiceProvider services)
    {
        var table = services.GetService<IMembershipTable>();

        // The table of development clustering is internal. It is the only one in the assembly of its options.
        if (table is not RaftMembershipTable)
            return table?.GetType().Assembly == typeof(DevelopmentClusterMembershipOptions).Assembly;
        return services.GetService<IReplicationHost>() is not null
            && services.GetRequiredService<IOptions<RaftReplicationOptions>>().Value
                is { ListenAddresses.Count: 0, Discovery.Count: 0, Peers.Count: 0, JoinAddresses.Count: 0 };
    }

    /// <returns>The error of the attempt, without the reuse of ports that Orleans asks for.</returns>
    private static SocketError TryBind(IPEndPoint endPoint)
    {
        try
        {
            using var socket = new Socket(endPoint.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
            socket.Bind(endPoint);
            return SocketError.Success;
        }
        catch (SocketException error)
        {
            return error.SocketErrorCode;
        }
    }

    private async Task CheckAsync(CancellationToken cancellationToken)
    {
        var advertised = endPoints.Value.AdvertisedIPAddress;
        var listening = endPoints.Value.SiloListeningEndpoint ?? new(advertised, endPoints.Value.SiloPort);
        if (!hasSockets())
            return;

        // A silo that listens at all addresses can run beside one that listens at another single address.
        var isAny = listening.Address.Equals(IPAddress.Any) || listening.Address.Equals(IPAddress.IPv6Any);
        if (isAny && TryBind(new(advertised, listening.Port)) == SocketError.Success)
            return;
        for (var attempt = 1; TryBind(listening) == SocketError.AddressAlreadyInUse; attempt++)
        {
            if (onlyWarns())
            {
                LogTaken(logger, listening);
                return;
            }

            if (attempt == Attempts)
            {
                throw new ReplicationConfigurationException(
                    $"Another process listens at {listening}, the silo port of this silo. If it is a silo, Orleans would "
                    + "declare it dead. Give each silo on a machine its own port, with Orleans:Endpoints:SiloPort or "
                    + "ConfigureEndpoints.");
            }

            await Task.Delay(Pause, time, cancellationToken).ConfigureAwait(false);
        }
    }

    [LoggerMessage(Level = LogLevel.Warning, Message =
        "Another silo or program listens at {EndPoint}, the silo port of this silo. Connections may reach the wrong one. "
        + "Give each silo on a machine its own port, with Orleans:Endpoints:SiloPort or ConfigureEndpoints.")]
    private static partial void LogTaken(ILogger logger, IPEndPoint endPoint);
}
