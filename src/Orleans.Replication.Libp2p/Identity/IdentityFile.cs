using System.Runtime.Versioning;
using System.Security.Cryptography;
using Microsoft.Win32.SafeHandles;

namespace Orleans.Replication.Libp2p.Identity;

/// <summary>
/// The file with a peer's private key. It is created atomically: the key is written and synced under a temporary name, then linked to the final name
/// only if that name does not exist. A crash therefore cannot leave half a key, and a second process cannot replace an existing key.
/// </summary>
internal static class IdentityFile
{
    private const UnixFileMode OwnerOnly = UnixFileMode.UserRead | UnixFileMode.UserWrite;
    private const UnixFileMode UsualFolder = (UnixFileMode)0b111_111_111;
    private const UnixFileMode GroupMask = UnixFileMode.GroupRead | UnixFileMode.GroupWrite | UnixFileMode.GroupExecute;
    private const UnixFileMode OthersMask = UnixFileMode.OtherRead | UnixFileMode.OtherWrite | UnixFileMode.OtherExecute;

    /// <summary>Large enough for a key with its certificates.</summary>
    private const int MaxFileBytes = 32 * 1_024;

    internal static PeerIdentity LoadOrCreate(string path)
    {
        ArgumentException.ThrowIfNullOrEmpty(path);
        if (!Path.Exists(path))
            Create(path);
        return Load(path);
    }

    internal static PeerIdentity Load(string path)
    {
        ArgumentException.ThrowIfNullOrEmpty(path);
        byte[]? bytes = null;
        try
        {
            bytes = Read(path);
            return KeyFormats.Read(bytes)
                ?? throw new IdentityFileException(
                    path,
                    "is damaged or does not contain an Ed25519 key. It must be a private key without a passphrase. "
                    + "Restore it from a backup, or use another file.");
        }
        catch (Exception error) when (error is UnauthorizedAccessException or (IOException and not IdentityFileException))
        {
            throw new IdentityFileException(path, $"cannot be read: {error.Message}", error);
        }
        finally
        {
            CryptographicOperations.ZeroMemory(bytes);
        }
    }

    private static byte[] Read(string path)
    {
        using var handle = File.OpenHandle(path);
        if (!OperatingSystem.IsWindows())
            Protect(path, handle);

        var length = RandomAccess.GetLength(handle);
        if (length > MaxFileBytes)
            throw new IdentityFileException(path, $"has {length} bytes, too many for a private key. Use another file.");

        var bytes = new byte[length];
        var read = 0;
        while (read < bytes.Length && RandomAccess.Read(handle, bytes.AsSpan(read), read) is > 0 and var count)
            read += count;
        return read == bytes.Length ? bytes : throw new IdentityFileException(path, "became shorter while it was read.");
    }

    /// <summary>
    /// Refuses a key that all users can access, and removes the access of the file's group. Kubernetes gives a volume's files to a group (<c>fsGroup</c>) at each start of a pod, with mode 0660.
    /// </summary>
    [UnsupportedOSPlatform("windows")]
    private static void Protect(string path, SafeFileHandle handle)
    {
        var mode = File.GetUnixFileMode(handle);
        if ((mode & OthersMask) != 0 && mode == FindModeOfPrivateFile(path))
            return; // The mount shows this mode for all files, as with CIFS or a Windows drive. Its own settings control the access.
        if ((mode & OthersMask) != 0)
            throw new IdentityFileException(path, "can be read or written by all users of this machine. Check who had access to the key, then run: chmod 600.");
        if ((mode & GroupMask) == 0)
            return;
        try
        {
            File.SetUnixFileMode(handle, mode & ~GroupMask);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            // The file belongs to another user, or the volume is read-only. This process then reads the key as a member of the group.
        }
    }

