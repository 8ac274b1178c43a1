namespace Orleans.Replication.Raft.Model;

/// <summary>How many entries or requests may be under way at once. The default value allows one.</summary>
/// <param name="RoundTrip">The round trip of the link, without queues and disks.</param>
internal readonly record struct Overlap(TimeSpan RoundTrip)
{
    public const int MaxDepth = 32;

    /// <summary>On a shorter link, one large batch costs less time than several small ones.</summary>
    private static readonly TimeSpan MinRoundTrip = TimeSpan.FromMicroseconds(500);

    public bool IsUseful => RoundTrip >= MinRoundTrip;

    public int Depth => IsUseful ? (int)Math.Min(4 * RoundTrip / MinRoundTrip, MaxDepth) : 1;

    /// <summary>Returns the overlap for entries. Beside a much slower disk, the link does not matter.</summary>
    public Overlap Beside(TimeSpan flush) => flush > 16 * RoundTrip ? default : this;

    /// <summary>
    /// Returns the pause before the next one starts. Without it, many callers would take all places in a moment, and
    /// the others would wait for a whole round trip.
    /// </summary>
    public TimeSpan PauseAt(int underWay) =>
        underWay < MaxDepth / 2 ? TimeSpan.Zero : TimeSpan.FromMilliseconds((long)RoundTrip.TotalMilliseconds / (MaxDepth / 2));
}
