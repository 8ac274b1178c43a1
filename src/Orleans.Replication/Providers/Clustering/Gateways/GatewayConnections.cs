using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Internals;
using Orleans.Replication.Model;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Clustering.Gateways;

/// <summary>
/// Keeps a client connected to all gateways, and chooses those that get its calls. A silo answers a connected client
/// directly. Otherwise, the answer goes through the gateway of the call, and is lost if that one has stopped. Thread-safe.
/// </summary>
/// <remarks>
/// Orleans avoids a gateway that stops or is unreachable only for one refresh period. So this class leaves such a gateway
/// out of the list. Orleans keeps the connection to an unlisted gateway that has reported its stop, so its answers arrive.
/// </remarks>
internal sealed class GatewayConnections(ClientGateways orleans, InternalParts parts, [SiloClock] TimeProvider time)
    : IIncomingGrainCallFilter, ILifecycleParticipant<IClusterClientLifecycle>
{
    private const string Fallback = "Calls of this client can fail when a silo stops.";

    private static readonly TimeSpan FirstPause = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan LongestPause = TimeSpan.FromSeconds(30);

    private readonly Lock _lock = new();

    /// <summary>The gateways of the last list. A restarted silo has another URI, because the URI contains its generation.</summary>
    private Dictionary<Uri, Gateway> _gateways = [];

    /// <summary>True from the start of the client to its stop. At its start, Orleans itself connects to all gateways.</summary>
    private volatile bool _isRunning;

    /// <summary>True if the client runs, and is connected to a gateway that does not stop.</summary>
    public bool HasGateway
    {
        get
        {
            lock (_lock)
                return _isRunning && _gateways.Values.Any(IsServing);
        }
    }

    public static void AddTo(IServiceCollection services)
    {
        InternalParts.AddTo(services);
        services.AddSingleton<ClientGateways>().AddSingleton<GatewayConnections>();
        services.AddSingleton<ILifecycleParticipant<IClusterClientLifecycle>>(Find);

        // The first filter, because the application's filters may answer calls too.
        services.Insert(0, ServiceDescriptor.Singleton<IIncomingGrainCallFilter>(Find));

        static GatewayConnections Find(IServiceProvider provider) => provider.GetRequiredService<GatewayConnections>();
    }

    /// <inheritdoc/>
    public void Participate(IClusterClientLifecycle lifecycle)
    {
        if (parts.Prefer(Fallback, ClientGateways.Parts))
            lifecycle.Subscribe(nameof(GatewayConnections), ServiceLifecycleStage.First, _ => SetRunning(true), _ => SetRunning(false));
    }

    /// <summary>Begins to connect to the gateways of a new list.</summary>
    /// <returns>The gateways that neither stop nor are unreachable. If there are none, the whole list.</returns>
    public IList<Uri> Choose(IReadOnlyList<Uri> listed)
    {
        lock (_lock)
        {
            _gateways = listed.Distinct().ToDictionary(uri => uri, uri => _gateways.GetValueOrDefault(uri) ?? new Gateway(uri));
            foreach (var gateway in _gateways.Values.Where(gateway => _isRunning && !gateway.IsStopping))
                KeepConnected(gateway);
            List<Uri> usable = [.. listed.Where(uri => _gateways[uri] is { IsStopping: false, IsUnreachable: false })];
            return usable.Count > 0 ? usable : [.. listed];
        }
    }

    /// <summary>True if a call to the address of this gateway goes there, over an open connection.</summary>
    public bool CanCall(Uri uri)
    {
        lock (_lock)
            return _isRunning && _gateways.TryGetValue(uri, out var gateway) && IsServing(gateway) && orleans.GetsCalls(gateway.Address);
    }

    /// <summary>Runs for each call to an observer of this client. The notice of a stopping gateway is such a call.</summary>
    public Task Invoke(IIncomingGrainCallContext context) =>
        orleans.FindStopping(context) is { } stopping ? NoteStopAsync(context, stopping) : context.Invoke();

    private async Task NoteStopAsync(IIncomingGrainCallContext notice, SiloAddress stopping)
    {
        // Orleans must know first. Otherwise, it would close the connection when the gateway leaves the list.
        await notice.Invoke().ConfigureAwait(false);
        SetStopping(stopping);
    }

    private void SetStopping(SiloAddress stopping)
    {
        lock (_lock)
        {
            foreach (var gateway in _gateways.Values.Where(gateway => gateway.Address.Endpoint.Equals(stopping.Endpoint)))
                gateway.IsStopping = true;
        }
    }

    private Task SetRunning(bool isRunning)
    {
        _isRunning = isRunning;
        return Task.CompletedTask;
    }

    private bool IsServing(Gateway gateway) => !gateway.IsStopping && orleans.IsConnected(gateway.Address);

    /// <summary>The caller must hold the lock. Orleans logs a failed attempt, and ends a running one when the client stops.</summary>
    private void KeepConnected(Gateway gateway)
    {
        if (orleans.IsConnected(gateway.Address))
        {
            gateway.Attempt = null;
            gateway.Pause = TimeSpan.Zero;
        }
        else if (gateway.Attempt is { IsCompleted: true })
        {
            gateway.Attempt = null;
            gateway.FailedAt = time.GetTimestamp();
            gateway.Pause = TimeSpan.FromTicks(Math.Clamp(2 * gateway.Pause.Ticks, FirstPause.Ticks, LongestPause.Ticks));
        }
        else if (gateway.Attempt is null && (!gateway.IsUnreachable || time.GetElapsedTime(gateway.FailedAt) >= gateway.Pause))
        {
            gateway.Attempt = orleans.ConnectAsync(gateway.Address);
            gateway.Attempt.Ignore();
        }
    }

    private sealed class Gateway(Uri uri)
    {
        public SiloAddress Address { get; } = SiloAddress.New(uri.ToIPEndPoint()!, 0);

        public bool IsStopping { get; set; }

        /// <summary>The attempt to connect whose result was not seen yet.</summary>
        public Task? Attempt { get; set; }

        public long FailedAt { get; set; }

        /// <summary>The time from <see cref="FailedAt"/> to the next attempt; zero unless the last attempt has failed.</summary>
        public TimeSpan Pause { get; set; }

        public bool IsUnreachable => Pause > TimeSpan.Zero;
    }
}
