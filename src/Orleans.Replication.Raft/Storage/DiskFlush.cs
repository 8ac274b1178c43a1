using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace Orleans.Replication;

/// <summary>
/// Flushes files and folders to disk, and reports every failure. Use it instead of <c>FileStream.Flush(true)</c> and
/// <c>RandomAccess.FlushToDisk</c>, which ignore a failed <c>fsync</c>. The Libp2p package compiles this file too.
/// </summary>
/// <remarks>
/// Never repeat a failed flush (SAFETY 9). The system may have dropped the data, and then reports success the second time.
/// Write the data again instead.
/// </remarks>
internal static partial class DiskFlush
{
    // Error numbers. The first three are the same on Linux and macOS.
    private const int Interrupted = 4;
    private const int InvalidArgument = 22;
    private const int NoSuchControl = 25;
    private const int NotSupportedOnMac = 45;

    private static readonly Lazy<FileCall> FSync = Find("fsync");
    private static readonly Lazy<FileCall> FDataSync = Find("fdatasync");

    [UnmanagedFunctionPointer(CallingConvention.Cdecl, SetLastError = true)]
    private delegate int FileCall(SafeFileHandle file);

    /// <summary>Writes the buffer of a stream to its file, and flushes the file.</summary>
    /// <exception cref="IOException">It is unknown which data is on disk.</exception>
    public static void File(FileStream file)
    {
        file.Flush();
        Flush(file.SafeFileHandle, file.Name, withTimes: true);
    }

    /// <summary>
    /// Flushes the content and the length of a file. On Linux, it skips the timestamps, which would need a second write, to
    /// the journal of the file system.
    /// </summary>
    /// <exception cref="IOException">It is unknown which data is on disk.</exception>
    public static void Content(SafeFileHandle file, string path) => Flush(file, path, withTimes: false);

    /// <summary>Flushes the names in a folder. Does nothing on Windows, which has no such function.</summary>
    /// <exception cref="IOException">It is unknown which names are on disk.</exception>
    public static void Folder(string path)
    {
        const int ReadOnly = 0;
        if (OperatingSystem.IsWindows())
            return;
        var descriptor = Open(path, ReadOnly);
        if (descriptor < 0)
            throw new IOException($"Folder '{path}' cannot be opened: {Marshal.GetLastPInvokeErrorMessage()}.");
        using var folder = new SafeFileHandle(descriptor, ownsHandle: true);
        Flush(folder, path, withTimes: true);
    }

    private static void Flush(SafeFileHandle file, string path, bool withTimes)
    {
        // A signal that interrupts the call is not a failure of the disk.
        int error;
        do
            error = Call(file, withTimes);
        while (error == Interrupted && !OperatingSystem.IsWindows());
        if (error == 0)
            return;

        // Linux keeps pages that it could not write in its cache, as if they were on disk. Ask it to drop them, so that
        // the next reader of the file gets the data that is really there.
        const int DontNeed = 4;
        if (OperatingSystem.IsLinux() && Environment.Is64BitProcess)
            _ = Advise(file, 0, 0, DontNeed);
        throw new IOException($"'{path}' could not be flushed to disk: {Marshal.GetPInvokeErrorMessage(error)}.");
    }

    /// <returns>The error number; 0 after a success.</returns>
    private static int Call(SafeFileHandle file, bool withTimes)
    {
        if (OperatingSystem.IsWindows())
            return FlushFileBuffers(file) ? 0 : Marshal.GetLastPInvokeError();
        if (OperatingSystem.IsMacOS())
        {
            // On macOS, fsync leaves the data in the cache of the drive. Use it only if the file system has no F_FULLFSYNC.
            const int FullSync = 51;
            var error = ErrorOf(Control(file, FullSync));
            if (error is not (NotSupportedOnMac or InvalidArgument or NoSuchControl))
                return error;
        }

        return ErrorOf(OperatingSystem.IsLinux() && !withTimes ? FDataSync.Value(file) : FSync.Value(file));
    }

    /// <summary>
    /// Finds the function that the runtime and RocksDB call. An import from "libc" would skip a preloaded library, for example
    /// one that injects faults.
    /// </summary>
    private static Lazy<FileCall> Find(string name) => new(() =>
        Marshal.GetDelegateForFunctionPointer<FileCall>(NativeLibrary.GetExport(NativeLibrary.GetMainProgramHandle(), name)));

    private static int ErrorOf(int result) => result == -1 ? Marshal.GetLastPInvokeError() : 0;

    [LibraryImport("libc", EntryPoint = "open", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    [DefaultDllImportSearchPaths(DllImportSearchPath.SafeDirectories)]
    private static partial int Open(string path, int flags);

    [LibraryImport("libc", EntryPoint = "fcntl", SetLastError = true)]
    [DefaultDllImportSearchPaths(DllImportSearchPath.SafeDirectories)]
    private static partial int Control(SafeFileHandle file, int command);

    [LibraryImport("libc", EntryPoint = "posix_fadvise")]
    [DefaultDllImportSearchPaths(DllImportSearchPath.SafeDirectories)]
    private static partial int Advise(SafeFileHandle file, long offset, long length, int advice);

    [LibraryImport("kernel32", SetLastError = true)]
    [DefaultDllImportSearchPaths(DllImportSearchPath.System32)]
    [return: MarshalAs(UnmanagedType.Bool)]
    private static partial bool FlushFileBuffers(SafeFileHandle file);
}
