namespace Orleans.Replication.Simulator;

/// <summary>
/// Takes the processor from threads of the product, at its awaits and at those of DotNext (<see cref="AwaitHooks"/>).
/// The other threads of the process go on meanwhile.
/// </summary>
/// <remarks>
/// The chance falls with each pass of a place. So a step-down is often late, and the thousandth heartbeat hardly ever.
/// A real process is similar: it compiles a method when it first runs it.
/// </remarks>
internal sealed class Delays(Simulation sim)
{
    private readonly Dictionary<SimProcess, Dictionary<CodePlace, int>> _passes = [];
    private readonly List<Hold> _holds = [];
    private double _firstChance;
    private TimeSpan _longest;

    /// <summary>Raised when a thread of a process begins to wait, with the length of the wait.</summary>
    public event Action<SimProcess, TimeSpan>? Began;

    /// <summary>
    /// Lets the seed choose how often and how long threads are delayed. Without this call, only holds delay them.
    /// </summary>
    public void Draw() => (_firstChance, _longest) = (sim.Pick(0.03, 0.1, 0.3, 0.6), Ms(sim.Pick(30, 300, 300, 1000)));

    /// <summary>Makes all places of a process as likely to be late as after its start.</summary>
    public void Renew(SimProcess process) => _passes.Remove(process);

    /// <summary>Holds the first thread of a process that reaches a place, until the result is disposed of.</summary>
    /// <param name="isPlace">Receives each place, and the suspended method or the work item.</param>
    public Hold HoldAt(SimProcess process, Func<CodePlace, object, bool> isPlace)
    {
        _holds.Add(new(sim, process, isPlace, _holds));
        return _holds[^1];
    }

    /// <returns>True if the work is late. It then runs in a later step of the current process.</returns>
    public bool Postpones(object work)
    {
        var process = sim.Scheduler.Running;
        if ((_firstChance == 0 && _holds.Count == 0) || process.Machine is null || AwaitHooks.PlaceOf(work) is not { } place)
            return false;
        if (_holds.Exists(hold => hold.TryTake(process, place, work)))
            return true;
        if (_firstChance == 0 || !sim.Chance(_firstChance / CountPass(process, place)))
            return false;

        var delay = Ms(sim.Between(1, _longest.TotalMilliseconds));
        sim.Count("delays");
        sim.Detail($"{process.Machine} is {delay.TotalMilliseconds:F0} ms late at {place}");
        sim.Scheduler.After(delay, process, work);
        Began?.Invoke(process, delay);
        return true;
    }

    public override string ToString() =>
        FormattableString.Invariant($"delays {_firstChance} up to {_longest.TotalMilliseconds} ms");

    private int CountPass(SimProcess process, CodePlace place)
    {
        if (!_passes.TryGetValue(process, out var passes))
            _passes[process] = passes = [];
        return passes[place] = passes.GetValueOrDefault(place) + 1;
    }

    /// <summary>One thread that does not get the processor back until this is disposed of.</summary>
    internal sealed class Hold(
        Simulation sim, SimProcess process, Func<CodePlace, object, bool> isPlace, List<Hold> all) : IDisposable
    {
        private object? _work;

        /// <summary>True once a thread has reached the place.</summary>
        public bool IsHolding => _work is not null;

        public bool TryTake(SimProcess running, CodePlace place, object work)
        {
            if (running != process || IsHolding || !isPlace(place, work))
                return false;
            sim.Note($"{process.Machine} is held at {place}");
            _work = work;
            return true;
        }

        public void Dispose()
        {
            if (all.Remove(this) && _work is { } work)
                sim.Scheduler.After(TimeSpan.Zero, process, work);
        }
    }
}
