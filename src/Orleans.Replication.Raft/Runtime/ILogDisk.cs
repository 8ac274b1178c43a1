namespace Orleans.Replication.Raft.Runtime;

/// <summary>The disk functions that the log uses. A test can replace them by a disk that loses all data that was not flushed.</summary>
internal interface ILogDisk
{
    /// <summary>The numbers of the log's files, in ascending order.</summary>
    IReadOnlyList<long> List();

    ILogFile Open(long number);

    /// <summary>Creates a file filled with zeros. When this returns, the file's content and name are on disk.</summary>
    /// <param name="writesZeros">
    /// If true, later writes do not change metadata, so their flush is faster. If false, the space is only reserved.
    /// </param>
    ILogFile Create(long number, int bytes, bool writesZeros);

    /// <summary>Renames a file. When this returns, the new name is on disk.</summary>
    void Rename(long from, long to);

    /// <summary>Deletes a file. When this returns, the deletion is on disk.</summary>
    void Delete(long number);
}

/// <summary>A file of the log. Written data is on disk only after <see cref="Flush"/>.</summary>
internal interface ILogFile : IDisposable
{
    long Length { get; }

    /// <returns>The number of bytes read. It is lower than requested only at the end of the file.</returns>
    int Read(Span<byte> destination, long offset);

    void Write(ReadOnlySpan<byte> source, long offset);

    void Flush();
}
