namespace Orleans.Replication.Simulator.Applications;

internal enum StallKind
{
    Pause,
    Cut,
    OneWayCut,
}

/// <summary>Makes silos of a <see cref="Fleet"/> silent for some time.</summary>
internal static class Stalls
{
    /// <summary>Silos that are cut off together still reach each other.</summary>
    public static async Task StallAsync(this Fleet fleet, StallKind kind, IReadOnlyList<Pod> pods, TimeSpan time)
    {
        var sim = fleet.Sim;
        sim.Note($"{kind} for {time}: {string.Join(' ', pods)}");
        sim.Count($"stalls ({kind})");
        var machines = pods.Select(pod => pod.Node.Machine).ToList();
        if (kind == StallKind.Pause)
        {
            var processes = machines.Select(machine => machine.Process).OfType<SimProcess>().ToList();
            processes.ForEach(process => process.Pause());
            await sim.Delay(time);
            processes.ForEach(process => process.Resume());
        }
        else
        {
            var links = machines.SelectMany(sim.Network.LinksOf)
                .Where(link => machines.Contains(link.From) != machines.Contains(link.To))
                .Where(link => kind == StallKind.Cut || machines.Contains(link.From)).ToList();
            links.ForEach(link => link.Fault = LinkFault.Cut);
            await sim.Delay(time);
            links.ForEach(link => link.Fault = LinkFault.None);
        }

        sim.Note($"the {kind} has ended");
    }
}
