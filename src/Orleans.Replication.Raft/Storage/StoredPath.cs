namespace Orleans.Replication.Raft.Storage;

/// <summary>
/// Checks whether a file or folder exists, where its absence would count as damage. <see cref="File.Exists"/> cannot be
/// used there: it also returns false after an I/O error, and if the access is denied.
/// </summary>
internal static class StoredPath
{
    /// <exception cref="IOException">The file system cannot answer.</exception>
    /// <exception cref="UnauthorizedAccessException">This process may not look into the folder.</exception>
    public static bool Exists(string path)
    {
        try
        {
            // Usually the file exists, and no exception is needed.
            if (!Path.Exists(path))
                File.GetAttributes(path);
            return true;
        }
        catch (IOException e) when (e is FileNotFoundException or DirectoryNotFoundException)
        {
            return false;
        }
    }

    /// <summary>True only if the file system reports that the path does not exist. False after any other error.</summary>
    public static bool IsMissing(string path)
    {
        try
        {
            return !Exists(path);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return false;
        }
    }
}
