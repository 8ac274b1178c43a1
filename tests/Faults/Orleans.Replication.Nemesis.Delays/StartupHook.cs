using System.Runtime.Loader;
using Orleans.Replication.Nemesis.Delays;

/// <summary>The runtime calls this class before a program's Main, if <c>DOTNET_STARTUP_HOOKS</c> names this assembly.</summary>
internal static class StartupHook
{
    public static void Initialize()
    {
        // The silo does not have Harmony among its libraries.
        var harmony = Path.Combine(Path.GetDirectoryName(typeof(StartupHook).Assembly.Location)!, "0Harmony.dll");
        AssemblyLoadContext.Default.Resolving += (context, name) =>
            name.Name == "0Harmony" ? context.LoadFromAssemblyPath(harmony) : null;
        AwaitDelays.Install();
    }
}
