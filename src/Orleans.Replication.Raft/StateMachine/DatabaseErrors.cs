using System.Text.RegularExpressions;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Raft.StateMachine;

/// <summary>
/// Decides what an error of RocksDB means. It is damage only with proof: RocksDB has read wrong bytes, or a file of the
/// database is not in its folder. Every other error, also an unknown one, is an <see cref="IOException"/> and moves no file.
/// </summary>
internal static partial class DatabaseErrors
{
    /// <param name="what">What has failed, as the start of a sentence.</param>
    /// <param name="error">The text of RocksDB's status. Its C interface has no error numbers.</param>
    /// <param name="folder">The folder of the database.</param>
    /// <param name="inner">The exception with this text, if there is one.</param>
    public static Exception Of(string what, string error, string folder, Exception? inner = null) =>
        IsCorruption(error) || NamesMissingFile(error, folder)
            ? RaftStorageException.Damage(DamageCode.StateFiles, $"{what}: {error}", inner)
            : new IOException($"{what}: {error}", inner);

    /// <summary>True if a checkpoint has failed at a hard link.</summary>
    public static bool IsLinkFailure(string error) =>
        error.Contains("while link file", StringComparison.OrdinalIgnoreCase) || error.Contains("Failed to link", StringComparison.Ordinal);

    /// <summary>RocksDB also reports a file that it cannot access as corruption. Then the text includes the I/O error.</summary>
    private static bool IsCorruption(string error) =>
        error.StartsWith("Corruption", StringComparison.Ordinal) && !error.Contains("IO error", StringComparison.Ordinal);

    private static bool NamesMissingFile(string error, string folder) => NotFound().IsMatch(error)
        && FileOfDatabase().Matches(error).Any(name => StoredPath.IsMissing(Path.Combine(folder, name.Value)));

    [GeneratedRegex("No such file or directory|does not exist|^NotFound")]
    private static partial Regex NotFound();

    [GeneratedRegex(@"(?<=[/\\])([0-9]+\.sst|MANIFEST-[0-9]+|CURRENT)(?![\w/\\.-])")]
    private static partial Regex FileOfDatabase();
}
