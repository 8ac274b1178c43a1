using System.Collections.Concurrent;
using System.Reflection;
using System.Runtime.CompilerServices;
using HarmonyLib;

namespace Orleans.Replication.Simulator;

/// <summary>A place in the product or in DotNext at which a thread continues: an await, or a work item.</summary>
/// <param name="Method">For example <c>ProposalRounds.RunAsync</c>.</param>
/// <param name="Await">The number of the await in that method; 0 for a work item.</param>
internal readonly record struct CodePlace(string Method, int Await)
{
    public override string ToString() => $"{Method} #{Await}";
}

/// <summary>
/// Lets a test delay the code after any await of the product and of DotNext, without a mark in that code.
/// </summary>
/// <remarks>
/// When a task completes, the runtime usually runs the code that awaits it at once, on the same thread. It may always
/// queue that code instead. These hooks take that choice, so they produce only orders that are possible without them.
/// </remarks>
internal static class AwaitHooks
{
    private const string Box = "System.Runtime.CompilerServices.IAsyncStateMachineBox, System.Private.CoreLib";

    private static readonly ConcurrentDictionary<Type, Source?> Sources = new();

    /// <summary>Receives each suspended method that is about to continue. True means that the test resumes it later.</summary>
    public static Func<object, bool>? Postpones { get; set; }

    /// <exception cref="NotSupportedException">This version of the runtime works differently.</exception>
    public static void Install()
    {
        var continuation = Type.GetType("System.Threading.Tasks.AwaitTaskContinuation, System.Private.CoreLib");
        var ofTasks = AccessTools.Method(continuation, "RunOrScheduleAction", [Type.GetType(Box)!, typeof(bool)]);
        var ofSources = AccessTools.Field(typeof(ThreadPool), "s_invokeAsyncStateMachineBox")?.GetValue(null) as Delegate;
        var blocking = AccessTools.Method(typeof(Task), "SpinThenBlockingWait");
        if (ofTasks is null || ofSources is null || blocking is null)
            throw new NotSupportedException($"The awaits of .NET {Environment.Version} cannot be delayed. Update AwaitHooks.");
        var harmony = new Harmony("awaits");
        harmony.Patch(ofTasks, new HarmonyMethod(ContinuesNow));
        harmony.Patch(ofSources.Method, new HarmonyMethod(ContinuesNow));
        harmony.Patch(blocking, new HarmonyMethod(Blocks));
    }

    /// <summary>Returns where a suspended method or a work item continues; null if that is in other code.</summary>
    public static CodePlace? PlaceOf(object work) => Sources.GetOrAdd(work.GetType(), Describe) is { } source
        ? new(source.Method, source.State?.GetValue(source.Machine!.GetValue(work)) as int? ?? 0)
        : null;

    /// <summary>Continues a method that was postponed, on the calling thread.</summary>
    [UnsafeAccessor(UnsafeAccessorKind.Method, Name = "MoveNext")]
    public static extern void Resume([UnsafeAccessorType(Box)] object suspended);

    private static bool ContinuesNow(object __0) => Postpones?.Invoke(__0) != true;

    /// <summary>A blocking wait with a time limit fails at once. No other step can run meanwhile, and the clocks stand still.</summary>
    private static bool Blocks(int __0) => __0 == Timeout.Infinite;

    private static Source? Describe(Type type)
    {
        var machine = type.GetField("StateMachine", BindingFlags.Instance | BindingFlags.Public | BindingFlags.NonPublic);
        var code = machine?.FieldType ?? type;
        var assembly = code.Assembly.GetName().Name!;
        if (assembly is not ("Orleans.Replication" or "Orleans.Replication.Values" or "Orleans.Replication.Raft" or "DotNext.Net.Cluster"))
            return null;

        // The compiler names the class of an async method "<Name>d__1".
        var name = code.Name.Split(['<', '>', '`'], StringSplitOptions.RemoveEmptyEntries)[0];
        var method = code.DeclaringType is { } owner ? $"{owner.Name.Split('`')[0]}.{name}" : name;
        return new(method, machine, machine?.FieldType.GetField("<>1__state"));
    }

    private sealed record Source(string Method, FieldInfo? Machine, FieldInfo? State);
}
