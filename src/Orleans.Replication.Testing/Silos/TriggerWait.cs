using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Jobs;
using Orleans.Replication.Providers.StateRules;
using Orleans.Replication.Providers.StateRules.Triggers;

namespace Orleans.Replication.Testing.Silos;

/// <summary>Finds out whether the triggers of a test cluster have done all their work.</summary>
/// <param name="running">Returns the services of the running silos.</param>
internal sealed class TriggerWait(Func<IEnumerable<IServiceProvider>> running)
{
    /// <summary>What the last check has found, for an error.</summary>
    public string Obstacle { get; private set; } = "";

    /// <remarks>A call can make the state of another trigger due. So an answer counts only if no call ran beside it.</remarks>
    /// <exception cref="InvalidOperationException">Waiting is of no use.</exception>
    public async Task<bool> IsOverAsync(CancellationToken cancellationToken)
    {
        var silos = running().Where(silo => silo.GetService<TriggerJobs>() is { IsNeeded: true }).ToList();
        if (silos.Count == 0)
            throw new InvalidOperationException("No running silo of this test cluster declares a trigger. Call AddStateTrigger.");
        var callers = silos.SelectMany(silo => silo.GetRequiredService<TriggerJobs>().Callers).ToList();
        var ended = callers.Sum(caller => caller.EndedCalls);
        var rules = await silos[0].GetRequiredService<RuleSurvey>().DescribeAsync(cancellationToken).ConfigureAwait(false);
        var declared = callers.Select(caller => caller.Index.Index.Name).ToHashSet();
        if (rules.Indexes.FirstOrDefault(index => declared.Contains(index.Name) && index.Due is not { Count: 0 }) is not { } open)
        {
            Obstacle = "A call of a trigger has not returned.";
            return callers.Sum(caller => caller.BegunCalls) == ended;
        }

        var subject = $"Trigger '{StateTrigger.NameIn(open.Name)}':";
        Obstacle = open.Due is null ? $"{subject} {open.Problem}" : $"{subject} {open.Due.Count} due.";
        var alarm = silos.Select(silo => silo.GetRequiredService<LeaderJobs>().Problem)
            .FirstOrDefault(problem => problem?.Contains(subject, StringComparison.Ordinal) == true);
        return alarm is null ? false : throw new InvalidOperationException($"{alarm} The log of the silo has any exception.");
    }
}
