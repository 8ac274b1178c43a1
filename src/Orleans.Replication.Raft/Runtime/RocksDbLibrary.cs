using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace Orleans.Replication.Raft.Runtime;

/// <summary>
/// Explains why the native library of RocksDB does not load. The binding only lists the paths that it has tried.
/// </summary>
internal static class RocksDbLibrary
{
    /// <exception cref="PlatformNotSupportedException">The library does not load.</exception>
    public static void Require()
    {
        if (FindProblem() is { } problem)
            throw problem;
    }

    /// <returns>Null if the library is loaded.</returns>
    public static PlatformNotSupportedException? FindProblem()
    {
        try
        {
            RuntimeHelpers.RunClassConstructor(typeof(RocksDbSharp.Native).TypeHandle);
            return null;
        }
        catch (TypeInitializationException error)
        {
            var needs = OperatingSystem.IsLinux()
                ? "It needs x64 or arm64, and glibc 2.34 or later (Debian 12, Ubuntu 22.04, RHEL 9) or musl."
                : OperatingSystem.IsWindows() ? "It needs an x64 process." : "It needs Linux, Windows or macOS.";
            return new(
                $"The native library of RocksDB cannot be loaded on {RuntimeInformation.OSDescription} "
                + $"({RuntimeInformation.ProcessArchitecture}). {needs} Also check that the application was published "
                + "for this system, without trimming, and was copied with all its files.",
                error);
        }
    }
}
