namespace Orleans.Replication.Raft.Storage;

/// <summary>
/// Writes a new file that gets its name only when it is complete and on disk, such as a backup or an export. Until then,
/// its name is <c>NAME.0123abcd.unfinished</c>. That name is unique, so no run publishes or is blocked by the file of another.
/// </summary>
internal static class WholeFile
{
    private const string Ending = ".unfinished";
    private const int UniqueChars = 8;
    private const int BufferBytes = 128 << 10;

    /// <summary>Writes the file. First deletes the unfinished files that killed runs for the same path have left.</summary>
    /// <param name="path">The final name. An existing file is never replaced.</param>
    /// <param name="write">Writes the content.</param>
    /// <param name="accepts">Gets the path of the finished content. If it returns false, no file is created.</param>
    public static async Task WriteAsync(string path, Func<FileStream, Task> write, Func<string, Task<bool>>? accepts = null)
    {
        var target = new FileInfo(path);
        DeleteLeftovers(target);
        var unfinished = $"{target.FullName}.{Guid.NewGuid().ToString("N")[^UniqueChars..]}{Ending}";
        try
        {
            var file = PrivateFile.Create(unfinished, BufferBytes, FileOptions.Asynchronous);
            await using (file.ConfigureAwait(false))
            {
                await write(file).ConfigureAwait(false);
                DiskFlush.File(file);
            }

            if (accepts is null || await accepts(unfinished).ConfigureAwait(false))
                DurableFile.Publish(unfinished, path);
        }
        finally
        {
            HeldFiles.Delete(unfinished);
        }
    }

    private static void DeleteLeftovers(FileInfo target)
    {
        // By default, a name with a leading dot is skipped as hidden.
        var unfinished = target.Directory!.EnumerateFiles($"*{Ending}", new EnumerationOptions { AttributesToSkip = FileAttributes.None });
        foreach (var left in unfinished.Where(file => IsUnfinishedName(file.Name, target.Name)).ToList())
        {
            try
            {
                File.OpenHandle(left.FullName, FileMode.Open, FileAccess.Write, FileShare.None, FileOptions.DeleteOnClose).Dispose();
            }
            catch (Exception error) when (error is IOException or UnauthorizedAccessException)
            {
                // A run still uses the file.
            }
        }
    }

    private static bool IsUnfinishedName(string name, string target) =>
        name.Length == target.Length + 1 + UniqueChars + Ending.Length
        && name.StartsWith($"{target}.", StringComparison.Ordinal)
        && name.Substring(target.Length + 1, UniqueChars).All(char.IsAsciiHexDigitLower);
}
