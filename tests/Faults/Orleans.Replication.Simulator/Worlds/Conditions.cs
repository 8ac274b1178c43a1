using System.Globalization;

namespace Orleans.Replication.Simulator;

/// <summary>Marks a method <c>static Task Name(Simulation)</c> that draws a random world from the seed, and runs it.</summary>
/// <param name="share">The world's share of all seeds, relative to the other worlds.</param>
[AttributeUsage(AttributeTargets.Method)]
internal sealed class WorldAttribute(string name, int share) : Attribute
{
    public string Name => name;

    public int Share => share;
}

/// <summary>
/// Marks a method <c>static Task Name(Simulation)</c> with a script. The seed only decides the order of its steps. With an
/// enum as a second parameter, each value is a scenario.
/// </summary>
[AttributeUsage(AttributeTargets.Method)]
internal sealed class ScenarioAttribute : Attribute;

/// <summary>How slow a world is while nothing in it is broken.</summary>
internal sealed record Conditions(TimeSpan FlushTime, TimeSpan RoundTrip, double Megabits, double Lateness)
{
    public static Conditions Draw(Simulation sim)
    {
        sim.Network.FailsFast = sim.Chance(0.5);
        sim.Network.SendBufferBytes = sim.Pick(64 << 10, 256 << 10, 4 << 20);
        return new(
            DrawFlushTime(sim),
            Ms(sim.Pick(sim.Between(0.1, 2), sim.Between(0.1, 2), sim.Between(2, 100), sim.Between(100, 300))),
            sim.Pick(10_000, 1000, sim.Between(20, 1000), sim.Between(1, 20)),
            sim.Pick(0, 0, 0.0005, 0.003));
    }

    public static TimeSpan DrawFlushTime(Simulation sim) =>
        Ms(sim.Pick(sim.Between(0.1, 5), sim.Between(0.1, 5), sim.Between(5, 100), sim.Between(100, 2000)));

    /// <summary>Draws the rate of a clock. Any two differ by less than the default of <see cref="RaftOptions.MaxClockDrift"/>.</summary>
    public static double DrawClockRate(Simulation sim) => sim.Pick(1, 1, 0.92, 1.08, 0.92 + (0.16 * sim.Dice.NextDouble()));

    /// <summary>
    /// Returns how long a group may need for a write, in the world as it is now. That is the time for some elections
    /// that back off, and for sending all data several times.
    /// </summary>
    public static TimeSpan Bound(Simulation sim, TimeSpan electionTimeout, long writtenBytes)
    {
        var flush = sim.Machines.Max(machine => machine.Disk.FlushTime);
        var links = sim.Machines.SelectMany(sim.Network.LinksOf).ToList();
        var roundTrip = links.Select(link => 2 * link.OneWay).DefaultIfEmpty().Max();
        var speed = links.Select(link => link.BytesPerSecond).DefaultIfEmpty(double.MaxValue).Min();
        return Seconds(30) + (20 * electionTimeout) + (100 * (flush + roundTrip)) + Seconds(6 * writtenBytes / speed);
    }

    public void Apply(Simulation sim)
    {
        (sim.Network.RoundTrip, sim.Network.Megabits) = (RoundTrip, Megabits);
        foreach (var machine in sim.Machines)
            (machine.Disk.FlushTime, machine.Disk.ReadTime) = (FlushTime, FlushTime / 4);
    }

    public override string ToString() => string.Create(
        CultureInfo.InvariantCulture,
        $"flush {FlushTime.TotalMilliseconds:F1} ms, round trip {RoundTrip.TotalMilliseconds:F1} ms, {Megabits:F0} Mbit/s, lateness {Lateness}");
}
