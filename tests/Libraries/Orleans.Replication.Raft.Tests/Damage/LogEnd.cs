using System.Globalization;

namespace Orleans.Replication.Raft.Tests.Damage;

/// <summary>Finds the end of the log in a file. The bytes after it do not belong to the log.</summary>
internal static class LogEnd
{
    /// <summary>Returns the number of bytes that belong to the log: 0 for the empty file after the last one, null if the file is not a log file.</summary>
    public static int? In(string path)
    {
        var folder = Path.GetDirectoryName(path)!;
        if (Path.GetFileName(folder) != "log" || !long.TryParse(Path.GetFileName(path), NumberStyles.None, CultureInfo.InvariantCulture, out var number))
            return null;
        var log = LogRecovery.Read(new LogDisk(folder));
        log.Close();
        return log.Segments.Find(segment => segment.Number == number)?.End ?? 0;
    }
}
