using System.Collections.Concurrent;
using System.Diagnostics;
using System.Reflection;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace Orleans.Replication.Simulator;

/// <summary>
/// Everything that reaches into the .NET runtime: its thread pool queue, its timer queue, its clocks and its entropy.
/// After <see cref="Install"/>, the runtime starts no worker and fires no timer. The <see cref="Scheduler"/> does both.
/// </summary>
internal static unsafe class RuntimeHooks
{
    private const BindingFlags Any = BindingFlags.Public | BindingFlags.NonPublic | BindingFlags.Static | BindingFlags.Instance;
    private const string Pool = "System.Threading.PortableThreadPool, System.Private.CoreLib";
    private const string TimerQueue = "System.Threading.TimerQueue, System.Private.CoreLib";
    private const ulong Spread = 0x9E3779B97F4A7C15;

    private static ulong _entropy;
    private static ShimState* _shim;
    private static ConcurrentQueue<object> _queued = null!;
    private static object[] _timerQueues = null!;
    private static ExecutionContext _context = null!;

    /// <summary>Takes over the calling thread's clocks, and the runtime's queues. Then checks that this works.</summary>
    /// <exception cref="NotSupportedException">This version of the runtime works differently.</exception>
    public static void Install()
    {
        // These calls measure real time or use entropy when they first run.
        _ = (Thread.GetCurrentProcessorId(), HashCode.Combine(1), "seed".GetHashCode(), Random.Shared.Next());
        Require(NativeLibrary.TryGetExport(NativeLibrary.GetMainProgramHandle(), "simulator_start", out var start), "the shim");
        _shim = ((delegate* unmanaged<ShimState*>)start)();

        // The pool starts no thread while a request for one is outstanding.
        var pool = Field(Type.GetType(Pool)!, "ThreadPoolInstance").GetValue(null)!;
        var separated = Field(pool.GetType(), "_separated");
        var flags = separated.GetValue(pool)!;
        Field(flags.GetType(), "_hasOutstandingThreadRequest").SetValue(flags, 1);
        separated.SetValue(pool, flags);
        var queue = Field(typeof(ThreadPool), "s_workQueue").GetValue(null)!;
        _queued = (ConcurrentQueue<object>)Field(queue.GetType(), "workItems").GetValue(queue)!;
        _timerQueues = (object[])Field(Type.GetType(TimerQueue)!, "<Instances>k__BackingField").GetValue(null)!;
        _context = ExecutionContext.Capture()!;
        Require(_timerQueues.Length == 1, "a single timer queue");
        CheckItself();
    }

    /// <summary>Starts the entropy of <see cref="Guid.NewGuid"/> and <see cref="Random"/> again.</summary>
    public static void Seed(int seed)
    {
        _shim->Entropy = _entropy = (ulong)seed * Spread;
        Field(Random.Shared.GetType(), "t_random").SetValue(null, null);
        _ = Random.Shared.Next();
    }

    /// <summary>Sets the clocks, in nanoseconds, and the queue that new timers enter.</summary>
    public static void Enter(long monotonic, long wall, object? timers)
    {
        (_shim->Monotonic, _shim->Wall, _shim->Reads) = (monotonic, wall, 0);
        if (timers is not null && _timerQueues[0] != timers)
            _timerQueues[0] = timers;
    }

    /// <summary>Creates a queue of timers that the runtime's timer thread does not know. <see cref="Execute"/> fires it.</summary>
    public static object CreateTimerQueue()
    {
        var type = Type.GetType(TimerQueue)!;
        var timers = Activator.CreateInstance(type, Any, null, [0], null)!;
        Field(type, "_isScheduled").SetValue(timers, true);
        return timers;
    }

    /// <summary>Returns when the next timer of a queue is due, in nanoseconds of the monotonic clock; null if none is.</summary>
    public static long? NextTimer(object timers) => IsTimerScheduled(timers) ? DueMilliseconds(timers) * 1_000_000 : null;

    /// <summary>Returns the number of timers in a queue that have not fired yet.</summary>
    public static long CountTimers(object timers) => ActiveTimers(timers);

    /// <summary>Takes a work item that was queued to the thread pool.</summary>
    public static bool TryTakeQueued(out object item) => _queued.TryDequeue(out item!);

    /// <summary>Runs a work item, a timer queue or an action, as a thread of the pool would.</summary>
    public static void Execute(object item)
    {
        // Code that draws a number only at its first use in this process must not change the numbers of later steps.
        _shim->Entropy = _entropy = ((_entropy ^ (_entropy >> 29)) * Spread) + 1;
        if (item is Task task)
            ExecuteDirectly(task, Thread.CurrentThread);
        else if (item is Action action)
            action();
        else
            ((IThreadPoolWorkItem)item).Execute();
        ExecutionContext.Restore(_context);
    }

    private static void CheckItself()
    {
        const long Second = 1_000_000_000;
        Enter(1000 * Second, 2000 * Second, null);
        var timers = CreateTimerQueue();
        Enter(1000 * Second, 2000 * Second, timers);
        Require(Stopwatch.GetTimestamp() == 1000 * Second && Environment.TickCount64 == 1_000_000, "the monotonic clock");
        Require(DateTime.UtcNow == DateTime.UnixEpoch.AddSeconds(2000), "the wall clock");

        var (work, delay) = (Task.Run(() => { }), Task.Delay(100));
        Require(TryTakeQueued(out var item) && item == work, "the thread pool's queue");
        Execute(item);
        Require(work.IsCompleted && NextTimer(timers) == (1000 * Second) + (Second / 10), "the timer queue");
        Require(CountTimers(timers) == 1, "the number of timers");
        Enter(1001 * Second, 2001 * Second, timers);
        Execute(timers);
        Require(delay.IsCompleted && ThreadPool.ThreadCount == 0, "the firing of timers");
        Require(Draw(1) == Draw(1) && Draw(1) != Draw(2), "the entropy");

        static (Guid, int, int) Draw(int seed)
        {
            Seed(seed);
            return (Guid.NewGuid(), new Random().Next(), Random.Shared.Next());
        }
    }

    private static FieldInfo Field(Type type, string name)
    {
        var field = type.GetField(name, Any);
        Require(field is not null, $"the field {type.Name}.{name}");
        return field!;
    }

    private static void Require(bool works, string what)
    {
        if (!works)
            throw new NotSupportedException($"The simulator cannot control {what} of .NET {Environment.Version}. Update RuntimeHooks.");
    }

    [UnsafeAccessor(UnsafeAccessorKind.Method)]
    private static extern void ExecuteDirectly(Task task, Thread thread);

    [UnsafeAccessor(UnsafeAccessorKind.Field, Name = "_isTimerScheduled")]
    private static extern ref bool IsTimerScheduled([UnsafeAccessorType(TimerQueue)] object timers);

    [UnsafeAccessor(UnsafeAccessorKind.Field, Name = "_scheduledDueTimeMs")]
    private static extern ref long DueMilliseconds([UnsafeAccessorType(TimerQueue)] object timers);

    [UnsafeAccessor(UnsafeAccessorKind.Method, Name = "get_ActiveCount")]
    private static extern long ActiveTimers([UnsafeAccessorType(TimerQueue)] object timers);

    [StructLayout(LayoutKind.Sequential)]
    private struct ShimState
    {
        public long Monotonic;
        public long Wall;
        public ulong Entropy;
        public ulong Reads;
    }
}
