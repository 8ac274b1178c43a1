using System.Collections.Concurrent;
using Orleans.GrainDirectory;
using Orleans.Placement;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Providers.GrainDirectories;

/// <summary>A grain of the Raft directory that reports what it does to its <see cref="GrainTrace"/>.</summary>
public interface ILeasedGrain : IGrainWithGuidKey
{
    /// <summary>Returns the silo and the fencing token of the activation.</summary>
    Task<(SiloAddress Silo, long Token)> WhoAsync();

    /// <summary>Starts a timer and a reminder.</summary>
    Task StartTicksAsync();
}

/// <summary>What all activations of one grain have done.</summary>
internal sealed class GrainTrace
{
    private static readonly ConcurrentDictionary<Guid, GrainTrace> All = [];

    private readonly ConcurrentQueue<(string What, long Token)> _events = [];

    public static GrainTrace Of(IAddressable grain) => All.GetOrAdd(grain.GetPrimaryKey(), static _ => new());

    public void Add(string what, long token) => _events.Enqueue((what, token));

    public int Count(string what, long token) => _events.Count(one => one == (what, token));
}

/// <inheritdoc cref="ILeasedGrain"/>
[GrainDirectory(PreciousGrain.DirectoryName)]
[RandomPlacement]
public sealed class LeasedGrain : Grain, ILeasedGrain, IRemindable
{
    public static readonly TimeSpan Period = TimeSpan.FromMilliseconds(50);

    private long _token;

    public override Task OnActivateAsync(CancellationToken cancellationToken)
    {
        _token = this.GetFencingToken();
        return Task.CompletedTask;
    }

    public override Task OnDeactivateAsync(DeactivationReason reason, CancellationToken cancellationToken) => TraceAsync("end");

    public Task ReceiveReminder(string reminderName, TickStatus status) => TraceAsync("reminder");

    public async Task<(SiloAddress Silo, long Token)> WhoAsync()
    {
        await TraceAsync("call");
        return (GrainContext.Address.SiloAddress!, this.GetFencingToken());
    }

    public Task StartTicksAsync()
    {
        this.RegisterGrainTimer(() => TraceAsync("timer"), new(Period, Period) { Interleave = true });
        return this.RegisterOrUpdateReminder("tick", Period, Period);
    }

    private Task TraceAsync(string what)
    {
        GrainTrace.Of(this).Add(what, _token);
        return Task.CompletedTask;
    }
}
