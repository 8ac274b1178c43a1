using System.Diagnostics;
using System.Globalization;

namespace Orleans.Replication.Raft.Tests.Disk;

/// <summary>A small file system in memory, for tests with a disk that is really full.</summary>
internal sealed class SmallDisk : IDisposable
{
    private SmallDisk(string path) => Folder = path;

    public string Folder { get; }

    public long Free => new DriveInfo(Folder).AvailableFreeSpace;

    private string Filler => Path.Combine(Folder, "filler");

    /// <returns>The disk; null if this process may not mount a file system.</returns>
    public static SmallDisk? TryMount(int bytes)
    {
        if (!OperatingSystem.IsLinux())
            return null;
        var path = Directory.CreateTempSubdirectory("raft-disk-").FullName;
        if (Run("mount", "-t", "tmpfs", "-o", $"size={bytes.ToString(CultureInfo.InvariantCulture)}", "tmpfs", path))
            return new SmallDisk(path);
        Directory.Delete(path);
        return null;
    }

    /// <summary>Fills the disk, except for some bytes. Uses almost all space at once, so that the group cannot react in between.</summary>
    public void Fill(int leave = 0)
    {
        const int Rest = 1 << 20;
        var bytes = Free - leave - Rest;
        using var file = new FileStream(Filler, new FileStreamOptions { Mode = FileMode.CreateNew, Access = FileAccess.Write, BufferSize = 0, PreallocationSize = bytes });
        file.SetLength(bytes);
        file.Position = bytes;
        for (var piece = 1 << 16; piece > 0 && Free > leave;)
        {
            try
            {
                file.Write(new byte[piece]);
            }
            catch (IOException)
            {
                piece /= 2;
            }
        }
    }

    public void Empty() => File.Delete(Filler);

    public void Dispose()
    {
        Run("umount", "-l", Folder);
        Directory.Delete(Folder);
    }

    private static bool Run(string command, params string[] arguments)
    {
        try
        {
            using var process = Process.Start(new ProcessStartInfo(command, arguments) { RedirectStandardError = true })!;
            process.WaitForExit();
            return process.ExitCode == 0;
        }
        catch (System.ComponentModel.Win32Exception)
        {
            return false;
        }
    }
}
