namespace Orleans.Replication.Simulator.Applications;

/// <summary>A deletion takes so long that the silo of an active grain begins to read the record itself.</summary>
internal static class SlowDeletions
{
    [Scenario]
    public static async Task A_late_read_does_not_end_the_next_activation(Simulation sim)
    {
        var it = await RuledCluster.StartAsync(sim, settings => settings);
        await it.WriteAsync("a", isReplicated: false);
        var isHeld = false;
        var holds = it.Silos.Select(silo => sim.Delays.HoldAt(silo.Machine.Process!, IsRead)).ToList();
        foreach (var silo in it.Silos)
            silo.Machine.Disk.FlushTime = Ms(1300);
        await it.World.Terminal.RequireAsync($"state delete-all --type {VisitorGrain.Type} --yes");
        sim.Require(isHeld, "No silo has read the record.");

        await it.Client.CallAsync(async services =>
        {
            await VisitorGrain.In(services, "a").Change(both: false);
            return true;
        });
        holds.ForEach(hold => hold.Dispose());
        await sim.Delay(Seconds(10));
        var notes = await it.Client.CallAsync(services => VisitorGrain.In(services, "a").ReadNotes());
        sim.Require(notes == 1, "The activation that began after the deletion has ended.");

        bool IsRead(CodePlace place, object work)
        {
            var isRead = place.Method == "HeldCopies.ReadAsync";
            isHeld |= isRead;
            return isRead;
        }
    }
}
