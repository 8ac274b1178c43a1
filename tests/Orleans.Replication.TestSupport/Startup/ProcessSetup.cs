using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace Orleans.Replication.TestProcesses;

/// <summary>Prepares a process that runs many silos. <c>build/Tests.props</c> names the projects that get this file.</summary>
internal static class ProcessSetup
{
    [ModuleInitializer]
    public static void Run()
    {
        // Harmony rewrites machine code. On other platforms, the tests do not depend on that.
        if (RuntimeInformation.RuntimeIdentifier != "linux-x64")
            return;
        HarmonyRuntime.Install();
        ForcedCollection.Remove();
        RepeatedScans.Remove();
    }
}
