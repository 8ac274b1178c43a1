using System.Collections.Concurrent;
using Orleans.Replication.Nemesis.Processes;

namespace Orleans.Replication.Nemesis.Workloads;

/// <summary>Reads the status of silos, and records each term in which two of them report the role of the leader.</summary>
internal sealed class LeaderWatch
{
    private readonly ConcurrentDictionary<long, KeyValueSilo> _leaders = [];
    private readonly ConcurrentDictionary<long, string> _conflicts = [];

    /// <summary>A description for each term with two leaders.</summary>
    public IReadOnlyCollection<string> Conflicts => [.. _conflicts.Values];

    /// <summary>Returns the status of a silo; null while it gives none.</summary>
    public async Task<Http.SiloStatus?> LookAsync(KeyValueSilo silo, CancellationToken cancellationToken)
    {
        var status = await silo.Client.GetStatusAsync(cancellationToken);
        if (status is { Role: "leader" } && _leaders.GetOrAdd(status.Term, silo) is var first && first != silo)
            _conflicts.TryAdd(status.Term, $"The status shows {first} and {silo} as leaders of term {status.Term}.");
        return status;
    }

    /// <summary>Waits until one of the silos leads in a term after the given one.</summary>
    public async Task<(KeyValueSilo Silo, long Term)> WaitForLeaderAsync(
        IReadOnlyList<KeyValueSilo> silos, long afterTerm, CancellationToken cancellationToken)
    {
        (KeyValueSilo Silo, long Term) leader = (silos[0], afterTerm);
        await Eventually.PollAsync(
            async token =>
            {
                foreach (var silo in silos)
                {
                    if (await LookAsync(silo, token) is { Role: "leader" } status && status.Term > leader.Term)
                        leader = (silo, status.Term);
                }

                return leader.Term > afterTerm;
            },
            $"one of {string.Join(", ", silos)} to lead after term {afterTerm}",
            cancellationToken,
            Eventually.StartLimit);
        return leader;
    }
}
