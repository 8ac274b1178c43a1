using System.Runtime.InteropServices;

namespace Orleans.Replication.Raft.Storage;

/// <summary>
/// Renames files and folders. Flush the folder afterwards (SAFETY 11). Windows cannot flush a folder, and .NET does not
/// ask it to write a new name through to the disk. These methods do.
/// </summary>
internal static partial class Renames
{
    private const uint ReplaceExisting = 1;
    private const uint CopyAllowed = 2;
    private const uint WriteThrough = 8;

    public static void MoveFile(string source, string target, bool overwrite = false)
    {
        if (OperatingSystem.IsWindows())
            MoveOnWindows(source, target, CopyAllowed | (overwrite ? ReplaceExisting : 0));
        else
            File.Move(source, target, overwrite);
    }

    /// <summary>Moves a folder or a file within its volume. The target must not exist.</summary>
    public static void Move(string source, string target)
    {
        if (OperatingSystem.IsWindows())
            MoveOnWindows(source, target, 0);
        else
            Directory.Move(source, target);
    }

    /// <summary>Returns the form of a full Windows path that may have more than 260 characters.</summary>
    public static string Extended(string path) => path switch
    {
        ['\\', '\\', '?' or '.', '\\', ..] => path,
        ['\\', '\\', .. var share] => @"\\?\UNC\" + share,
        _ => @"\\?\" + path,
    };

    private static void MoveOnWindows(string source, string target, uint flags) => HeldFiles.Outlast(() =>
    {
        if (MoveFileEx(Extended(Path.GetFullPath(source)), Extended(Path.GetFullPath(target)), flags | WriteThrough))
            return;
        var (result, reason) = (Marshal.GetHRForLastWin32Error(), Marshal.GetLastPInvokeErrorMessage());
        throw new IOException($"'{source}' cannot be renamed to '{target}': {reason}", result);
    });

    [LibraryImport("kernel32", EntryPoint = "MoveFileExW", SetLastError = true, StringMarshalling = StringMarshalling.Utf16)]
    [DefaultDllImportSearchPaths(DllImportSearchPath.System32)]
    [return: MarshalAs(UnmanagedType.Bool)]
    private static partial bool MoveFileEx(string source, string target, uint flags);
}
