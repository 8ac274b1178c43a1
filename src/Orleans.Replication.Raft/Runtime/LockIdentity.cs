using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using System.Security;
using Microsoft.Win32;
using Microsoft.Win32.SafeHandles;

namespace Orleans.Replication.Raft.Runtime;

/// <summary>
/// Identifies the exclusive lock of a file. Two locks with the same identity are never held at the same time (SAFETY 37).
/// </summary>
/// <remarks>
/// The identity names the running kernel, and the open file within that kernel. Host names and paths would not do: a
/// container has the same ones on another machine.
/// </remarks>
internal static partial class LockIdentity
{
    /// <summary>Returns the identity of a file that this process has opened with <see cref="FileShare.None"/>.</summary>
    /// <returns>
    /// One line of text. Null if the file is closed, if its lock may not exclude other processes, and on systems other than
    /// Linux and Windows.
    /// </returns>
    public static string? Find(FileStream locked)
    {
        try
        {
            // The handle comes last. If it is still open then, it is the one that has refused the second reader.
            if (OperatingSystem.IsLinux())
                return RefusesReader(locked.Name, Linux.WouldBlock) ? Linux.Identify(locked.SafeFileHandle) : null;
            if (OperatingSystem.IsWindows())
                return RefusesReader(locked.Name, Windows.SharingViolation) ? Windows.Identify(locked.SafeFileHandle) : null;
            return null;
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException or SecurityException
            or ObjectDisposedException or EntryPointNotFoundException)
        {
            return null;
        }
    }

    /// <summary>True if the path of an open file now names another file. It opens nothing, so it disturbs no lock.</summary>
    /// <returns>False also if that is unknown: for a closed file, and on anything but a local disk of Linux.</returns>
    public static bool IsReplaced(FileStream locked)
    {
        try
        {
            return OperatingSystem.IsLinux() && Linux.IsReplaced(locked.SafeFileHandle, locked.Name);
        }
        catch (Exception error) when (error is ObjectDisposedException or EntryPointNotFoundException)
        {
            return false;
        }
    }

    /// <summary>.NET takes no lock with <c>System.IO.DisableFileLocking</c>, and ignores a lock that is not supported.</summary>
    private static bool RefusesReader(string path, int refusal)
    {
        try
        {
            File.OpenHandle(path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite).Dispose();
            return false;
        }
        catch (IOException error)
        {
            return error.HResult == refusal;
        }
    }

    [SupportedOSPlatform("linux")]
    private static partial class Linux
    {
        /// <summary><c>EWOULDBLOCK</c>, which .NET reports as the <see cref="Exception.HResult"/>.</summary>
        public const int WouldBlock = 11;

        private const int StatusBytes = 256;
        private const int OfDescriptor = 0x1000;
        private const uint WantsInode = 0x100;
        private const uint WantsBirth = 0x800;

        // Offsets in the result of statx, which has one layout on all processors.
        private const int InodeAt = 32;
        private const int BirthSecondsAt = 80;
        private const int BirthNanosecondsAt = 88;
        private const int DeviceMajorAt = 136;
        private const int DeviceMinorAt = 140;

        public static string? Identify(SafeFileHandle file)
        {
            // All containers of a machine read the same id. It is drawn at each boot.
            if (!Guid.TryParse(File.ReadAllText("/proc/sys/kernel/random/boot_id"), out var boot) || !IsOnLocalDisk(file))
                return null;
            var status = new byte[StatusBytes];
            if (ReadStatus(file, "", OfDescriptor, WantsInode | WantsBirth, status) != 0)
                return null;
            var reported = BitConverter.ToUInt32(status);
            if ((reported & WantsInode) == 0)
                return null;

            // A new file can get the inode of a deleted one. The time of birth tells them apart; it is zero if unknown.
            var device = $"{BitConverter.ToUInt32(status, DeviceMajorAt)}:{BitConverter.ToUInt32(status, DeviceMinorAt)}";
            var birth = $"{BitConverter.ToUInt64(status, BirthSecondsAt)}.{BitConverter.ToUInt32(status, BirthNanosecondsAt):D9}";
            return $"linux {boot} {device} {BitConverter.ToUInt64(status, InodeAt)} {birth}";
        }

        /// <param name="file">The open file. No other file can get its inode, even after a deletion.</param>
        /// <param name="path">A full path, for which <c>statx</c> ignores the descriptor.</param>
        public static bool IsReplaced(SafeFileHandle file, string path) =>
            IsOnLocalDisk(file)
            && FindInode(file, "", OfDescriptor) is { } open
            && FindInode(file, path, flags: 0) is { } named
            && open != named;

