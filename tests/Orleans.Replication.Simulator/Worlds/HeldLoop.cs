namespace Orleans.Replication.Simulator;

/// <summary>
/// A fault: one loop of a leader loses the processor, while the leadership goes to another member and returns. What the
/// loop has checked before is then false, although it looks true again.
/// </summary>
internal sealed class HeldLoop(Simulation sim)
{
    private static readonly TimeSpan Patience = Seconds(3);

    private Delays.Hold? _hold;

    /// <summary>
    /// Raised with the leader's machine and the name of its group. Calls that begin now keep its loops busy.
    /// </summary>
    public event Action<Machine, string>? Beginning;

    /// <summary>Holds a loop of any leader for some seconds. Does nothing while another one is held.</summary>
    public async Task RunAsync()
    {
        if (_hold is not null || sim.Leaders.Find() is not [_, ..] leaders)
            return;
        var (process, group) = sim.Pick(leaders);

        // A method that continues for the third time is taken for a loop. Pooled methods share their objects, and
        // are left out because they are no tasks.
        var (resumed, chance) = (new Dictionary<object, int>(), sim.Pick(0.03, 0.3));
        using var hold = _hold = sim.Delays.HoldAt(
            process,
            (_, work) => work is Task && (resumed[work] = resumed.GetValueOrDefault(work) + 1) >= 3 && sim.Chance(chance));
        try
        {
            Beginning?.Invoke(process.Machine!, group.Name);
            if (!await sim.UntilAsync(Patience, () => hold.IsHolding, Ms(2)))
                return;
            sim.Count("held loops");
            if (await TransferAsync(to: null) && await TransferAsync(group.LocalId))
                sim.Count("held loops whose leader returns");
        }
        finally
        {
            _hold = null;
        }

        async Task<bool> TransferAsync(string? to)
        {
            for (var end = sim.Now + Patience; sim.Now < end && _hold == hold && !process.IsDead;)
            {
                sim.Spawn(() => process.RunAsync(() => TryTransferAsync(group, to)));
                if (await sim.UntilAsync(Seconds(1), () => IsLeader(to), Ms(5)))
                {
                    await sim.Delay(Ms(sim.Between(1, 300)));
                    return true;
                }
            }

            return false;
        }

        bool IsLeader(string? member) => !process.IsDead && sim.Scheduler.Call(process, group.GetStatus) is var status
            && (member is null ? status.Leader is { } leader && leader != group.LocalId : status.Role == RaftRole.Leader);
    }

    /// <summary>Lets the loop go on now.</summary>
    public void End()
    {
        _hold?.Dispose();
        _hold = null;
    }

    private static async Task TryTransferAsync(RaftGroup group, string? to)
    {
        try
        {
            await group.TransferLeadershipAsync(to);
        }
        catch (Exception e) when (e is RaftException or ArgumentException or OperationCanceledException)
        {
            // The held loop or another fault can prevent the transfer.
        }
    }
}