    /// <summary>Creates an empty file for its owner only beside the key, and returns the mode that it shows; null if that fails.</summary>
    [UnsupportedOSPlatform("windows")]
    private static UnixFileMode? FindModeOfPrivateFile(string path)
    {
        try
        {
            var key = File.ResolveLinkTarget(Path.GetFullPath(path), returnFinalTarget: true)?.FullName ?? path;
            using var probe = CreatePrivateFile($"{key}.{Guid.NewGuid():N}.tmp", FileOptions.DeleteOnClose);
            return File.GetUnixFileMode(probe.SafeFileHandle);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }

    /// <summary>Creates a file that only its owner can access, as far as the file system can do that.</summary>
    private static FileStream CreatePrivateFile(string path, FileOptions flags)
    {
        var options = new FileStreamOptions { Mode = FileMode.CreateNew, Access = FileAccess.Write, Options = flags };
        if (OperatingSystem.IsWindows())
            return new FileStream(path, options);

        options.UnixCreateMode = OwnerOnly;
        var file = new FileStream(path, options);
        try
        {
            // Some mounts ignore the mode of a new file, but accept a change.
            if ((File.GetUnixFileMode(file.SafeFileHandle) & OthersMask) != 0)
                File.SetUnixFileMode(file.SafeFileHandle, OwnerOnly);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            // The mount has one mode for all files.
        }

        return file;
    }

    private static void Create(string path)
    {
        var full = Path.GetFullPath(path);
        var directory = Path.GetDirectoryName(full)!;
        var temporary = $"{full}.{Guid.NewGuid():N}.tmp";
        try
        {
            CreateDirectory(directory, OwnerOnly | UnixFileMode.UserExecute);
            Write(temporary);
            Publish(temporary, full);
            DiskFlush.Folder(directory);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            throw new IdentityFileException(path, $"cannot be created: {error.Message}", error);
        }
        finally
        {
            TryDelete(temporary);
        }
    }

    private static void TryDelete(string temporary)
    {
        try
        {
            File.Delete(temporary);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            // Its folder is missing, or a virus scanner reads it on Windows. There it has a key that nobody uses.
        }
    }

    /// <summary>Creates a folder and its missing parents, and syncs each new directory entry to disk.</summary>
    /// <param name="directory">The folder.</param>
    /// <param name="mode">The Unix mode of the new folder. Its parents get the default mode.</param>
    private static void CreateDirectory(string directory, UnixFileMode mode)
    {
        if (Directory.Exists(directory) || Path.GetDirectoryName(directory) is not { } parent)
            return;

        CreateDirectory(parent, UsualFolder);
        if (OperatingSystem.IsWindows())
            Directory.CreateDirectory(directory);
        else
            Directory.CreateDirectory(directory, mode);
        DiskFlush.Folder(parent);
    }

    /// <summary>Links the finished key to its final name. When another process was first, its key is kept.</summary>
    /// <remarks>A link is atomic. <see cref="File.Move(string, string)"/> checks first, and can replace a file that is created in between.</remarks>
    private static void Publish(string temporary, string full)
    {
        // On Windows, only a file that is written through has a durable name.
        if (!OperatingSystem.IsWindows() && TryLink(temporary, full))
            return;

        try
        {
            Write(full); // The file system has no hard links: create the final file directly. CreateNew never replaces an existing key.
        }
        catch (IOException) when (Path.Exists(full))
        {
            // Another process has created the key.
        }
    }

    /// <returns>True if the name exists now, whichever process has created it.</returns>
    private static bool TryLink(string existing, string name)
    {
        try
        {
            File.CreateHardLink(name, existing);
            return true;
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            return Path.Exists(name);
        }
    }

    private static void Write(string path)
    {
        using var identity = PeerIdentity.Generate();
        var bytes = identity.ToProtobuf();
        try
        {
            var file = CreatePrivateFile(path, FileOptions.WriteThrough);
            try
            {
                using (file)
                {
                    file.Write(bytes);
                    DiskFlush.File(file);
                }
            }
            catch (IOException)
            {
                // The key may not be on disk. It must not be used, now or after a restart.
                File.Delete(path);
                throw;
            }
        }
        finally
        {
            CryptographicOperations.ZeroMemory(bytes);
        }
    }
}
