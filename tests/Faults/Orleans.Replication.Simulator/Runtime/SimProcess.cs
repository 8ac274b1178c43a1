using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace Orleans.Replication.Simulator;

/// <summary>A process on a simulated machine: its work, its timers and its clock. A killed process takes no further step.</summary>
internal sealed class SimProcess(Scheduler scheduler, int number, Clock clock, Machine? machine, object timers)
{
    private readonly List<object> _held = [];
    private readonly Dictionary<long, Action> _onKill = [];
    private long _lastHandler;

    /// <summary>Raised when the process is killed, while its files are still open.</summary>
    public event Action? Dying;

    public int Number => number;

    public Clock Clock => clock;

    /// <summary>Null for the simulator's own process.</summary>
    public Machine? Machine => machine;

    public object Timers => timers;

    /// <summary>
    /// The time for the product. It reads the same clocks as <see cref="TimeProvider.System"/>, but the product shares
    /// timers of that provider between nodes.
    /// </summary>
    public TimeProvider Time { get; } = new ProcessTime();

    public ILoggerFactory Logs { get; set; } = NullLoggerFactory.Instance;

    public bool IsDead { get; private set; }

    public bool IsPaused { get; private set; }

    /// <summary>The virtual time of the next timer, in nanoseconds.</summary>
    public long? NextTimer => IsDead || IsPaused || RuntimeHooks.NextTimer(timers) is not { } due ? null
        : (clock.When(due) + TimerNanoseconds - 1) / TimerNanoseconds * TimerNanoseconds;

    /// <summary>Timers fire only at multiples of this time. Windows has 15.625 ms.</summary>
    public long TimerNanoseconds { get; set; } = 1;

    /// <summary>Runs a function in this process. The caller continues in its own process.</summary>
    /// <exception cref="ProcessKilledException">This process was killed before the function ended.</exception>
    public Task<T> RunAsync<T>(Func<Task<T>> function)
    {
        var (result, caller) = (new TaskCompletionSource<T>(), scheduler.Running);
        var forget = OnKill(() => Answer(Task.FromException<T>(new ProcessKilledException())));
        scheduler.After(TimeSpan.Zero, this, () => { _ = CallAsync(); });
        return result.Task;

        async Task CallAsync()
        {
            var call = InvokeAsync();
            await ((Task)call).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            forget();
            Answer(call);
        }

        async Task<T> InvokeAsync() => await function();

        void Answer(Task<T> ended) => scheduler.After(TimeSpan.Zero, caller, () => { result.TrySetFromTask(ended); });
    }

    /// <inheritdoc cref="RunAsync{T}"/>
    public Task RunAsync(Func<Task> function) => RunAsync(async () =>
    {
        await function();
        return true;
    });

    /// <summary>Registers what the operating system does when this process ends. Call the result to undo that.</summary>
    public Action OnKill(Action handler)
    {
        var key = ++_lastHandler;
        if (IsDead)
            handler();
        else
            _onKill[key] = handler;
        return () => _onKill.Remove(key);
    }

    public void Kill()
    {
        IsDead = true;
        Dying?.Invoke();
        _held.Clear();
        var handlers = _onKill.Values.ToList();
        _onKill.Clear();
        handlers.ForEach(handler => handler());
    }

    public void Pause() => IsPaused = true;

    public void Resume()
    {
        IsPaused = false;
        _held.ForEach(item => scheduler.After(TimeSpan.Zero, this, item));
        _held.Clear();
    }

    /// <summary>False if the work must not run now. A paused process keeps it for later.</summary>
    public bool MayRun(object item)
    {
        if (IsPaused && !IsDead)
            _held.Add(item);
        return !IsPaused && !IsDead;
    }

    private sealed class ProcessTime : TimeProvider;
}

/// <summary>The process that ran a call was killed. The call may have had an effect.</summary>
internal sealed class ProcessKilledException() : Exception("The process was killed.");
