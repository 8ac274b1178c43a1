namespace Orleans.Replication.Simulator;

/// <summary>The speed and the faults of a machine's disk.</summary>
internal sealed class Disk
{
    private const long SizeBytes = 100L << 30;
    private const double BytesPerSecond = 200e6;

    private readonly Simulation _sim;
    private readonly List<Action> _hanging = [];
    private DiskFault _fault;

    public Disk(Simulation sim) => (_sim, Log, Cache) = (sim, new LogFiles(sim, this), new RecordCache(sim, this));

    /// <summary>Raised in the middle of a step, before a flush outside the log.</summary>
    public event Action? Flushing;

    public LogFiles Log { get; }

    public RecordCache Cache { get; }

    /// <summary>The usual time of a read of the state; zero if all records are in the cache.</summary>
    public TimeSpan ReadTime { get; set; }

    /// <summary>The usual time of a flush. Each flush differs from it by up to a fifth.</summary>
    public TimeSpan FlushTime { get; set; } = Ms(1);

    public DiskFault Fault
    {
        get => _fault;
        set
        {
            _fault = value;
            HasEverFailed |= value is DiskFault.Errors or DiskFault.Full or DiskFault.Off;
            var waiting = _hanging.ToList();
            _hanging.Clear();
            waiting.ForEach(then => Flush(0, then));
        }
    }

    /// <summary>True if the disk may have returned an error.</summary>
    public bool HasEverFailed { get; private set; }

    /// <summary>The free space while the disk has no fault.</summary>
    public long FreeBytes { get; set; } = SizeBytes / 2;

    public (long Size, long Free) Space =>
        (SizeBytes, _fault switch { DiskFault.Full => 0, DiskFault.NearlyFull => 600L << 20, _ => FreeBytes });

    /// <summary>Calls back, in the simulator's own process, when a flush that starts now has ended.</summary>
    public void Flush(long bytes, Action then) => Wait(FlushTime, bytes, then);

    /// <summary>Like <see cref="Flush"/>, for a read.</summary>
    public void Read(Action then) => Wait(ReadTime, 0, then);

    private void Wait(TimeSpan usual, long bytes, Action then)
    {
        var time = (usual * (0.8 + (0.4 * _sim.Dice.NextDouble()))) + Seconds(bytes / BytesPerSecond);
        _sim.Scheduler.After(time, _sim.Scheduler.Outside, () =>
        {
            if (_fault == DiskFault.Hangs)
                _hanging.Add(then);
            else
                then();
        });
    }

    public void OnFlushing() => Flushing?.Invoke();

    /// <param name="needsSpace">False for an access to space that is allocated already.</param>
    /// <exception cref="IOException">The disk has a fault.</exception>
    public void Access(bool needsSpace)
    {
        if (_fault == DiskFault.Off)
            throw new IOException("The disk has no power");
        if (_fault == DiskFault.Errors && _sim.Chance(0.5))
            throw new IOException("Input/output error");
        if (_fault == DiskFault.Full && needsSpace)
            throw new IOException("No space left on device");
    }
}

internal enum DiskFault
{
    None,

    /// <summary>No flush and no prefetch ends.</summary>
    Hangs,

    /// <summary>Half of all accesses fail.</summary>
    Errors,

    /// <summary>Less than the reserve is free.</summary>
    NearlyFull,

    Full,

    /// <summary>Every access fails. The machine has lost its power in the middle of a step.</summary>
    Off,
}
