using System.Reflection;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using HarmonyLib;

namespace Orleans.Replication.TestProcesses;

/// <summary>
/// Lets Harmony patch methods on .NET 11, which Harmony 2.4 refuses. Delete this class when Harmony supports that runtime.
/// </summary>
/// <remarks>
/// Harmony's code for .NET 10 works, except for its hook in the JIT compiler and its private way to compile a method. This proxy
/// hides both. Without the hook, a method would lose its patch when the runtime compiles it again. So the proxy also excludes each
/// patched method from tiered compilation.
/// </remarks>
#pragma warning disable CA1852 // DispatchProxy derives a class from this one.
internal class HarmonyRuntime : DispatchProxy
#pragma warning restore CA1852
{
    /// <summary>A flag in the first two bytes of the runtime's <c>MethodDesc</c> (<c>src/coreclr/vm/method.hpp</c>).</summary>
    private const int IsEligibleForTieredCompilation = 0x8000;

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
        // Harmony asks for this first, and only for a method that it patches.
        if (targetMethod!.Name == "DisableInlining")
            ExcludeFromTiers(((MethodBase)args![0]!).MethodHandle.Value);
        if (targetMethod.Name != "Compile")
            return targetMethod.Invoke(_runtime, BindingFlags.DoNotWrapExceptions, null, args, null);
        var handle = AccessTools.Method(targetMethod.DeclaringType, "GetMethodHandle").Invoke(_runtime, args);
        RuntimeHelpers.PrepareMethod((RuntimeMethodHandle)handle!);
        return null;
    }

    private static void ExcludeFromTiers(nint method) =>
        Marshal.WriteInt16(method, (short)(Marshal.ReadInt16(method) & ~IsEligibleForTieredCompilation));

    private static Type Find(string name) => typeof(Harmony).Assembly.GetType($"MonoMod.Core.Platforms.{name}", throwOnError: true)!;
}
