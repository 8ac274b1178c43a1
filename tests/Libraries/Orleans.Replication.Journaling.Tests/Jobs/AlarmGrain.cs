using System.Collections.Concurrent;
using Orleans.DurableJobs;
using Orleans.Runtime;

namespace Orleans.Replication.Journaling.Tests.Jobs;

/// <summary>A grain that schedules a job for itself.</summary>
public interface IAlarmGrain : IGrainWithStringKey
{
    /// <summary>Returns when the job is stored.</summary>
    Task SetAsync(DateTimeOffset time, string text);
}

/// <inheritdoc/>
public sealed class AlarmGrain(ILocalDurableJobManager jobs, ILocalSiloDetails silo) : Grain, IAlarmGrain, IDurableJobHandler
{
    /// <summary>The jobs that have run in this process, by the grain's key: their text, and the silo that ran them.</summary>
    internal static ConcurrentDictionary<string, (string Text, SiloAddress Silo)> Rung { get; } = new();

    /// <inheritdoc/>
    public Task SetAsync(DateTimeOffset time, string text) => jobs.ScheduleJobAsync(
        new ScheduleJobRequest { Target = this.GetGrainId(), JobName = "alarm", DueTime = time, Metadata = new Dictionary<string, string> { ["text"] = text } }, CancellationToken.None);

    /// <inheritdoc/>
    public Task ExecuteJobAsync(IJobRunContext context, CancellationToken attemptCancellationToken)
    {
        Rung[this.GetPrimaryKeyString()] = (context.Job.Metadata!["text"], silo.SiloAddress);
        return Task.CompletedTask;
    }
}
