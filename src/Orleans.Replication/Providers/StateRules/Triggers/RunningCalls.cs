using System.Collections.Concurrent;
using Orleans.Concurrency;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.StateRules.Triggers;

/// <summary>Knows the methods that triggers have called on this silo, and that have not ended. Thread-safe.</summary>
internal sealed class RunningCalls
{
    private readonly ConcurrentDictionary<(string Trigger, GrainId Grain), IIncomingGrainCallContext> _calls = [];

    public bool Contains(string trigger, GrainId grain) => _calls.ContainsKey((trigger, grain));

    /// <remarks>Two leaders may call a reentrant grain at once. Only the later call counts then.</remarks>
    public async Task InvokeAsync(string trigger, IIncomingGrainCallContext call)
    {
        var key = (trigger, call.TargetId);
        _calls[key] = call;
        try
        {
            await call.Invoke().ConfigureAwait(true);
        }
        finally
        {
            _calls.TryRemove(new(key, call));
        }
    }
}

/// <summary>Asks a grain whether the method of a trigger still runs. Orleans' timeout ends only the caller's wait.</summary>
[Alias("Orleans.Replication.IRunningCallQuery")]
internal interface IRunningCallQuery : IGrainExtension
{
    [Alias("IsRunning"), AlwaysInterleave]
    Task<bool> IsRunning(string trigger);
}

/// <inheritdoc cref="IRunningCallQuery"/>
[Alias("Orleans.Replication.RunningCallQuery")]
internal sealed class RunningCallQuery(IGrainContext grain, RunningCalls calls) : IRunningCallQuery
{
    public Task<bool> IsRunning(string trigger) => Task.FromResult(calls.Contains(trigger, grain.GrainId));
}
