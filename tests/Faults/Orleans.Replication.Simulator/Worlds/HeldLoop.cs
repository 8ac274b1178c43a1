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
    /// Raised with the name of the group. Calls that begin now keep its loops busy.
    /// </summary>
    public event Action<string>? Beginning;

    /// <summary>Holds a loop of any leader for some seconds. Does nothing while another one is held.</summary>
    public async Task RunAsync()
    {
        if (_hold is not null || sim.Leaders.Find() is not [_, ..] leaders)
            return;
        var (process, group) = sim.Pick(leaders);

        var (resumed, passes) = (new HashSet<object>(), new Dictionary<CodePlace, int>());
        using var hold = _hold = sim.Delays.HoldAt(process, IsChosen);
        try
        {
            Beginning?.Invoke(group.Name);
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

        // A method that continues a second time is taken for a loop. Pooled methods share their objects, and are left
        // out because they are no tasks. The falling chance keeps the busiest loop from being chosen every time.
        bool IsChosen(CodePlace place, object work) =>
            work is Task && !resumed.Add(work) && sim.Chance(0.08 / (passes[place] = passes.GetValueOrDefault(place) + 1));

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
