using System.Diagnostics.CodeAnalysis;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace Orleans.Replication.Raft.Runtime;

/// <summary>
/// Loads RocksDB in a single-file application that extracts its native libraries. RocksDbSharp has its own search,
/// which does not include the folder with the extracted files, and has no setting for it. It does search the base
/// directory. So that is replaced while RocksDbSharp loads the library. Other applications are not affected.
/// </summary>
internal static class ExtractedRocksDb
{
    private const string BaseDirectory = "APP_CONTEXT_BASE_DIRECTORY";

    private static readonly string[] Names = ["librocksdb.so", "librocksdb.dylib", "rocksdb.dll"];

    [ModuleInitializer]
    [SuppressMessage("Usage", "CA2255", Justification = "It must precede every use of RocksDB, and the start of the host.")]
    internal static void Load()
    {
        if (typeof(ExtractedRocksDb).Assembly.Location.Length > 0 || HasLibrary(AppContext.BaseDirectory))
            return;
        var folders = (AppContext.GetData("NATIVE_DLL_SEARCH_DIRECTORIES") as string)?.Split(Path.PathSeparator) ?? [];
        if (folders.FirstOrDefault(folder => folder.Length > 0 && HasLibrary(folder)) is not { } extracted)
            return;

        // Windows finds a loaded library by its file name, and needs no replacement.
        if (OperatingSystem.IsWindows() && NativeLibrary.TryLoad(Path.Combine(extracted, "rocksdb.dll"), out _))
            return;

        // RocksDbSharp reads the value as a URI, and ignores a plain path with a space.
        var before = AppContext.GetData(BaseDirectory);
        AppContext.SetData(BaseDirectory, new Uri(Path.GetFullPath(extracted + Path.DirectorySeparatorChar)).AbsoluteUri);
        try
        {
            RuntimeHelpers.RunClassConstructor(typeof(RocksDbSharp.Native).TypeHandle);
        }
        catch (TypeInitializationException)
        {
            // The first use of RocksDB throws it again. A client never uses RocksDB.
        }
        finally
        {
            AppContext.SetData(BaseDirectory, before);
        }
    }

    private static bool HasLibrary(string folder) => Names.Any(name => File.Exists(Path.Combine(folder, name)));
}
