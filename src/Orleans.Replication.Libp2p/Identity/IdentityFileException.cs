namespace Orleans.Replication.Libp2p;

/// <summary>
/// The identity file cannot be used: it is damaged, contains another kind of key, or all users can access it. The host never overwrites it, because
/// with a new identity this peer would no longer be a member of its cluster.
/// </summary>
internal sealed class IdentityFileException : Libp2pException
{
    internal IdentityFileException(string path, string problem, Exception? innerException = null)
        : base($"The identity file '{path}' {problem}", innerException) => Path = path;

    /// <summary>The path of the file.</summary>
    public string Path { get; }
}
