using System.IO.Hashing;
using System.Text;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.GrainDirectories;

/// <summary>The file <c>lease-holder</c> of a data folder: a silo's promise to use its lease only while it holds a lock.</summary>
/// <remarks>
/// The file has three lines: the lock, the silo, and a checksum of both. It is neither flushed nor replaced atomically,
/// because it is useless after a reboot, and a damaged one counts as missing.
/// </remarks>
/// <param name="Lock">The identity of the lock; see <see cref="Raft.Runtime.LockIdentity"/>.</param>
/// <param name="Silo">The holder of the lease.</param>
internal sealed record HolderNote(string Lock, SiloAddress Silo)
{
    public const string FileName = "lease-holder";

    private const int MaxBytes = 4096;

    /// <returns>Null if the note is missing, unreadable or damaged.</returns>
    public static HolderNote? Read(string dataDirectory)
    {
        try
        {
            using var file = File.OpenHandle(Path.Combine(dataDirectory, FileName));
            var bytes = new byte[MaxBytes];
            var length = RandomAccess.Read(file, bytes, fileOffset: 0);
            var lines = Encoding.UTF8.GetString(bytes, 0, length).Split('\n');
            return lines is [var @lock, var silo, var checksum, ""] && checksum == ChecksumOf(@lock, silo)
                ? new(@lock, SiloAddress.FromParsableString(silo))
                : null;
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException or FormatException)
        {
            return null;
        }
    }

    /// <exception cref="IOException">The disk is full, for example.</exception>
    /// <exception cref="UnauthorizedAccessException">The file belongs to another user.</exception>
    public void Write(string dataDirectory)
    {
        var silo = Silo.ToParsableString();
        File.WriteAllText(Path.Combine(dataDirectory, FileName), $"{Lock}\n{silo}\n{ChecksumOf(Lock, silo)}\n");
    }

    /// <summary>True if the silo of this note has lost its lock, because the caller holds it.</summary>
    public bool IsSupersededBy(string heldLock) => Lock == heldLock;

    private static string ChecksumOf(string @lock, string silo) =>
        Convert.ToHexString(XxHash64.Hash(Encoding.UTF8.GetBytes($"{@lock}\n{silo}\n")));
}
