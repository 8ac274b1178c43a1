using System.Reflection;
using System.Runtime.CompilerServices;
using HarmonyLib;

namespace Orleans.Replication.TestProcesses;

/// <summary>
/// Lets Harmony patch methods on .NET 11, which Harmony 2.4 refuses. Delete this class when Harmony supports that runtime.
/// </summary>
/// <remarks>
/// Harmony's code for .NET 10 works, except for its hook in the JIT compiler and its private way to compile a method. This proxy
/// hides both. Without the hook, a method loses its patch when the runtime compiles it again. So a process that depends on a patch
/// must run with <c>DOTNET_TieredCompilation=0</c>.
/// </remarks>
#pragma warning disable CA1852 // DispatchProxy derives a class from this one.
internal class HarmonyRuntime : DispatchProxy
#pragma warning restore CA1852
{
    private object _runtime = null!;

    /// <summary>Must run once, before the first patch of the process.</summary>
    public static void Install()
    {
        var platform = Find("PlatformTriple");
        var system = AccessTools.Method(platform, "CreateCurrentSystem").Invoke(null, null);
        var architecture = AccessTools.Method(platform, "CreateCurrentArchitecture").Invoke(null, [system]);
        var proxy = (HarmonyRuntime)Create(Find("IRuntime"), typeof(HarmonyRuntime));
        proxy._runtime = Activator.CreateInstance(Find("Runtimes.Core100Runtime"), system, architecture)!;
        AccessTools.Method(platform, "SetPlatformTriple").Invoke(null, [Activator.CreateInstance(platform, architecture, system, proxy)]);
    }

    protected override object? Invoke(MethodInfo? targetMethod, object?[]? args)
    {
        if (targetMethod!.Name != "Compile")
            return targetMethod.Invoke(_runtime, BindingFlags.DoNotWrapExceptions, null, args, null);
        var handle = AccessTools.Method(targetMethod.DeclaringType, "GetMethodHandle").Invoke(_runtime, args);
        RuntimeHelpers.PrepareMethod((RuntimeMethodHandle)handle!);
        return null;
    }

    private static Type Find(string name) => typeof(Harmony).Assembly.GetType($"MonoMod.Core.Platforms.{name}", throwOnError: true)!;
}