        private static (uint Major, uint Minor, ulong Inode)? FindInode(SafeFileHandle file, string path, int flags)
        {
            var status = new byte[StatusBytes];
            if (ReadStatus(file, path, flags, WantsInode, status) != 0 || (BitConverter.ToUInt32(status) & WantsInode) == 0)
                return null;
            var major = BitConverter.ToUInt32(status, DeviceMajorAt);
            var minor = BitConverter.ToUInt32(status, DeviceMinorAt);
            return (major, minor, BitConverter.ToUInt64(status, InodeAt));
        }

        /// <summary>
        /// True for file systems on which the kernel keeps the locks, and device and inode name one file, also among
        /// snapshots. Network file systems and FUSE promise neither.
        /// </summary>
        private static bool IsOnLocalDisk(SafeFileHandle file)
        {
            const uint Ext4 = 0xEF53;
            const uint Xfs = 0x58465342;
            const uint Btrfs = 0x9123683E;
            const uint Zfs = 0x2FC12FC1;
            const uint F2fs = 0xF2F52010;
            const uint Tmpfs = 0x01021994;
            const uint Overlay = 0x794C7630;

            // The type is the first field.
            var status = new byte[StatusBytes];
            return ReadFileSystem(file, status) == 0
                && BitConverter.ToUInt32(status) is Ext4 or Xfs or Btrfs or Zfs or F2fs or Tmpfs or Overlay;
        }

        [LibraryImport("libc", EntryPoint = "statx", StringMarshalling = StringMarshalling.Utf8)]
        [DefaultDllImportSearchPaths(DllImportSearchPath.SafeDirectories)]
        private static partial int ReadStatus(SafeFileHandle file, string path, int flags, uint mask, Span<byte> status);

        [LibraryImport("libc", EntryPoint = "fstatfs")]
        [DefaultDllImportSearchPaths(DllImportSearchPath.SafeDirectories)]
        private static partial int ReadFileSystem(SafeFileHandle file, Span<byte> status);
    }

    [SupportedOSPlatform("windows")]
    private static partial class Windows
    {
        public const int SharingViolation = unchecked((int)0x80070020);

        private const int FileIdInfo = 18;
        private const int FileIdBytes = 24;
        private const int WithDeviceName = 0x2;
        private const int MaxPathLength = 1024;

        public static string? Identify(SafeFileHandle file)
        {
            // The clone of a volume has the same file ids, but another device. A network share is not a hard disk volume.
            var buffer = new char[MaxPathLength];
            var length = ReadPath(file, buffer, buffer.Length, WithDeviceName);
            var path = length < buffer.Length ? new string(buffer, 0, length) : "";
            if (!path.StartsWith(@"\Device\HarddiskVolume", StringComparison.OrdinalIgnoreCase))
                return null;
            var id = new byte[FileIdBytes];
            if (!ReadInformation(file, FileIdInfo, id, id.Length) || ReadBootId() is not { } boot)
                return null;
            return $"windows {boot} {Convert.ToHexString(id)} {path}";
        }

        /// <summary>
        /// Windows draws no id at a boot, and two machines can have the same boot time. So the first process draws one, and
        /// keeps it in a volatile key, which exists only in the kernel's memory.
        /// </summary>
        /// <remarks>If two processes draw at once, one id is lost. It then equals no later one, which is safe.</remarks>
        private static Guid? ReadBootId()
        {
            const string Name = "Id";
            using var key = Registry.CurrentUser.CreateSubKey(
                @"Software\Orleans.Replication.Boot", writable: true, RegistryOptions.Volatile);
            if (key.GetValue(Name) is null)
                key.SetValue(Name, Guid.NewGuid().ToString());
            return Guid.TryParse(key.GetValue(Name) as string, out var boot) ? boot : null;
        }

        [LibraryImport("kernel32", EntryPoint = "GetFinalPathNameByHandleW", StringMarshalling = StringMarshalling.Utf16)]
        [DefaultDllImportSearchPaths(DllImportSearchPath.System32)]
        private static partial int ReadPath(SafeFileHandle file, [Out] char[] path, int length, int flags);

        [LibraryImport("kernel32", EntryPoint = "GetFileInformationByHandleEx")]
        [DefaultDllImportSearchPaths(DllImportSearchPath.System32)]
        [return: MarshalAs(UnmanagedType.Bool)]
        private static partial bool ReadInformation(SafeFileHandle file, int kind, Span<byte> information, int bytes);
    }
}
