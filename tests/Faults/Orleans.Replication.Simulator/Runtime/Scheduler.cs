namespace Orleans.Replication.Simulator;

/// <summary>
/// Runs all processes on one thread, in virtual time, one step after the other. A step is a work item of the thread
/// pool, the due timers of one process, or an action of the simulator. Work belongs to the process that has queued it.
/// </summary>
internal sealed class Scheduler
{
    private const long StepNanoseconds = 2_000;

    private readonly Random _dice;
    private readonly PriorityQueue<Work, (long At, long Order)> _later = new();
    private readonly List<Work> _ready = [];
    private readonly List<SimProcess> _processes = [];
    private long _now;
    private long _order;

    /// <summary>Set if the current step has waited for a disk. It receives the work that the step has queued.</summary>
    private Action<Action>? _blocked;

    public Scheduler(Random dice)
    {
        _dice = dice;
        Running = Outside = Start(new Clock(), machine: null);
        Activate(Outside);
    }

    /// <summary>The process of the simulator's own code. It has no faults.</summary>
    public SimProcess Outside { get; }

    /// <summary>The process of the current step.</summary>
    public SimProcess Running { get; private set; }

    public TimeSpan Now => new(_now / 100);

    public long Steps { get; private set; }

    /// <summary>A hash of the time and the process of every step, and of all values given to <see cref="Mix"/>.</summary>
    public ulong Trace { get; private set; }

    /// <summary>The chance that a work item is up to a second late, as if its thread had lost the processor.</summary>
    public double Lateness { get; set; }

    /// <summary>Receives each queued work item. True means that the function has scheduled it for later.</summary>
    public Func<object, bool> Postpones { get; set; } = _ => false;

    public SimProcess Start(Clock clock, Machine? machine)
    {
        RuntimeHooks.Enter(clock.Monotonic(_now), clock.Wall(_now), null);
        var process = new SimProcess(this, (int)++_order, clock, machine, RuntimeHooks.CreateTimerQueue());
        _processes.RemoveAll(other => other.IsDead);
        _processes.Add(process);
        if (Running is { } running)
            Activate(running);
        return process;
    }

    public void Mix(long value) => Trace = (Trace ^ (ulong)value) * 1099511628211;

    /// <summary>Runs an action in a process. If the process is paused then, the action waits.</summary>
    public void After(TimeSpan delay, SimProcess process, Action action) => After(delay, process, (object)action);

    /// <summary>Runs a work item of the thread pool in a process.</summary>
    public void After(TimeSpan delay, SimProcess process, object work) =>
        _later.Enqueue(new(process, work), (_now + (delay.Ticks * 100), _order++));

    /// <summary>Waits in the current process. Unlike a timer, the wait is exact and ignores the process's clock.</summary>
    public Task Delay(TimeSpan delay)
    {
        var done = new TaskCompletionSource();
        After(delay, Running, done.SetResult);
        return done.Task;
    }

    /// <summary>Lets the current step use processor time. No other step runs meanwhile, in any process.</summary>
    public void Compute(TimeSpan duration)
    {
        _now += duration.Ticks * 100;
        Activate(Running);
    }

    /// <summary>Treats the current step as blocked. Work that it queues starts when <paramref name="wait"/> calls back.</summary>
    public void Block(Action<Action> wait) =>
        _blocked = _blocked is { } first ? then => first(() => wait(then)) : wait;

    /// <summary>Calls a function at once, with the clocks and timers of a process, even if that process is paused.</summary>
    public T Call<T>(SimProcess process, Func<T> function)
    {
        var caller = Running;
        Collect();
        Activate(process);
        try
        {
            return function();
        }
        finally
        {
            Collect();
            Activate(caller);
        }
    }

    /// <returns>False if nothing is left to do.</returns>
    public bool TryStep()
    {
        var next = _later.TryPeek(out _, out var first) ? first.At : long.MaxValue;
        SimProcess? timerOwner = null;
        foreach (var process in _processes)
        {
            if (process.NextTimer is { } due && due < next)
                (next, timerOwner) = (due, process);
        }

        if (_ready.Count == 0 && next == long.MaxValue)
            return false;
        _now = _ready.Count > 0 ? _now + StepNanoseconds : Math.Max(_now + StepNanoseconds, next);
        var work = next > _now ? TakeReady() : timerOwner is null ? _later.Dequeue() : new(timerOwner, timerOwner.Timers);
        if (!work.Process.MayRun(work.Item))
            return true;
        Steps++;
        Mix(_now + work.Process.Number);
        Activate(work.Process);
        RuntimeHooks.Execute(work.Item);
        Collect();
        return true;
    }

    private Work TakeReady()
    {
        var index = _dice.Next(_ready.Count);
        var work = _ready[index];
        _ready[index] = _ready[^1];
        _ready.RemoveAt(_ready.Count - 1);
        return work;
    }

    private void Activate(SimProcess process)
    {
        Running = process;
        RuntimeHooks.Enter(process.Clock.Monotonic(_now), process.Clock.Wall(_now), process.Timers);
    }

    /// <summary>Takes the work that the current process has queued.</summary>
    private void Collect()
    {
        var (blocked, process) = (_blocked, Running);
        _blocked = null;
        while (RuntimeHooks.TryTakeQueued(out var item))
        {
            if (blocked is not null)
                Unblock(blocked, process, item);
            else if (Lateness > 0 && process != Outside && _dice.NextDouble() < Lateness)
                After(Ms(Math.Pow(1000, _dice.NextDouble())), process, item);
            else if (!Postpones(item))
                _ready.Add(new(process, item));
        }
    }

    private void Unblock(Action<Action> wait, SimProcess process, object item) => wait(() => _ready.Add(new(process, item)));

    private readonly record struct Work(SimProcess Process, object Item);
}

/// <summary>The clocks of a machine, as functions of the virtual time. All times are in nanoseconds.</summary>
internal sealed class Clock
{
    private const long BootedAt = 1_000_000_000_000_000;
    private const long Epoch = 1_800_000_000_000_000_000;

    /// <summary>How much faster than the virtual time the monotonic clock runs.</summary>
    public double Rate { get; init; } = 1;

    /// <summary>Keeps the timers of different machines from firing together.</summary>
    public long Phase { get; init; }

    /// <summary>The error of the wall clock. It may jump.</summary>
    public TimeSpan WallError { get; set; }

    public long Monotonic(long now) => BootedAt + Phase + (long)(now * Rate);

    public long Wall(long now) => Epoch + now + (WallError.Ticks * 100);

    /// <summary>Returns the virtual time at which the monotonic clock has reached a value.</summary>
    public long When(long monotonic) => (long)((monotonic - BootedAt - Phase) / Rate) + 10;
}
