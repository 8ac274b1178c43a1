using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Internals;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Runtime;

namespace Orleans.Replication.Hosting;

/// <summary>
/// Wraps the application's host, and stops its silo when the start fails or is cancelled, and before the services are
/// disposed. The host itself stops nothing after a failed start. Orleans then stops only a silo that was already active,
/// and only while the container is being disposed, when the silo can no longer record its end.
/// </summary>
internal sealed partial class SiloHost(
    IHost inner, SiloHost.Progress progress, InternalParts parts, LifecycleLoops loops, [SiloClock] TimeProvider time,
    ILoggerFactory loggers) : IHost,
    IAsyncDisposable
{
    /// <summary>The time to deactivate grains, and to hand over leases and leadership, after a failed start.</summary>
    private static readonly TimeSpan Grace = TimeSpan.FromSeconds(5);

    /// <summary>A part of the silo whose start has not ended may never stop.</summary>
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(15);

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.ReplicationHost);
    private int _isDisposed;

    public IHost Inner => inner;

    public IServiceProvider Services => inner.Services;

    /// <summary>Wraps the host of a silo, if the services have one. Call it once.</summary>
    public static void AddTo(IServiceCollection services)
    {
        var host = services.LastOrDefault(service => service.ServiceType == typeof(IHost) && !service.IsKeyedService);
        if (host?.ImplementationFactory is not { } create)
            return;
        StartCheck.AddTo(services, SiloEnd.Check);
        services.TryAddSingleton<LifecycleLoops>();
        var progress = new Progress();
        services.AddSingleton<ILifecycleParticipant<ISiloLifecycle>>(progress);
        services[services.IndexOf(host)] = ServiceDescriptor.Singleton<IHost>(
            provider => ActivatorUtilities.CreateInstance<SiloHost>(provider, create(provider), progress));
    }

    public async Task StartAsync(CancellationToken cancellationToken = default)
    {
        // A second call fails, and must not stop the silo that the first one has started.
        var isFirst = !progress.IsRunning;
        try
        {
            await inner.StartAsync(cancellationToken).ConfigureAwait(false);
        }
        catch when (isFirst)
        {
            using var grace = new CancellationTokenSource(Grace, time);
            await EndSiloAsync(grace.Token).ConfigureAwait(false);
            throw;
        }
    }

    public Task StopAsync(CancellationToken cancellationToken = default) => inner.StopAsync(cancellationToken);

    public void Dispose() => DisposeAsync().AsTask().GetAwaiter().GetResult();

    public async ValueTask DisposeAsync()
    {
        // The inner host disposes of its services, and this object is one of them.
        if (Interlocked.Exchange(ref _isDisposed, 1) != 0)
            return;
        await EndSiloAsync(new CancellationToken(canceled: true)).ConfigureAwait(false);

        // A silo that could not be stopped still runs loops, which would write to its data folder after the lock is released.
        await loops.StopRemainingAsync().WaitAsync(Grace, time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (inner is IAsyncDisposable disposable)
            await disposable.DisposeAsync().ConfigureAwait(false);
        else
            inner.Dispose();
    }

    /// <summary>Does not throw, so that the caller sees the error of the start.</summary>
    private async Task EndSiloAsync(CancellationToken grace)
    {
        if (!progress.TryEnd())
            return;
        try
        {
            await Task.Run(() => StopSiloAsync(grace), CancellationToken.None)
                .WaitAsync(Limit, time, CancellationToken.None).ConfigureAwait(false);
        }
        catch (Exception error)
        {
            LogNotStopped(error);
        }
    }

    private async Task StopSiloAsync(CancellationToken grace)
    {
        var silo = Services.GetRequiredService<Silo>();
        try
        {
            await silo.StopAsync(grace).ConfigureAwait(false);
        }
        catch (InvalidOperationException) when (SiloEnd.Find(parts, silo) is { } end)
        {
            // Orleans refuses to stop a silo that was not active yet. Its lifecycle stops the stages that have begun.
            await Services.GetRequiredService<ISiloLifecycleSubject>().OnStop(grace).ConfigureAwait(false);
            end.TrySetResult(0);
        }
    }

    [LoggerMessage(Level = LogLevel.Warning, Message = "The silo could not be stopped completely. The other silos will detect its end.")]
    private partial void LogNotStopped(Exception exception);

    /// <summary>Follows the silo's first stage, which is also the last one to stop.</summary>
    internal sealed class Progress : ILifecycleParticipant<ISiloLifecycle>
    {
        private bool _isRunning;

        public bool IsRunning => Volatile.Read(ref _isRunning);

        /// <summary>True for one caller, if the silo's start has begun and its stop has not ended.</summary>
        public bool TryEnd() => Interlocked.Exchange(ref _isRunning, false);

        public void Participate(ISiloLifecycle observer) =>
            observer.Subscribe(nameof(SiloHost), ServiceLifecycleStage.First, _ => SetAsync(true), _ => SetAsync(false));

        private Task SetAsync(bool isRunning)
        {
            Volatile.Write(ref _isRunning, isRunning);
            return Task.CompletedTask;
        }
    }
}
