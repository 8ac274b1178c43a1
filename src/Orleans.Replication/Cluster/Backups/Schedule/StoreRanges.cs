namespace Orleans.Replication.Cluster.Backups.Schedule;

/// <summary>Reads a stored file in ranges. The first ones are small, because most readers need only the header.</summary>
internal static class StoreRanges
{
    private const int FirstBytes = 16 << 10;
    private const int Growth = 16;

    /// <param name="size">The length of the file.</param>
    /// <param name="maxBytes">The length of the largest range.</param>
    /// <param name="read">Fills a buffer with the bytes from a position on.</param>
    public static async Task CopyAsync(
        long size, int maxBytes, Func<long, Memory<byte>, Task> read, Stream destination,
        CancellationToken cancellationToken)
    {
        byte[] buffer = [];
        for (var position = 0L; position < size;)
        {
            cancellationToken.ThrowIfCancellationRequested();
            var wanted = Math.Clamp(Growth * position, FirstBytes, maxBytes);
            var length = (int)Math.Min(wanted, size - position);
            if (length > buffer.Length)
                buffer = new byte[length];
            var range = buffer.AsMemory(0, length);
            await read(position, range).ConfigureAwait(false);
            await destination.WriteAsync(range, cancellationToken).ConfigureAwait(false);
            position += length;
        }
    }
}
