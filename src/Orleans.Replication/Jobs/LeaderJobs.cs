using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Diagnostics;
using Orleans.Replication.Raft.Log;
using Orleans.Runtime;

namespace Orleans.Replication.Jobs;

/// <summary>Finds one kind of work on data that the leader of a group does. Register it as a singleton.</summary>
internal interface IJobSource
{
    /// <summary>Names the work in the log, for example "sweep of collections".</summary>
    string Name { get; }

    /// <summary>The time between two calls of <see cref="FindDue"/>.</summary>
    TimeSpan Interval { get; }

    TimeSpan FirstDelay => Interval;

    /// <summary>False if this silo can never have such a job. It then runs no loop for it.</summary>
    bool IsNeeded => true;

    /// <summary>The stage of the silo's start from which the jobs run.</summary>
    int Stage => ServiceLifecycleStage.Active;

    /// <summary>Returns the jobs that should run now. Reads only the local replica, so an idle group gets no message.</summary>
    IEnumerable<LeaderJob> FindDue(LedGroup led);
}

/// <param name="Subject">Identifies the job in its group, and starts the sentence of its alarm.</param>
/// <param name="RunAsync">Does what is due. It may throw, and is started again while it is due.</param>
internal sealed record LeaderJob(string Subject, Func<JobRun, Task> RunAsync);

/// <summary>A group, as one <see cref="IJobSource"/> sees it during one leadership of this silo.</summary>
/// <param name="ended">Is cancelled when the leadership ends, or the silo stops.</param>
internal sealed class LedGroup(RaftGroup group, object term, CancellationToken ended)
{
    private object? _notes;

    public RaftGroup Group => group;

    /// <summary>The same object for all sources during this leadership, as a key for what they share.</summary>
    public object Term => term;

    public CancellationToken Ended => ended;

    /// <summary>Returns the source's own object, which lives as long as this leadership.</summary>
    public T Notes<T>()
        where T : class, new() => (T)(_notes ??= new T());
}

/// <summary>
/// Runs the jobs on data in the groups that this silo leads, and collects their problems for one alarm. Each job of each
/// group has a task of its own, so that a slow group does not delay the others.
/// </summary>
internal sealed class LeaderJobs(
    IReplicationHost host, IEnumerable<IJobSource> sources, LifecycleLoops loops, [SiloClock] TimeProvider time,
    ILoggerFactory loggers) : ILifecycleParticipant<ISiloLifecycle>
{
    private const int MaxNamed = 10;

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.Jobs);
    private readonly ConcurrentDictionary<JobRun, bool> _all = [];

    /// <summary>The text of the alarm; null if all is well.</summary>
    public string? Problem =>
        Loops.Join(_all.Keys.Select(job => job.Problem).OfType<string>().Distinct().Order(StringComparer.Ordinal).Take(MaxNamed));

    public void Participate(ISiloLifecycle lifecycle)
    {
        foreach (var source in sources.Where(one => one.IsNeeded))
            loops.Subscribe(lifecycle, source.Name, source.Stage, stopping => RunAsync(source, stopping));
    }

    private async Task RunAsync(IJobSource source, CancellationToken stopping)
    {
        List<Term> terms = [];
        try
        {
            for (var delay = source.FirstDelay; ; delay = source.Interval)
            {
                await Task.Delay(delay, time, stopping).ConfigureAwait(false);
                var led = host.Groups.Where(group => group.Role == RaftRole.Leader)
                    .Select(group => (Group: group, group.Leadership))
                    .Where(one => one.Leadership is { HasEnded: false }).ToList();
                foreach (var (group, leadership) in led.Where(one => !terms.Exists(term => term.Leadership == one.Leadership)))
                    terms.Add(new(group, leadership!, stopping));
                foreach (var term in terms.ToList())
                {
                    var isLed = led.Contains((term.Led.Group, term.Leadership));
                    if (!isLed)
                        await term.Ending.CancelAsync().ConfigureAwait(false);
                    var due = term.Ending.IsCancellationRequested ? [] : FindDue(source, term.Led);
                    await AdvanceAsync(term, due).ConfigureAwait(false);
                    if (term is { Ending.IsCancellationRequested: true, Jobs.Count: 0 } && terms.Remove(term))
                        term.Ending.Dispose();
                }
            }
        }
        finally
        {
            await Task.WhenAll(terms.Select(EndAsync)).ConfigureAwait(false);
        }
    }

    private static List<LeaderJob> FindDue(IJobSource source, LedGroup led)
    {
        try
        {
            return [.. source.FindDue(led).DistinctBy(job => job.Subject)];
        }
        catch (Exception error) when (JobRun.MayPass(error))
        {
            return [];
        }
    }

    /// <summary>Forgets the jobs that are done, and starts those that are due.</summary>
    private async Task AdvanceAsync(Term term, List<LeaderJob> due)
    {
        foreach (var (subject, run) in term.Jobs.Where(job => job.Value.Running.IsCompleted).ToList())
        {
            // An unexpected exception fails the loop, which logs it and starts again.
            await run.Running.ConfigureAwait(false);
            if (!due.Exists(job => job.Subject == subject) && term.Jobs.Remove(subject))
                _all.TryRemove(run, out _);
        }

        foreach (var job in due)
        {
            if (!term.Jobs.TryGetValue(job.Subject, out var run))
                _all[term.Jobs[job.Subject] = run = new(term.Led, job.Subject, time, _logger)] = true;
            if (run is { Running.IsCompletedSuccessfully: true, IsBackingOff: false })
                run.Start(job);
        }
    }

    private async Task EndAsync(Term term)
    {
        await term.Ending.CancelAsync().ConfigureAwait(false);
        await Task.WhenAll(term.Jobs.Values.Select(run => run.Running)).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        foreach (var run in term.Jobs.Values)
            _all.TryRemove(run, out _);
        term.Ending.Dispose();
    }

    /// <summary>The jobs of one source in one group, during one leadership.</summary>
    private sealed class Term
    {
        public Term(RaftGroup group, LeaderTerm leadership, CancellationToken stopping)
        {
            (Leadership, Ending) = (leadership, CancellationTokenSource.CreateLinkedTokenSource(leadership.Ended, stopping));
            Led = new(group, leadership, Ending.Token);
        }

        public LeaderTerm Leadership { get; }

        public CancellationTokenSource Ending { get; }

        public LedGroup Led { get; }

        public Dictionary<string, JobRun> Jobs { get; } = [];
    }
}
