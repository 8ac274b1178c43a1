using Microsoft.Extensions.DependencyInjection;
using Orleans.Concurrency;
using Orleans.GrainDirectory;
using Orleans.Placement;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>A grain of the Raft directory that reports what it does to the <see cref="GrainTrace"/>.</summary>
internal interface ITraced : IGrainWithStringKey
{
    /// <summary>Returns the silo and the fencing token of the activation.</summary>
    Task<(SiloAddress Silo, long Token)> Who();

    /// <summary>Runs until <see cref="GrainTrace.MayFinish"/> is true.</summary>
    [AlwaysInterleave]
    Task Run();

    Task StartTimer();

    Task Remind(TimeSpan due, TimeSpan period);

    /// <summary>Deactivates the grain, or migrates it to the silo of the caller's placement hint.</summary>
    Task Leave(bool migrates);
}

/// <summary>What the activations on all silos have done.</summary>
internal sealed class GrainTrace
{
    private readonly List<(string Key, string What, long Token)> _events = [];

    public bool MayFinish { get; set; }

    public void AddTo(ISiloBuilder silo) =>
        silo.Configure<ReminderOptions>(options => options.MinimumReminderPeriod = TracedGrain.Period).Services.AddSingleton(this);

    public void Add(string key, string what, long token) => _events.Add((key, what, token));

    /// <param name="token">Null for all activations.</param>
    public int Count(string key, string what, long? token = null) => _events.Count(one => one == (key, what, token ?? one.Token));
}

[GrainDirectory(Settings.Directory), RandomPlacement]
internal sealed class TracedGrain(GrainTrace trace) : Grain, ITraced, IRemindable
{
    public static readonly TimeSpan Period = Ms(500);

    private long _token;

    public override Task OnActivateAsync(CancellationToken cancellationToken)
    {
        _token = this.GetFencingToken();
        return Task.CompletedTask;
    }

    public override Task OnDeactivateAsync(DeactivationReason reason, CancellationToken cancellationToken) => TraceAsync("end");

    public Task ReceiveReminder(string reminderName, TickStatus status) => TraceAsync("reminder");

    public async Task<(SiloAddress Silo, long Token)> Who()
    {
        await TraceAsync("call");
        return (GrainContext.Address.SiloAddress!, this.GetFencingToken());
    }

    public async Task Run()
    {
        while (!trace.MayFinish)
            await Task.Delay(Period);
        await TraceAsync("ran");
    }

    public Task StartTimer()
    {
        this.RegisterGrainTimer(() => TraceAsync("timer"), new(Period, Period) { Interleave = true });
        return Task.CompletedTask;
    }

    public Task Remind(TimeSpan due, TimeSpan period) => this.RegisterOrUpdateReminder("tick", due, period);

    public Task Leave(bool migrates)
    {
        if (migrates)
            MigrateOnIdle();
        else
            DeactivateOnIdle();
        return Task.CompletedTask;
    }

    private Task TraceAsync(string what)
    {
        trace.Add(this.GetPrimaryKeyString(), what, _token);
        return Task.CompletedTask;
    }
}

internal static class TracedCalls
{
    public static Task<(SiloAddress Silo, long Token)> WhoAsync(this Node node, string key, SiloAddress? hint = null) =>
        node.CallAsync(services => Find(services, key, hint).Who());

    public static Task CallAsync(this Node node, string key, Func<ITraced, Task> call, SiloAddress? hint = null) =>
        node.CallAsync(async services =>
        {
            await call(Find(services, key, hint));
            return true;
        });

    private static ITraced Find(IServiceProvider services, string key, SiloAddress? hint)
    {
        if (hint is not null)
            RequestContext.Set(Orleans.Runtime.Placement.IPlacementDirector.PlacementHintKey, hint);
        return services.GetRequiredService<IGrainFactory>().GetGrain<ITraced>(key);
    }
}
