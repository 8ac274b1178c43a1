using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Where an application runs code while its silo stops. All but the first are stages of the lifecycle.</summary>
internal enum StopPlace
{
    HostedService = 0,
    Last = ServiceLifecycleStage.Last,
    Active = ServiceLifecycleStage.Active,
    BecomeActive = ServiceLifecycleStage.BecomeActive,
    ApplicationServices = ServiceLifecycleStage.ApplicationServices,
    RuntimeInitialize = ServiceLifecycleStage.RuntimeInitialize,
}

/// <summary>Code of an application that the stop of its silo waits for.</summary>
internal sealed class StopHook(StopPlace place, Func<Task> run) : IHostedService, ILifecycleParticipant<ISiloLifecycle>
{
    public static Action<ISiloBuilder> At(StopPlace place, Func<IServiceProvider, Task> run) => silo =>
    {
        if (place == StopPlace.HostedService)
            silo.Services.AddSingleton<IHostedService>(Create);
        else
            silo.Services.AddSingleton<ILifecycleParticipant<ISiloLifecycle>>(Create);

        StopHook Create(IServiceProvider services) => new(place, () => run(services));
    };

    public void Participate(ISiloLifecycle observer) => observer.Subscribe(nameof(StopHook), (int)place, StartAsync, StopAsync);

    public Task StartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StopAsync(CancellationToken cancellationToken) => run();
}
